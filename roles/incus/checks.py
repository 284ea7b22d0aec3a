"""Compare the state that the Incus members report with the topology, and list the problems."""

from collections.abc import Mapping

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.role import Problem
from meshctl.services import incus as incusapi
from meshctl.services.incus import Member, Resource
from meshctl.topology import Node, Topology

from .evacuation import AWAY
from .joining import address, count_voters, voters

LIST = " ".join(incusapi.query(f"'{incusapi.MEMBERS}'"))

_JOIN = bootstrap_first(
    "Run bootstrap again to join the host. If it was permanently lost, remove it from the topology."
)
_MOVED = "Incus cannot change a member's address. Restore the node's old loopback, or remove the member and rejoin it."


def members(topology: Topology, views: Mapping[str, Mapping[str, Member]]) -> list[Problem]:
    """Check that each member lists exactly the topology's hosts and that the database has enough voters.

    Each host must be listed as online, with its loopback address.
    """
    return [
        problem for name, view in views.items() for problem in (*_entries(topology, name, view), *_voters(name, view))
    ]


def _entries(topology: Topology, host: str, view: Mapping[str, Member]) -> list[Problem]:
    problems = [p for node in topology.nodes if (p := _entry(topology, host, node, view.get(node.name)))]
    foreign = sorted(view.keys() - {node.name for node in topology.nodes})
    if foreign:
        advice = f"Add the host to the topology again, then run `meshctl remove {topology.source} {foreign[0]}`."
        what = f"the Incus cluster has unknown members: {', '.join(foreign)}"
        problems.append(Problem(host, what, "the topology's hosts only", ", ".join(view), LIST, advice, final=True))
    return problems


def _entry(topology: Topology, host: str, node: Node, member: Member | None) -> Problem | None:
    wanted = f"https://{address(topology, node)}"
    if member is None:
        problem = Problem(host, f"does not list {node.name} as a member", node.name, "missing", LIST, _JOIN)
        return problem.with_alert("half-joined-incus-member", host=node.name)
    if member.url != wanted:
        return Problem(host, f"{node.name} has the wrong address", wanted, member.url, LIST, _MOVED)
    if member.status != "Online":
        what = f"sees {node.name} as {member.status}"
        return Problem(host, what, "Online", member.status, LIST, _advice(topology, node, member.status))
    return None


def _advice(topology: Topology, node: Node, status: str) -> str:
    if status in AWAY:
        return f"meshctl restore {topology.source} {node.name}"
    if status == "Blocked":
        return f"The members wait until all have the same Incus version. Run: meshctl upgrade {topology.source}"
    return f"journalctl -u incus on {node.name}"


def _voters(host: str, view: Mapping[str, Member]) -> list[Problem]:
    wanted, seen = voters(len(view)), count_voters(dict(view))
    if seen >= wanted:
        return []
    advice = "Incus promotes online members within seconds. Find the offline member and run journalctl -u incus on it."
    return [Problem(host, "Incus' database has too few voters", f"{wanted} voters", str(seen), LIST, advice)]


def pool(topology: Topology, host: str, seen: Resource | None) -> list[Problem]:
    """Check that the local storage pool exists on every member."""
    name = topology.incus.local_pool
    if seen and seen.created_on(node.name for node in topology.nodes):
        return []
    found = f"{seen.status} on {', '.join(sorted(seen.locations))}" if seen else "missing"
    expected = f"Created on {', '.join(node.name for node in topology.nodes)}"
    advice = bootstrap_first("Run bootstrap again to create the pool where it is missing.")
    what = f"storage pool {name} does not exist on every member"
    return [Problem(host, what, expected, found, f"incus storage show {name}", advice)]


def incomplete_pools(pool: str, statuses: Mapping[str, str]) -> list[Problem]:
    """Report the members on which the local pool is incomplete, although the cluster lists it as Created."""
    what = f"storage pool {pool} is only partly created on this host"
    advice = bootstrap_first(
        "Run bootstrap again to recreate the pool. If the pool is in use, move its contents away first "
        f"(`incus storage show {pool}` lists them)."
    )
    return [
        Problem(host, what, incusapi.CREATED, seen, f"incus storage show {pool} --target {host}", advice)
        for host, seen in statuses.items()
        if seen != incusapi.CREATED
    ]


def closed_addresses(addresses: Mapping[str, str]) -> list[Problem]:
    """Report the members that do not listen for clients.

    `addresses` maps each host to the configured address on which nothing listens, or to "" if the host is fine.
    """
    advice = bootstrap_first(
        "Run bootstrap again so that Incus listens. To find the cause, run `systemctl status meshctl-incus-api`."
    )
    return [
        Problem(host, "Incus is not listening for clients", f"a socket at {address}", "none", "ss -ltnp", advice)
        for host, address in addresses.items()
        if address
    ]
