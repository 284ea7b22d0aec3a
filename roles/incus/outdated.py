"""Recognise a member whose Incus does not start, because the other members have been upgraded without it."""

from meshctl.contract.condition import KnownIssue
from meshctl.errors import RefusedError
from meshctl.host.base import Host
from meshctl.topology import Topology

from .census import SERVICE

OUTDATED = KnownIssue("outdated-incus", "A host has missed an upgrade of Incus, so its Incus does not start.")

EVIDENCE = "Incus does not start, because it is older than the Incus of the other members"
JOURNAL = f"journalctl -b -u {SERVICE} -g 'version is behind'"

# Only an error of the package that is installed now counts.
_BEHIND = f"""! systemctl -q is-active {SERVICE} && installed=$(stat -c %Y /var/lib/dpkg/info/incus.list) &&
journalctl -q -b -u {SERVICE} --since=@$installed -o cat | grep -m1 'version is behind'"""


async def is_behind(host: Host) -> bool:
    """Return whether Incus has refused to start because of its version."""
    return bool((await host.query(["sh", "-c", _BEHIND], ok=None)).stdout)


def fix(topology: Topology) -> str:
    """Return the advice for a host that has missed an upgrade."""
    return f"Run `meshctl upgrade {topology.source}` to upgrade this host, too."


async def refuse_if_behind(host: Host, topology: Topology) -> None:
    """Raise RefusedError instead of waiting for an Incus that will not start."""
    if await is_behind(host):
        raise RefusedError(host.name, EVIDENCE, advice=fix(topology))
