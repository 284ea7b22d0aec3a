"""Keep the traffic between Incus members away from a proxy that the host's environment names.

Debian's incus.service reads /etc/environment, and Incus uses the proxy in it for other members as well as for images.
A line `Environment=NO_PROXY=…` would not help, because that file overrides it. The unit therefore runs `no-proxy.sh`
at each start, which also covers a proxy that the operator adds later.
"""

from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address, ip_network
from pathlib import Path

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.role import Problem
from meshctl.host.base import Files, Host, text
from meshctl.services.incus.daemon import UNIT
from meshctl.services.templates import program
from meshctl.topology import Topology

SCRIPT = "/usr/local/lib/meshctl/incus-no-proxy"
ENVIRONMENT_FILE = "/run/meshctl-incus-no-proxy"

WITHOUT_PROXY = ("env", "NO_PROXY=*")
"""The prefix for an `incus` command that contacts other members itself. SSH sessions also get /etc/environment."""

_STOPPED = 3

# The proxy's URL is not printed, because it can contain a password.
_EXEMPTIONS = f"""variables=$(tr '\\0' '\\n' <"/proc/$(systemctl show -P MainPID {UNIT})/environ") || exit {_STOPPED}
value() {{ printf '%s\\n' "$variables" | sed -n "s/^$1=//p"; }}
[ -n "$(value HTTPS_PROXY)$(value https_proxy)" ] || exit 0
hosts=$(value NO_PROXY)
echo "no_proxy=${{hosts:-$(value no_proxy)}}"
"""
READ_EXEMPTIONS = ("sh", "-c", _EXEMPTIONS)
"""The command that prints the running daemon's `no_proxy`, or nothing if it has no proxy or is stopped."""


def files() -> Files:
    """Return the script that incus.service runs before the daemon starts."""
    return {SCRIPT: text(program(Path(__file__).with_name("no-proxy.sh")), mode=0o755)}


def direct_addresses(topology: Topology) -> str:
    """Return the cluster's part of `NO_PROXY`: the members, and the addresses at which Incus may reach S3."""
    floating = [str(topology.floating.address)] if topology.floating else []
    names = topology.ceph.gateway.names if topology.ceph.gateway else ()
    return ",".join([str(topology.loopbacks), *floating, *names])


async def is_used_for_members(host: Host, topology: Topology) -> bool | None:
    """Return whether the daemon would send a request for another member to a proxy, or None if it is stopped."""
    result = await host.query(READ_EXEMPTIONS, ok=(0, _STOPPED))
    if result.status == _STOPPED:
        return None
    output = result.stdout.strip()
    if not output:
        return False
    no_proxy = output.removeprefix("no_proxy=")
    return not all(is_exempt(node.loopback, no_proxy) for node in topology.nodes if node.name != host.name)


def is_exempt(address: IPv4Address | IPv6Address, no_proxy: str) -> bool:
    """Return whether `NO_PROXY` lists an address, alone, with a port or in a prefix (shared/proxy/proxy.go in Incus).

    >>> [is_exempt(IPv4Address("10.50.1.2"), one) for one in ("*", "nas, 10.0.0.0/8", "10.50.1.2:8443", "10.50.1.*")]
    [True, True, True, False]
    """
    for entry in (one.strip() for one in no_proxy.split(",")):
        if entry.rpartition(":")[0].strip("[]") == str(address):
            return True
        with suppress(ValueError):  # The entry is a host name.
            if address in ip_network(entry.strip("[]"), strict=False):
                return True
    return no_proxy == "*"


def problem(topology: Topology, name: str) -> Problem:
    """Return the problem of a host whose daemon uses a proxy for the other members."""
    return Problem(
        name,
        "Incus sends its requests for other members to a proxy",
        f"{topology.loopbacks} in its no_proxy",
        "it was started with https_proxy, and without these addresses",
        "grep -i _proxy /etc/environment /etc/default/incus",
        bootstrap_first(
            f"Run `meshctl bootstrap {topology.source}` to restart Incus with these addresses. Instances keep running."
        ),
    )
