"""Run meshctl's own commands on the twin, and connect to its hosts."""

import json
import sys
import time
from collections.abc import Callable, Collection, Mapping
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import meshctl
from meshctl.host.base import Host
from meshctl.lab import proc
from meshctl.lab.errors import LabError
from meshctl.lab.names import paths
from meshctl.reminders import waiting_for
from meshctl.topology import Topology, load

from .result import Phase

Hosts = Mapping[str, Host]
Connect = Callable[[Topology], AbstractAsyncContextManager[Hosts]]

_LONGEST = 24 * 3600
"""The timeout for a command in seconds. It is only a backstop, because every step has its own timeout."""


def twin_name(cluster: str) -> str:
    """Return the name of the lab for a cluster's twin."""
    return f"twin-{cluster}"[:32].rstrip("-")


def topology_file(lab: str) -> Path:
    """Return the path of the twin's topology."""
    return paths(lab).base / "twin.yaml"


def step_progress(log: str) -> str:
    """Return how many steps have finished and which are running, from the log of an unfinished run."""
    events = [json.loads(line) for line in log.split("\n")[:-1]]
    finished = {one["step"] for one in events if one["event"] == "step_finished"}
    running = [one["step"] for one in events if one["event"] == "step_started" and one["step"] not in finished]
    total = sum(len(one["steps"]) for one in events if one["event"] == "run_started")
    return f"{len(finished)} of {total} steps have finished, running: {', '.join(running)}" if running else ""


@dataclass
class Twin:
    """The lab in which a rehearsal runs."""

    name: str
    topology: Topology
    connect: Connect
    log: Callable[[str], None]
    """A function that receives the text of each run log."""
    verbose: bool = False
    environment: Mapping[str, str] = field(default_factory=dict)

    def use_topology(self, text: str) -> None:
        """Write the topology that later commands use."""
        topology_file(self.name).write_text(text, encoding="utf-8")
        self.topology = load(topology_file(self.name))

    def hosts(self, without: Collection[str] = ()) -> AbstractAsyncContextManager[Hosts]:
        """Connect to the hosts. Connections are not kept between phases, because hosts reboot and lose power."""
        nodes = tuple(node for node in self.topology.nodes if node.name not in without)
        return self.connect(replace(self.topology, nodes=nodes))

    async def output(self, command: str, *arguments: str) -> dict[str, Any]:
        """Run `meshctl --lab=TWIN COMMAND TOPOLOGY ARGUMENTS` and return its JSON output, whatever its exit code."""
        variables = {"PYTHONPATH": str(Path(meshctl.__file__).parents[1]), **self.environment}
        argv = ["env", *(f"{name}={value}" for name, value in variables.items()), sys.executable, "-P", "-m", "meshctl"]
        argv += [f"--lab={self.name}", "--output=json", command, str(topology_file(self.name)), *arguments]
        text = await proc.run(argv, seconds=_LONGEST, check=False, show_stderr=self.verbose)
        try:
            return dict(json.loads(text))
        except ValueError:
            advice = "Check whether this machine ran out of memory, and run the rehearsal again with -v."
            raise LabError(f"`meshctl {command}` exited without a result in the twin", advice=advice) from None

    async def run(self, phase: Phase, command: str, *arguments: str) -> dict[str, Any]:
        """Run a command like `output`, and add its steps, notes and problems to the phase."""
        log = paths(self.name).base / f"{time.time_ns()}.jsonl"
        log.touch(0o600)
        with waiting_for(f"`meshctl {command}`", lambda: step_progress(log.read_text("utf-8", "replace"))):
            output = await self.output(command, f"--log-file={log}", *arguments)
        text = log.read_text(encoding="utf-8")
        log.unlink()
        self.log(text)
        phase.add_run_log(text)
        phase.add_output(output)
        return output

    async def verify(self, phase: Phase) -> None:
        """Wait for the gates of all roles."""
        await self.run(phase, "verify", f"--wait={self.topology.timeouts.of_gate()}")
