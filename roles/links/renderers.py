"""Choose the renderer (the network configuration backend) for a host.

The choice depends on the topology, on the files that earlier runs wrote, and on the programs that the host uses.
"""

from collections.abc import Mapping, Sequence

from meshctl.host.base import Host
from meshctl.services.parsing import parse_output
from meshctl.topology import Node

from . import ifupdown, netplan, networkd, slackware
from .parse import Holding, Uses, holdings, uses
from .renderer import Renderer

ALL: Mapping[str, Renderer] = {
    one.name: one
    for one in (
        networkd.Networkd(),
        netplan.Netplan(),
        ifupdown.Ifupdown(),
        ifupdown.Ifupdown2(),
        slackware.Slackware(),
    )
}
DEFAULT = ALL["networkd"]

_PATHS = (
    *networkd.PATTERNS,
    netplan.PATH,
    ifupdown.PATH,
    ifupdown.HOOK,
    ifupdown.RULES,
    slackware.ARRAYS,
    slackware.SCRIPT,
)
"""Shell patterns that match meshctl's files for all renderers."""
OURS = ("sh", "-c", 'exec grep -sHE "^((Name|Kind|Address)=|# has: )" $*', "ours", *_PATHS)

# This script prints the programs that configure the host's NICs, one per line. It needs no additional packages.
_USES = """\
systemctl -q is-active systemd-networkd.service 2>/dev/null && echo networkd
[ -n "$(command -v netplan)" ] && ls /etc/netplan/*.yaml >/dev/null 2>&1 && echo netplan
if grep -qsE '^[[:space:]]*iface[[:space:]]+[^l[:space:]]' /etc/network/interfaces /etc/network/interfaces.d/*; then
    if [ -n "$(command -v ifreload)" ]; then echo ifupdown2; elif [ -n "$(command -v ifup)" ]; then echo ifupdown; fi
fi
for driver in /sys/class/net/*/device/driver; do
    case $(readlink "$driver") in */thunderbolt-net) echo thunderbolt ;; esac
done
[ -e /etc/slackware-version ] && echo slackware
[ -d /etc/NetworkManager/conf.d ] && echo networkmanager
:
"""


async def read_holdings(host: Host) -> tuple[Holding, ...]:
    """Return the devices and addresses that the files of earlier runs configure."""
    result = await host.query(OURS, ok=(0, 1, 2))
    return parse_output(host.name, result.argv, holdings, result.stdout)


async def detect_programs(host: Host) -> Uses:
    """Return the programs that configure the host's own NICs."""
    argv = ["sh", "-c", _USES]
    return parse_output(host.name, argv, uses, (await host.query(argv)).stdout)


def choose(node: Node, host: Uses, held: Sequence[Holding]) -> Renderer:
    """Return the renderer that the topology configures for the node. If the setting is `auto`, choose a renderer."""
    if node.bond:  # netplan can add no VLAN to a bond that it has not created.
        host -= {"netplan"}
    return choice(host, held) if node.renderer == "auto" else ALL[node.renderer]


def choice(host: Uses, held: Sequence[Holding]) -> Renderer:
    """Choose a renderer for a host if the topology does not configure one.

    The renderer of earlier runs is kept, because otherwise two programs would configure the same devices at the next
    boot.

    Hosts with Thunderbolt NICs get systemd-networkd, because such a NIC disappears while its peer is down.
    systemd-networkd follows such a NIC by itself, whereas ifupdown and ifupdown2 must be run by udev each time.

    >>> choice(frozenset({"networkd", "netplan"}), ()).name, choice(frozenset({"ifupdown2"}), ()).name
    ('netplan', 'ifupdown2')
    """
    if before := previous_renderer(held):
        return before if before.name != "ifupdown" or "ifupdown2" not in host else ALL["ifupdown2"]
    if "thunderbolt" in host and "netplan" not in host:
        return DEFAULT
    for name in ("netplan", "networkd", "ifupdown2", "ifupdown", "slackware"):
        if name in host:
            return ALL[name]
    return DEFAULT


def previous_renderer(held: Sequence[Holding]) -> Renderer | None:
    """Return the renderer that wrote the given files. If several renderers did, the default renderer is preferred."""
    names = {_writer(holding.path) for holding in held}
    return next((renderer for name, renderer in ALL.items() if name in names), None)


def _writer(path: str) -> str:
    if path.startswith(networkd.DIRECTORY):
        return "networkd"
    known = {netplan.PATH: "netplan"} | dict.fromkeys((ifupdown.PATH, ifupdown.HOOK, ifupdown.RULES), "ifupdown")
    return known.get(path, "slackware")
