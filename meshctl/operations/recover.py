"""The `recover` command, which lets one surviving host continue alone after the quorum is permanently lost.

Members are removed only if the other hosts cannot form a majority. Data is always copied before it is rewritten.
"""

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from meshctl.backup.operations.to_archive import BackupCluster
from meshctl.condition.hosts import AbsentHost
from meshctl.contract.ability import OnHost
from meshctl.contract.cluster import Cluster
from meshctl.contract.membership import Membership
from meshctl.contract.recovery import QuorumState, QuorumStatus, Recovery
from meshctl.contract.role import Role
from meshctl.engine.abilities import providers
from meshctl.engine.events import Report, Step
from meshctl.engine.executor import Executor
from meshctl.engine.plan import Plan
from meshctl.engine.steps import host_step, in_turn, role_step
from meshctl.errors import ConnectError, RefusedError
from meshctl.host.base import Host
from meshctl.operations.operation import Operation, Session
from meshctl.topology import Node, Topology, endpoint

CONNECT_TIMEOUT = 3
"""The timeout for a TCP connection to a service on another host, in seconds."""

# Runs on the survivor and prints the endpoints that accept a TCP connection. A ping would prove nothing, because
# routers may respond on behalf of hosts.
_OPEN_PORTS = """
import socket, sys
from concurrent.futures import ThreadPoolExecutor
def answers(target):
    address, port = target.rsplit(":", 1)
    try:
        socket.create_connection((address.strip("[]"), int(port)), timeout=float(sys.argv[1])).close()
    except OSError:
        return False
    return True
endpoints = sys.argv[2:]
with ThreadPoolExecutor(max_workers=64) as pool:
    print("\\n".join(target for target, open in zip(endpoints, pool.map(answers, endpoints)) if open))
"""

_FORMER = {QuorumState.STANDALONE: "alone", QuorumState.LOST: "lost", QuorumState.OK: "held"}
"""The value of the older JSON key `state` for each quorum state. The newer key `quorum` uses different values."""


@dataclass(frozen=True, slots=True)
class RecoveryState:
    """The state before a recovery: the surviving host, the lost hosts, and the quorum of each database."""

    survivor: Node
    given_up: tuple[Node, ...]
    quorums: Mapping[str, QuorumStatus]
    """The quorum status of Ceph, OVN and Incus, by role name and in dependency order."""

    def as_json(self) -> dict[str, Any]:
        """Return the survivor, the lost hosts and the quorums for the JSON report."""
        return {
            "survivor": self.survivor.name,
            "given_up": [node.name for node in self.given_up],
            "layers": {
                name: {"state": _FORMER[one.state], "quorum": one.state.value, "detail": one.detail}
                for name, one in self.quorums.items()
            },
        }


async def survey(roles: Sequence[Role], cluster: Cluster) -> RecoveryState:
    """Check that a recovery is safe and return the cluster's state, or raise RefusedError. Nothing is changed.

    A recovery is safe only if exactly one host responds, that host cannot reach any service of another host, and none
    of Ceph, OVN and Incus has a quorum.
    """
    survivor = _survivor(cluster)
    host = cluster.host(survivor)
    given_up = tuple(node for node in cluster.topology.nodes if node != survivor)
    found = providers(roles, Recovery)
    ports = {22, cluster.topology.ssh.port, *(port for one in found for port in one.offers.ports(cluster.topology))}
    endpoints, quorums = await asyncio.gather(
        _open_ports(host, cluster.topology, given_up, sorted(ports)),
        asyncio.gather(*(one.offers.quorum_status(survivor, host, cluster) for one in found)),
    )
    seen = {one.name: status for one, status in zip(found, quorums, strict=True)}
    if endpoints:
        raise RefusedError(
            survivor.name,
            f"other hosts are running: {', '.join(endpoints)}",
            advice="These hosts may still form a majority. To remove them permanently, power them off first.",
        )
    if held := [f"{name}: {one.detail}" for name, one in seen.items() if one.state is QuorumState.OK]:
        raise RefusedError(
            survivor.name,
            f"a quorum exists ({'; '.join(held)})",
            advice="No recovery is needed. Find lost hosts with `meshctl status`, and use `meshctl replace` for each.",
        )
    return RecoveryState(survivor, given_up, seen)


