"""Find the kernel's RBD and CephFS clients that Ceph has blocked. They do not connect again by themselves."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from pathlib import Path

from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import Finding, KnownIssue, answer_or_error, split
from meshctl.host.base import Host
from meshctl.services.ceph.fencing import is_fenced
from meshctl.services.parsing import parse_output, parser

BLOCKED_CLIENT = KnownIssue(
    "blocked-ceph-client",
    "Ceph has blocked a host's RBD or CephFS client after an outage, so the instances that use it get I/O errors.",
)

_SCRIPT = Path(__file__).with_name("kernel_clients.sh").read_bytes()
_STAT_SECONDS = 2


@dataclass(frozen=True, slots=True)
class Clients:
    """The Ceph clients in one host's kernel."""

    images: tuple[tuple[str, str], ...]
    """The client's address and the image's name for each mapped image. Images usually share one client."""
    evicted: tuple[str, ...]
    """The CephFS mounts whose client has been evicted."""


async def blocked_clients(cluster: Cluster, blocklist: frozenset[str]) -> tuple[Finding, ...]:
    """Return a diagnosis for each host with a blocked client. Healing reports the hosts that are fenced as a whole."""
    found, _ = split(await cluster.each(lambda _node, host: answer_or_error(_read_clients(host))))
    return tuple(
        _finding(name, evidence)
        for name, clients in found.items()
        if (evidence := _evidence(clients, blocklist)) and not is_fenced(cluster.topology.node(name), blocklist)
    )


def _finding(host: str, evidence: Mapping[str, str]) -> Finding:
    fix = f"Run `systemctl reboot` on {host}. This restarts all instances on that host."
    finding = BLOCKED_CLIENT.on(host, "; ".join(evidence.values()), fix, "dmesg | grep -E 'rbd|ceph'")
    for kind in evidence:
        finding = finding.with_alert(BLOCKED_CLIENT.name, kind=kind, host=host)
    return finding


async def _read_clients(host: Host) -> Clients:
    argv = ["sh", "-s", "--", host.patience(_STAT_SECONDS)]
    return parse_output(host.name, argv, kernel_clients, (await host.query(argv, stdin=_SCRIPT)).stdout)


@parser
def kernel_clients(output: str) -> Clients:
    """Parse the output of `kernel_clients.sh`."""
    lines = [line.partition(" ") for line in output.splitlines()]
    images = (rest.partition(" ") for kind, _, rest in lines if kind == "rbd")
    evicted = tuple(rest for kind, _, rest in lines if kind == "cephfs")
    return Clients(tuple((address, name) for address, _, name in images), evicted)


def _evidence(clients: Clients, blocklist: Collection[str]) -> dict[str, str]:
    """Return the evidence for each kind of client that is blocked."""
    evidence = {}
    if images := sorted(name for address, name in clients.images if address in blocklist):
        evidence["RBD"] = f"the RBD client of {', '.join(images)} is on Ceph's blocklist"
    if clients.evicted:
        evidence["CephFS"] = f"the CephFS client of {', '.join(clients.evicted)} was evicted"
    return evidence
