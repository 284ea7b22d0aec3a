"""The entry point of `meshctl-examiner.service`, whose argument is the file with its settings."""

import asyncio
import logging
import sys
from pathlib import Path

from meshctl.agent.system import System

from .loop import Loop
from .settings import Settings
from .turns import Turns

_WAIT = 2


def main() -> None:
    """Wait until no other host examines, and then examine until another one does.

    The process then exits to free its memory, and systemd starts it again.
    """
    logging.basicConfig(format="%(message)s")
    settings = Settings.parse(Path(sys.argv[1]).read_text(encoding="utf-8"))
    system = System(settings.timeout_factor)
    turns = Turns(system, settings.host, settings.examiners, len(settings.exporters))
    while not turns.is_mine():
        system.sleep(_WAIT)
    from .examining import Examiner  # noqa: PLC0415  (a host that only waits does not need the memory for the roles)

    logging.getLogger(__name__).warning("this host examines the cluster")
    examiner = Examiner.installed(system, settings.host)
    asyncio.run(Loop(system, settings, turns, examiner.examine_and_publish).run())


if __name__ == "__main__":
    main()
