"""What the tests of failures share: scripts on hosts, roles on real hosts, and runs that must fail."""

import asyncio
import json
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import TypeVar

from meshctl.cli.options import Options
from meshctl.contract.cluster import Cluster
from meshctl.operations.connection import connect_all_hosts
from meshctl.topology import load
from tests.lab.conftest import ROOT, Lab

T = TypeVar("T")


def inside(lab: Lab, work: Callable[[Cluster], Awaitable[T]]) -> T:
    """Let roles work on a lab's hosts without the rest of a run."""

    async def connect() -> T:
        topology = load(ROOT / lab.topology)
        options = Options(lab=lab.name)
        state = options.state(topology)
        async with connect_all_hosts(topology, options, state, accept_new=False) as hosts:
            return await work(Cluster(topology, hosts, state))

    return asyncio.run(connect())


@dataclass(frozen=True)
class Failed:
    """A bootstrap that could not be finished: a line for each problem, and the state of each step."""

    said: str
    states: dict[str, str]

    def done(self, *gates: str) -> bool:
        return all(self.states[f"{gate}.verify"] == "ok" for gate in gates)


def failing(lab: Lab) -> Failed:
    """A bootstrap that ends with exit code 4."""
    done = lab.call("--output", "json", "bootstrap", lab.topology, "--yes", timeout=1200)
    assert done.returncode == 4, done.stdout + done.stderr
    report = json.loads(done.stdout)
    said = [
        f"{p['step']} on {p['host']}: {p['what']}; {p['seen']}; {p['command']}; {p['advice']}".replace("\n", " / ")
        for p in report["problems"]
    ]
    return Failed("\n".join(said), {step["id"]: step["state"] for step in report["steps"]})


@contextmanager
def stopped(lab: Lab, nodes: tuple[str, ...], daemon: str) -> Iterator[None]:
    """A daemon that neither answers nor goes away. The observer would restart it."""
    for node in nodes:
        lab.ssh(node, f"systemctl stop meshctl-observer; kill -STOP $(pidof {daemon})")
    try:
        yield
    finally:
        for node in nodes:
            lab.ssh(node, f"kill -CONT $(pidof {daemon})")
            lab.there(node, "systemctl start meshctl-observer")  # A partly built cluster has none.
