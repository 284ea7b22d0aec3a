"""Make one examination, and write its result to every host that answers."""

import asyncio
import logging
import math
from collections.abc import Collection, Mapping, Sequence
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Self

from meshctl.agent.examination import DIRECTORY, FILE
from meshctl.agent.system import System
from meshctl.condition.alerts import ExaminedAlert, examined_alerts
from meshctl.condition.gather import examine
from meshctl.condition.published import Published, faults
from meshctl.condition.timeline.build import fetch_timeline
from meshctl.condition.timeline.model import Timeline
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import answer_or_error
from meshctl.errors import HostError
from meshctl.operations.bootstrap_advice import RecentRefusals, with_workable_advice
from meshctl.operations.connection import probe_hosts
from meshctl.operations.operator import Operator
from meshctl.roles.timers.files import SSH_CONFIG, STATE, TOPOLOGY
from meshctl.state import StateFolder
from meshctl.topology import Topology
from meshctl.topology.loader import loads, read

from .connections import Connections
from .lan_ports import dead_lan_ports
from .loop import Outcome
from .page_writer import PageWriter
from .previous import previous_alerts

KNOCK = 5
"""The seconds that a TCP connection may take."""
PATIENCE = 15
"""The seconds that each role may take. Nobody waits for the result, so a busy host gets more time than in `doctor`."""
TIMELINE_EVERY = 900
"""The seconds after which the logs are read again although the faults are the same."""

# Two examiners may write at once, and a lost connection must not leave a part of a result.
_STORE = f"""
set -eu
umask 077
mkdir -p {DIRECTORY}
draft={FILE}.$1
cat >"$draft"
[ "$(stat -c %s "$draft")" = "$2" ]
mv "$draft" {FILE}
"""

_log = logging.getLogger(__name__)


class Examiner:
    """The examinations of one host."""

    def __init__(
        self, system: System, name: str, topology: Topology, state: StateFolder, connections: Connections
    ) -> None:
        self._system, self._name, self._topology, self._state = system, name, topology, state
        self._connections = connections
        self._faults: set[tuple[str, str, str]] = set()
        self._timeline: Timeline | None = None
        self._timeline_due = -math.inf
        self._unwritten: dict[str, str] = {}
        self._refusals = RecentRefusals(system.monotonic)
        self._page = PageWriter(system, name, topology)

    @classmethod
    def installed(cls, system: System, name: str) -> Self:
        """Return the examiner that uses the timers' topology and SSH server.

        Its advice calls the topology file TOPOLOGY, as the alerts do, because the hosts' copy is not the one to edit.
        """
        topology = loads(read(Path(TOPOLOGY)), Path("TOPOLOGY"))
        operator = Operator(state_dir=Path(STATE), ssh_config=Path(SSH_CONFIG))
        state, stretched = operator.state(topology), topology.timeouts.stretched
        connect = partial(probe_hosts, topology, operator, state, knock=stretched(KNOCK), login=stretched(PATIENCE))
        return cls(system, name, topology, state, Connections(connect))

    async def examine_and_publish(self, reserved_hosts: Collection[str] = ()) -> Outcome:
        """Examine the cluster without a lock, and publish the result. A run is changing the `reserved_hosts`."""
        cluster = Cluster(self._topology, await self._connections.read_only_hosts(reserved_hosts), self._state)
        away, patience = dict(self._connections.errors), self._system.stretched(PATIENCE)
        detours = await dead_lan_ports(cluster)
        for name, host in cluster.hosts.items():
            host.via = detours.get(name, "")
        found = await examine(cluster, away, patience=patience, activity=True)
        found = await with_workable_advice(found, cluster, patience, self._refusals.read)
        now = datetime.now().astimezone()
        before, self._faults = self._faults, {(fault.issue, fault.layer, fault.host) for fault in faults(found)}
        has_changed = self._faults != before
        if has_changed or self._system.monotonic() >= self._timeline_due:
            self._timeline = await fetch_timeline(cluster, found.unreachable, patience, None)
            self._timeline_due = self._system.monotonic() + TIMELINE_EVERY
        previous = await previous_alerts(self._system, cluster.hosts.values())
        published = Published.of(found, self._name, now, self._timeline, examined_alerts(found, previous))
        await self._publish(published.model_dump_json().encode())
        if has_changed:
            names = sorted(f"{issue or role} on {host}" for issue, role, host in self._faults)
            _log.warning("the cluster is %s: %s", published.verdict, ", ".join(names) or "no faults")
        outcome = Outcome(published.majority, _seen(published.alerts) != _seen(previous))
        await self._page.write(
            published, cluster, self._connections.hosts, patience, is_settled=not outcome.has_changed
        )
        return outcome

    async def _publish(self, content: bytes) -> None:
        """Write the result to all hosts. This host gets it directly, because its own SSH server may have failed."""
        others = [host for name, host in self._connections.hosts.items() if name != self._name]
        argv, reason = ["sh", "-c", _STORE, "sh", self._name, str(len(content))], "an examination has ended"
        writes = (host.run(argv, stdin=content, reason=reason, timeout=PATIENCE) for host in others)
        answers = await asyncio.gather(*map(answer_or_error, writes))
        self._log_new_errors({error.host: error.message for error in answers if isinstance(error, HostError)})
        self._system.path(DIRECTORY).mkdir(mode=0o700, parents=True, exist_ok=True)
        draft = self._system.path(f"{FILE}.{self._name}")
        draft.touch(0o600)
        draft.write_bytes(content)
        draft.replace(self._system.path(FILE))

    def _log_new_errors(self, errors: Mapping[str, str]) -> None:
        for name in errors.keys() - self._unwritten.keys():
            _log.warning("could not write the result to %s: %s", name, errors[name])
        self._unwritten = dict(errors)


def _seen(alerts: Sequence[ExaminedAlert]) -> set[object]:
    return {alert.identity for alert in alerts if alert.sightings}