def _survivor(cluster: Cluster) -> Node:
    here = [node for node in cluster.topology.nodes if node.name in cluster.hosts]
    if len(cluster.topology.nodes) == 1:
        raise RefusedError(here[0].name, "this is the only host of its cluster", advice="There is no quorum to lose.")
    if not any(node.voter and not node.witness for node in here):
        raise RefusedError(
            here[0].name,
            "no voter with data is reachable: a witness has no disks, and only voters have the cluster's databases",
            advice="Start one of the other voters, if necessary with its disks in a different machine. Otherwise, "
            "build a new cluster and run `meshctl restore-backup`.",
        )
    if len(here) != 1:
        raise RefusedError(
            here[0].name,
            f"{', '.join(node.name for node in here)} are reachable, but a recovery needs exactly one survivor",
            advice="If most hosts are up, the quorum returns once their daemons run. Check with `meshctl status`. "
            "If several hosts survived without a majority of the voters, see docs/how-to/recover.md.",
        )
    return here[0]


async def _open_ports(host: Host, topology: Topology, others: Sequence[Node], ports: Sequence[int]) -> list[str]:
    """Return an entry such as `node2 (10.50.1.2:3300)` for each port of another host that accepts a connection."""
    endpoints = dict[str, str]()
    for node in others:
        endpoints |= {endpoint(node.loopback, port): node.name for port in ports}
        address = node.management_address
        at = endpoint(address, topology.ssh.port) if address else f"{node.management}:{topology.ssh.port}"
        endpoints[at] = node.name
    argv = ["python3", "-c", _OPEN_PORTS, str(CONNECT_TIMEOUT), *endpoints]
    accepted = (await host.query(argv, timeout=60)).stdout.split()
    return [f"{endpoints[target]} ({target})" for target in accepted if target in endpoints]


@dataclass
class RecoverCluster(Operation):
    """The operation that backs up the surviving host and then recovers Ceph, OVN and Incus in turn."""

    ground: RecoveryState
    backup: BackupCluster | None = None

    async def run(self, session: Session) -> Report:
        """Write the backup, and then recover Ceph, OVN and Incus.

        An incomplete backup is accepted, because some data cannot be read without a quorum. The run stops if the backup
        cannot be written at all.
        """
        if self.backup and not self.backup.contents:  # A resumed run keeps the backup from before its first change.
            saved = await self.backup.run(replace(session, emit=lambda _event: None))
            if saved.interrupted:
                return saved
        cluster, survivor = session.cluster, self.ground.survivor
        away = {node.name: _absent(node) for node in self.ground.given_up}
        whole = replace(cluster, hosts={**away, survivor.name: cluster.host(survivor)})
        report = await Executor(Plan(steps(session.roles, survivor)), whole, session.emit).run()
        return replace(report, notes=(*report.notes, *self._advice(cluster)) if report.ok else report.notes)

    def _advice(self, cluster: Cluster) -> Iterator[str]:
        names = ", ".join(node.name for node in self.ground.given_up)
        yield (
            f"the only copy of all data is on {self.ground.survivor.name} until more hosts join: replace {names} "
            f"with new or wiped machines, then run `meshctl bootstrap {cluster.topology.source}`"
        )
        yield f"{names}: never start the old machines again with their old disks"

    def as_json(self) -> dict[str, Any]:
        """Return the state before the recovery and the path of the backup for the JSON report."""
        return {**self.ground.as_json(), "backup": self.backup.as_json()["file"] if self.backup else ""}


def steps(roles: Sequence[Role], survivor: Node) -> list[Step]:
    """Return the steps that recover Ceph, OVN and Incus and then remove the lost members, in dependency order."""
    given_up = [node for node in roles[0].topology.nodes if node != survivor]
    able = [(one.name, one.offers.remove_member) for one in providers(roles, Membership) if one.offers.remove_member]

    async def alone(node: Node, host: Host, cluster: Cluster) -> None:
        """Repeat the safety checks now that the operator has confirmed and the surviving host is locked."""
        await survey(roles, replace(cluster, hosts={node.name: host}))

    return in_turn(
        host_step(survivor, "alone", alone),
        *(
            role_step(provider.name, "recover", survivor, provider.offers.recover)
            for provider in providers(roles, Recovery)
        ),
        *(
            role_step(name, "remove from", node, remove_lost_member_action(survivor, do))
            for node in given_up
            for name, do in able
        ),
    )


def remove_lost_member_action(survivor: Node, remove_member: OnHost) -> OnHost:
    """Wrap `remove_member` so that it operates on a cluster of only the surviving host and one lost member.

    The lost member's address is never contacted.
    """

    async def work(node: Node, _host: Host, cluster: Cluster) -> None:
        pair = tuple(one for one in cluster.topology.nodes if one in {survivor, node})
        away = _absent(node)
        topology, hosts = replace(cluster.topology, nodes=pair), {**cluster.hosts, node.name: away}
        await remove_member(node, away, replace(cluster, topology=topology, hosts=hosts))

    return work


def _absent(node: Node) -> Host:
    return AbsentHost(node.name, ConnectError(node.name, "the host was removed permanently"))
