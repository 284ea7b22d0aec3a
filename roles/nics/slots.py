"""Find the NICs that the topology pins by their device path."""

from collections.abc import Mapping

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.role import Problem
from meshctl.host.base import Host
from meshctl.services.network import nicnames
from meshctl.services.parsing import parse_output, parser
from meshctl.topology import Node

_SCRIPT = """for nic in /sys/class/net/*; do
    echo "${nic##*/} $(udevadm info -q property "$nic" | sed -n s/^ID_PATH=//p)"
done"""
_LIST = ("sh", "-c", _SCRIPT)


async def read_paths(node: Node, host: Host) -> dict[str, str]:
    """Return each interface's device path, if the node pins any NIC by path. A virtual interface has an empty path."""
    return parse_output(host.name, _LIST, device_paths, (await host.query(_LIST)).stdout) if node.paths else {}


@parser
def device_paths(text: str) -> dict[str, str]:
    """Parse lines with an interface name and its device path."""
    return dict(line.partition(" ")[::2] for line in text.splitlines())


def wrong_names(node: Node, found: Mapping[str, str]) -> dict[str, str]:
    """Map the current name of each NIC that must be renamed to its name in the topology."""
    matches = {name: [nic for nic in found if found[nic] == path] for name, path in node.paths}
    return {nics[0]: name for name, nics in matches.items() if len(nics) == 1 and nics[0] != name}


def missing_nics(node: Node, found: Mapping[str, str]) -> list[Problem]:
    """Return a problem for each path that does not identify one NIC other than the management NIC.

    A virtual NIC, as in the lab, has no path and is accepted by its name.
    """
    seen = ", ".join(f"{nic}: {path}" for nic, path in found.items() if path) or "no NIC with a path"
    matches = {name: [nic for nic in found if found[nic] == path] for name, path in node.paths}
    return [
        Problem(
            node.name, f"{path} does not identify a spare NIC for {name}", f"{name}: {path}", seen,
            "udevadm info /sys/class/net/*", f"Compare `paths` of {node.name}. {nicnames.missing(node, name)}",
        )
        for name, path in node.paths
        if found.get(name) != "" and (len(matches[name]) != 1 or node.installed_nic in matches[name])
    ]  # fmt: skip


async def problems(node: Node, host: Host) -> list[Problem]:
    """Check that each NIC that is pinned by path exists and has its name."""
    found = await read_paths(node, host)
    return missing_nics(node, found) or [
        Problem(
            node.name,
            f"{new} is not the NIC that the topology pins",
            new,
            old,
            "ip -br link",
            bootstrap_first("Run bootstrap."),
        )
        for old, new in wrong_names(node, found).items()
    ]
