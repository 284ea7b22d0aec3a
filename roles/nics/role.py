"""The nics role, which names the NICs that the topology identifies ("pins") by MAC address or by device path.

The role renames the NICs immediately, and writes systemd .link files so that the names persist after a reboot.
"""

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.errors import RefusedError
from meshctl.host.base import Files, Host, text
from meshctl.services.network import deadman, lan_bond
from meshctl.services.network import nicnames as naming
from meshctl.services.parsing import parse_output
from meshctl.services.systemd.removal import present_anywhere
from meshctl.services.templates import environment
from meshctl.topology import Node, Topology

from . import bond, lan, slots
from .parse import by_mac, paths
from .turns import ChangeQueue

LINKS = ("ip", "-j", "addr", "show")
DIRECTORY = "/etc/systemd/network"
PREFIX = "05-meshctl-"
"""The prefix of meshctl's .link files.

udev uses the first file that matches, and this prefix sorts before 73-usb-net-by-mac.link and 99-default.link.
"""

LIST = ("sh", "-c", f"ls {DIRECTORY}/{PREFIX}*.link 2>/dev/null; :")

# The arguments are pairs of old and new names. All NICs get temporary names first, because two names may be swapped.
# Before Linux 6.2, a NIC cannot be renamed while it is up.
_RENAME = """\
set -e
i=0 up=
for name; do
    i=$((i + 1))
    [ $((i % 2)) = 1 ] || continue
    case $(cat "/sys/class/net/$name/flags") in *[13579bdf]) up="$up $i" ;; esac
    ip link set dev "$name" down
    ip link set dev "$name" name "meshctl$i"
done
i=0
for name; do
    i=$((i + 1))
    [ $((i % 2)) = 0 ] || continue
    old=$((i - 1))
    ip link set dev "meshctl$old" name "$name"
    case "$up " in *" $old "*) ip link set dev "$name" up ;; esac
done
"""

_TEMPLATES = environment(__package__)


@dataclass(frozen=True, slots=True)
class NicState:
    """A host's NICs by MAC address and its obsolete .link files, before any change."""

    nics: Mapping[str, str]
    stale: tuple[str, ...]


class Nics(Role):
    """The role that renames pinned NICs, and puts the management NIC into a bond or a bridge on request."""

    name = "nics"
    summary = "Pinned NICs have their names from the topology, now and after a reboot."
    needs = frozenset({"preflight"})

    def __init__(self, topology: Topology) -> None:
        super().__init__(topology)
        self._turns = ChangeQueue()

    def is_in_topology(self) -> bool:
        """Return whether the topology pins a NIC or puts a management NIC into a bond or a bridge."""
        return any(node.pins or node.paths or node.management_bridge or node.bond for node in self.topology.nodes)

    async def has_other_work(self, cluster: Cluster) -> bool:
        """Return whether a host still has a pinned NIC or a bond."""
        return await present_anywhere(cluster, f"{DIRECTORY}/{PREFIX}*.link", lan_bond.RECORD)

    def render(self, node: Node) -> Files:
        """Return a systemd .link file for each NIC whose MAC address or path is configured in the topology."""
        template = _TEMPLATES.get_template("nic.link.j2")
        matches = {nic: f"MACAddress={mac}" for nic, mac in node.pins} | {nic: f"Path={at}" for nic, at in node.paths}
        return {
            f"{DIRECTORY}/{PREFIX}{nic}.link": text(template.render(node=node, nic=nic, match=match))
            for nic, match in matches.items()
        }

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Write the .link files, rename NICs, and create the bond and the bridge on the management NIC.

        Raises RefusedError if a name is already in use or the management NIC cannot be bonded or bridged.
        """
        await self._name(node, host)
        await self._turns.converge(node, host, cluster)

    async def _name(self, node: Node, host: Host) -> None:
        files = self.render(node)
        seen, differing, found = await asyncio.gather(
            self._read_state(host, files), host.differing(files), slots.read_paths(node, host)
        )
        if differing and (missing := slots.missing_nics(node, found)):
            raise RefusedError(host.name, f"{missing[0].what}; found {missing[0].seen}", advice=missing[0].advice)
        renames = wrong_names(node, seen.nics) | slots.wrong_names(node, found)
        _refuse_taken(node, host, seen.nics, renames)
        if seen.stale:
            await host.run(["rm", "-f", "--", *seen.stale], reason="these NICs are no longer pinned")
        if not (differing or renames):
            return
        deadline = deadman.deadline(self.topology)
        async with deadman.guarded(host, files, [*renames, *renames.values()], deadline=deadline):
            await host.put(files)
            if renames:
                reason = ", ".join(f"{old} is named {new} in the topology" for old, new in renames.items())
                pairs = [name for pair in renames.items() for name in pair]
                await host.run(["sh", "-c", _RENAME, "rename", *pairs], reason=reason)

    async def _read_state(self, host: Host, files: Files) -> NicState:
        links, ours = await asyncio.gather(host.query(LINKS), host.query(LIST))
        stale = (path for path in parse_output(host.name, LIST, paths, ours.stdout) if path not in files)
        return NicState(parse_output(host.name, LINKS, by_mac, links.stdout), tuple(stale))

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that each NIC with a configured MAC address has the right name.

        Also check that the management NIC is in its bond and its bridge, if the topology configures them.
        """
        pinned = [node for node in self.topology.nodes if node.pins]
        results = await asyncio.gather(*(cluster.host(node).query(LINKS) for node in pinned))
        named = [
            problem
            for node, result in zip(pinned, results, strict=True)
            for problem in _problems(node, parse_output(node.name, LINKS, by_mac, result.stdout))
        ]
        by_path = [slots.problems(node, cluster.host(node)) for node in self.topology.nodes if node.paths]
        named += [one for own in await asyncio.gather(*by_path) for one in own]
        return [*named, *(await bond.problems(cluster)), *(await lan.problems(cluster))]


def wrong_names(node: Node, nics: Mapping[str, str]) -> dict[str, str]:
    """Return the NICs that must be renamed, as a mapping from the current name to the name in the topology."""
    return {nics[mac]: name for name, mac in node.pins if nics.get(mac, name) != name}


def _refuse_taken(node: Node, host: Host, nics: Mapping[str, str], renames: Mapping[str, str]) -> None:
    """Raise RefusedError if a required name belongs to a different NIC that is not being renamed."""
    macs = {name: mac for mac, name in nics.items()}
    for old, new in renames.items():
        if new in macs and new not in renames:
            whose = "the management NIC" if new == node.installed_nic else f"a different NIC, {macs[new]}"
            raise RefusedError(
                host.name,
                f"the NIC that the topology pins as {new} is called {old}, but the name {new} belongs to {whose}",
                advice=f"Pin that NIC as well by adding it to `macs` of {node.name}, "
                f"or choose an unused name for {old} in the topology.",
            )


def _problems(node: Node, nics: Mapping[str, str]) -> list[Problem]:
    return [
        Problem(
            node.name, f"{nic} is not the NIC that the topology pins", f"{mac} as {nic}",
            f"{mac} as {nics[mac]}" if mac in nics else f"no NIC with {mac}", "ip -br link",
            bootstrap_first("Run bootstrap again.") if mac in nics else naming.missing(node, nic),
        )
        for nic, mac in node.pins
        if nics.get(mac) != nic
    ]  # fmt: skip
