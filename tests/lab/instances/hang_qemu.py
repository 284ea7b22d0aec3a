"""Run on the target of a migration, and suspend the QEMU of the instance `vm` "midway" or at the "end" of the transfer.

The moment follows the data that QEMU has read, because the length of a transfer depends on the machine.
"""

import os
import signal
import sys
import time
from contextlib import suppress
from pathlib import Path

UNDER_WAY = 30 << 20
"""The lab's guest sends about 120 MiB, and QEMU reads 4 MiB while it starts."""


def receiving_process():
    """Return the directory in /proc of a QEMU that has received a part of its guest, if there is one."""
    with suppress(OSError, ValueError):
        process = Path("/proc", str(int(Path("/run/incus/vm/qemu.pid").read_text())))
        if int((process / "io").read_text().split()[1]) >= UNDER_WAY:
            return process
    return None


def pipes(process):
    targets = set()
    for descriptor in (process / "fd").iterdir():
        with suppress(FileNotFoundError):
            targets.add(str(descriptor.readlink()))
    return {target for target in targets if target.startswith("pipe:")}


def main(moment):
    """Poll, because /proc announces nothing. The intervals are short, because the transfer can last only a second.

    QEMU closes its pipe from Incus when the transfer is complete.
    """
    while not (process := receiving_process()):
        time.sleep(0.005)
    during = pipes(process)
    while moment == "end" and during <= pipes(process):
        time.sleep(0.002)
    os.kill(int(process.name), signal.SIGSTOP)


if __name__ == "__main__":
    main(sys.argv[1])
