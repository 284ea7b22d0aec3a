"""Unmount shares. Nothing below a mount point is ever deleted."""

from collections.abc import Collection

from meshctl.agent.instances.mobility import SHARES
from meshctl.agent.shares import mount_point, mount_unit
from meshctl.contract.cluster import Cluster
from meshctl.contract.removal import Removal
from meshctl.host.base import Host
from meshctl.services.systemd import agent
from meshctl.services.systemd.removal import give_back, present, stop
from meshctl.services.systemd.resident import unit_file
from meshctl.topology import Node

UNIT = "meshctl-shares.service"
_DELETE = 'rm -f "$2" "$3" && { [ ! -d "$1" ] || { chattr -i "$1" && rmdir "$1"; }; }'


def credentials(name: str) -> str:
    return f"/etc/meshctl-share-{name}.credentials"


async def _configured(host: Host) -> list[str]:
    return [path.split(".")[-2] for path in await present(host, unit_file(mount_unit("*")))]


async def remove_others(host: Host, kept: Collection[str]) -> None:
    for name in (one for one in await _configured(host) if one not in kept):
        reason = f"the share {name} is no longer configured"
        await stop(host, UNIT, mount_unit(name), reason=reason, disable=False)
        argv = ["sh", "-c", _DELETE, "sh", mount_point(name), f"{SHARES}/{name}", credentials(name)]
        await host.run(argv, reason=reason)
        await give_back(host, [unit_file(mount_unit(name))], reason=reason)
    if not kept and await present(host, unit_file(UNIT)):
        await agent.remove_service(host, UNIT, reason="no share is configured")


async def holdings(_node: Node, host: Host, _cluster: Cluster) -> list[str]:
    return [f"the mount of the share {name}, whose files stay on the NAS" for name in await _configured(host)]


async def remove(_node: Node, host: Host, _cluster: Cluster) -> None:
    await remove_others(host, ())


REMOVAL = Removal(holdings=holdings, remove=remove)
