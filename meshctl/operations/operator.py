# ruff: noqa: PLC0415  (the command line imports this module before it knows the command)
"""Who runs an operation: how the hosts are reached, where the state is kept, and where messages go."""

import logging
from collections.abc import Callable, Sequence
from contextlib import AbstractAsyncContextManager, nullcontext
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from meshctl.engine.events import Event
    from meshctl.errors import HostError
    from meshctl.host.known_hosts import KnownHosts
    from meshctl.state import StateFolder
    from meshctl.topology import Topology


@dataclass(frozen=True)
class Operator:
    """An operator without a terminal, such as a scheduled job. The command line overrides the last three methods."""

    lab: str | None = None
    """The name of the lab. An empty string selects the lab named after the cluster, and None selects real hosts."""
    log_file: Path | None = None
    state_dir: Path | None = None
    age_identity: Path | None = None
    """The age identity file that decrypts the CA key."""
    ssh_config: Path | None = None
    """The SSH configuration file that overrides the topology's SSH settings and ~/.ssh/config."""

    def lab_name(self, topology: "Topology") -> str:
        """Return the validated name of the lab, which defaults to the name of the cluster."""
        from meshctl.lab.names import check_lab_name

        return check_lab_name(self.lab or topology.cluster)

    def state(self, topology: "Topology") -> "StateFolder":
        """Return the cluster's state directory. A cluster in a lab uses a directory that belongs to the lab.

        Raises LabError if the lab does not exist, and UsageError if both --lab and --ssh-config are given.
        """
        from meshctl.errors import UsageError
        from meshctl.secrets import Seal
        from meshctl.state import StateFolder

        if self.lab is not None and self.ssh_config:
            advice = "A lab has its own SSH keys and addresses. Omit one of the two options."
            raise UsageError("--lab and --ssh-config cannot be used together", advice=advice)
        seal = Seal(tuple(topology.secrets.age_recipients), self.age_identity)
        if self.state_dir:
            return StateFolder(self.state_dir, seal)
        if self.lab is None:
            return StateFolder.default(topology.cluster, seal, [node.management for node in topology.nodes])
        from meshctl.lab import requirements, running
        from meshctl.lab.names import paths

        requirements.check()
        # Fail early: creating the state directory of a missing lab would leave an incomplete lab behind.
        running.existing_plan(self.lab_name(topology))
        return StateFolder(paths(self.lab_name(topology)).state, seal)

    def say(self, text: str) -> None:
        """Show a message that is not part of the result."""
        logging.getLogger(__name__).warning("%s", text)

    def progress(self) -> "AbstractAsyncContextManager[Callable[[Event], None]]":
        """Return a context manager that yields the function which shows the events of a run."""
        from meshctl.engine.events import Noted, StepFinished

        def show(event: "Event") -> None:
            if isinstance(event, Noted):
                self.say(f"{event.step.id}: {event.text}")
            elif isinstance(event, StepFinished):
                faults = "".join(f"; {one.host}: {one.what}" for one in event.result.problems)
                self.say(f"{event.result.step.id}: {event.result.state}{faults}")

        return nullcontext(show)

    async def trust(self, cluster: str, errors: "Sequence[HostError]", known: "KnownHosts") -> "KnownHosts | None":
        """Return the known hosts with the unknown or changed keys in `errors`, or None if these are not trusted."""
        return None
