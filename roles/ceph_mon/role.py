"""Start a monitor on every voter, wait for a quorum, and apply the settings that later roles rely on."""

import asyncio
import errno
import json
from collections.abc import Collection
from contextlib import suppress
from dataclasses import replace
from typing import ClassVar

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.errors import CommandError, CommandTimeout, ParseError, WaitError
from meshctl.host.base import Host
from meshctl.services.ceph import (
    CONFIG_DUMP,
    FOUNDING_KEY,
    OSD_DUMP,
    Answer,
    Command,
    ask,
    fencing,
    mon_socket,
    start,
    survey,
    tell,
)
from meshctl.services.systemd.units import Unit, UnitFailure, units
from meshctl.topology import Node, Topology, endpoint

from . import demotion, encryption, parse, silence, timers
from .settings import FOUNDING, permanent_changes, reset_deleted_settings

_DUPLICATE_UNIT = "ceph-mon.service"


class CephMonRole(Role):
    """The role that runs one Ceph monitor per voter."""

    name: ClassVar[str] = "ceph_mon"
    summary: ClassVar[str] = "a Ceph monitor on every voter, all in quorum"
    needs: ClassVar[frozenset[str]] = frozenset({"ceph_config", "frr", "firewall"})
    poll: ClassVar[float] = 0.1
    patience: ClassVar[float] = 10
    """The maximum time in seconds that the first voter waits for the other monitors before it starts its own."""
    quorum_timeout: ClassVar[float] = 60
    """The timeout in seconds for the monitors to form a quorum."""

    def __init__(self, topology: Topology) -> None:
        super().__init__(topology)
        self._one_demotion = asyncio.Lock()

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Start or remove the host's monitor. On the first voter, also wait for the quorum and apply the settings.

        The monitor on the topology's first voter has rank 0, so it wins the election. It is started after the other
        monitors, because a monitor that is not listening yet would miss its election proposal. The election would then
        last until its timeout of 5 s.
        """
        first, service = node == self.topology.voters[0], f"ceph-mon@{node.name}.service"
        seen = await units(host, _DUPLICATE_UNIT, service, "ceph-mon.target", "ceph.target", files=False)
        await _stop_duplicate_unit(host, seen.pop(_DUPLICATE_UNIT))
        if not node.voter:
            async with self._one_demotion:
                await demotion.remove_monitor(node, host, cluster)
            return
        if first and not seen[service].runs:
            await self._wait_for_peers(cluster)
        await start(host, seen, service)
        if first:
            await self._configure_cluster(node, host, cluster)

    async def _configure_cluster(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Apply the configuration changes that need a quorum, and retry once if a command times out.

        A monitor that joins late triggers an election, and a command that is sent during an election can be lost.
        """
        for last in (False, True):
            (config, osds), running = await self._wait_for_quorum(node, host, cluster)
            try:
                await self._settings(host, config, osds, running, cluster)
                break
            except CommandError as error:
                if last or error.status != errno.ETIMEDOUT:
                    raise
        await self._readmit(host, osds, cluster)

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that every monitor reports a quorum of exactly the configured monitors, each at its v2 address."""
        statuses = await cluster.each(_status_or_failure, self.topology.voters)
        return [
            problem for node in self.topology.voters for problem in self._monitor_problems(node, statuses[node.name])
        ]

    def _monitor_problems(self, node: Node, status: parse.MonStatus | UnitFailure) -> list[Problem]:
        command = f"ceph daemon mon.{node.name} mon_status"
        if isinstance(status, UnitFailure):
            return [silence.problem(node, status, str(self.topology.source))]
        problems = []
        names = {n.name for n in self.topology.voters}
        if missing := names - status.quorum:
            what = f"not in quorum: {', '.join(sorted(missing))}"
            seen = f"{status.state}, quorum {', '.join(sorted(status.quorum)) or 'none'}"
            advice = "Run journalctl -u ceph-mon@NODE on each missing host. Also check the clocks and the FRR routes."
            problems.append(Problem(node.name, what, "all monitors in quorum", seen, command, advice))
        wanted = {n.name: (f"v2:{endpoint(n.loopback, 3300)}",) for n in self.topology.voters}
        for name in sorted(status.monmap.keys() | wanted.keys()):
            expected, seen = (", ".join(addresses.get(name, ())) or "none" for addresses in (wanted, status.monmap))
            if expected != seen and not (missing and name in missing and seen == "none"):
                what = f"the address of monitor {name} differs"
                advice = self._address_advice(name, expected, status.monmap.get(name, ()))
                problems.append(Problem(node.name, what, expected, seen, "ceph mon dump", advice))
        return problems

    def _address_advice(self, name: str, expected: str, seen: Collection[str]) -> str:
        """Return the advice for a monitor whose address differs from the topology.

        The advice does not always suggest changing the monitor's address, because a monitor drops out of the quorum if
        the new address is not configured on its host.
        """
        if expected in seen:
            return f"`ceph mon set-addrs {name} '[{expected}]'`"
        if expected == "none" and any(node.name == name for node in self.topology.nodes):
            return f"{name} is not in `voters`. Run `meshctl bootstrap {self.topology.source}` to remove its monitor."
        if expected == "none":
            return (
                f"Put {name} back into the topology. To remove the host, "
                f"run `meshctl remove {self.topology.source} {name}`."
            )
        return f"Loopback addresses cannot be changed. Check the address of {name} in {self.topology.source}."

    async def _wait_for_quorum(self, node: Node, host: Host, cluster: Cluster) -> tuple[list[Answer], timers.Running]:
        """Wait for a quorum, and return the responses to `config dump` and `osd dump`, and the monitors' timers.

        Raises WaitError with the state of each monitor, or the reason why it does not respond.
        """
        what, answers = "a quorum of monitors", list[Answer]()
        running: timers.Running = {}

        async def lacking() -> str:
            nonlocal running
            if not (reason := await _no_quorum(node, host)):
                reason, running = await asyncio.gather(_query_quorum(host, answers), timers.read_all(cluster))
            return reason

        try:
            await host.until(what, lacking, timeout=self.quorum_timeout, every=0.1)
        except WaitError as error:
            statuses = await cluster.each(_status_or_failure, self.topology.voters)
            seen = "\n".join(
                f"{name}: {status if isinstance(status, UnitFailure) else status.state}"
                for name, status in statuses.items()
            )
            advice = (
                "More than half of the monitors must run and reach each other. "
                "Check `journalctl -u ceph-mon@HOST` on each host."
            )
            raised = WaitError(what, error.seconds, advice=advice)
            raised.seen = seen  # one line for each monitor is too much for the message
            raise raised from None
        return answers, running

    async def _wait_for_peers(self, cluster: Cluster) -> None:
        """Wait until the other monitors accept connections. Give up after a short time, in case one is broken."""

        async def silent() -> str:
            statuses = await asyncio.gather(
                *(_read_status(node, cluster.host(node)) for node in self.topology.voters[1:])
            )
            return "; ".join(status for status in statuses if isinstance(status, str))

        with suppress(WaitError):
            await cluster.leader.until("the other monitors", silent, timeout=self.patience, every=0.05)

    async def _settings(self, host: Host, dump: Answer, osds: Answer, before: timers.Running, cluster: Cluster) -> None:
        present = dump.read(parse.settings)
        first: list[Command] = []
        changes = permanent_changes(self.topology, present) + reset_deleted_settings(
            self.topology, cluster.earlier, present
        )
        if self.topology.osd_count and not osds.read(parse.osd_count):
            wanted = [s.set for s in FOUNDING if (s.who, s.name) not in present]
            names = json.dumps([[s.who, s.name] for s in FOUNDING])
            first = [{"prefix": "config-key set", "key": FOUNDING_KEY, "val": names}] if wanted else []
            changes += wanted
        if osds.read(parse.osd_count):
            await encryption.request_reboots(cluster, changes)
        if changes:
            await tell(host, first, changes, reason="Ceph's configuration database differs from the required settings")
        await timers.equalize(cluster, before, present, changes)

    async def _readmit(self, host: Host, osds: Answer, cluster: Cluster) -> None:
        """Remove replacement hosts from Ceph's blocklist before Ceph clients start on those hosts.

        A replacement host reuses the addresses of the old host, which were blocklisted when the old host was fenced.
        """
        listed = osds.read(fencing.blocklist)
        for node in self.topology.nodes:
            if fencing.is_fenced(node, listed):
                await fencing.unfence(self.topology, node, cluster.host(node), host)


async def _stop_duplicate_unit(host: Host, unit: Unit) -> None:
    # Debian enables a second unit for the same monitor (`--id %H`). Both would use the same store and address.
    if unit.enabled or unit.runs:
        await host.run(
            ["systemctl", "disable", "--now", "--", _DUPLICATE_UNIT],
            reason="this systemd unit would use the same monitor store as the ceph-mon@ unit",
        )


async def _read_status(node: Node, host: Host) -> parse.MonStatus | str:
    try:
        (answer,) = await ask(host, {"prefix": "mon_status", "to": mon_socket(node.name)})
        return answer.read(parse.mon_status)
    except CommandError as error:
        return error.stderr.strip() or error.message
    except CommandTimeout as error:
        return f"timed out after {error.seconds:g} s"
    except ParseError:
        return "an unrecognized response"


async def _status_or_failure(node: Node, host: Host) -> parse.MonStatus | UnitFailure:
    status = await _read_status(node, host)
    if not isinstance(status, str):
        return status
    failure = await silence.read_failure(node, host)
    return replace(failure, state=f"{status}; ceph-mon@{node.name} is {failure.state}")


async def _no_quorum(node: Node, host: Host) -> str:
    status = await _read_status(node, host)
    if isinstance(status, str):
        return status
    return "" if status.quorum else f"the monitor is {status.state}"


async def _query_quorum(host: Host, answers: list[Answer]) -> str:
    """Test for a quorum by running queries that need one, and append the responses to `answers`.

    Returns "" on success, or an error message on timeout. `mon_status` is not a reliable test, because a monitor still
    reports a quorum for ten seconds after the quorum is lost.
    """
    try:
        answers += await survey(host, CONFIG_DUMP, OSD_DUMP)
    except CommandTimeout as error:
        return f"no answer within {error.seconds:g} s"
    except CommandError as error:
        if error.status != errno.ETIMEDOUT:
            raise
        return error.stderr
    return ""
