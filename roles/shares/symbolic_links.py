"""Check that the hosts follow no symbolic link on a share, and that nothing depends on such a link.

The agent sets the flag `nosymfollow` on each mount. Without it, Incus would follow a link in a disk's source to any
path of the host.
"""

import asyncio
from collections.abc import Collection, Iterator
from pathlib import PurePosixPath

from meshctl.agent.instances.mobility import SHARES, share_of
from meshctl.agent.shares import MOUNTS, NOSYMFOLLOW, mount_flags, mount_point
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import answer_or_error, split
from meshctl.contract.role import Problem
from meshctl.errors import HostError, RefusedError
from meshctl.host.base import Host
from meshctl.services.incus.database import read_inventory
from meshctl.topology import Topology

from .removal import UNIT

# `test` gets no pipe, because it can outlive its signal.
_IS_LINK = 'timeout -s KILL "$1" test -L "$2" >/dev/null 2>&1 </dev/null'


async def _unprotected_shares(topology: Topology, host: Host) -> list[str]:
    """Return the shares that are mounted without `nosymfollow`, although they lack `follow_links`."""
    names = [name for name, share in (topology.shares or {}).items() if not share.follow_links]
    if not names:
        return []
    flags = mount_flags(await host.read(MOUNTS) or "")
    return [name for name in names if mount_point(name) in flags and NOSYMFOLLOW not in flags[mount_point(name)]]


async def refuse_paths_through_links(host: Host, cluster: Cluster) -> None:
    """Raise RefusedError if setting `nosymfollow` would keep an instance from starting or a backup from running."""
    if not (names := await _unprotected_shares(cluster.topology, host)):
        return
    users = {step: user for path, user in await _used_paths(host, cluster) for step in _steps_on_share(path, names)}
    commands = (["sh", "-c", _IS_LINK, "sh", host.patience(5), step] for step in users)
    results = await asyncio.gather(*(host.query(argv, ok=None) for argv in commands))
    if links := [step for step, result in zip(users, results, strict=True) if result.ok]:
        keys = ", ".join(sorted({f"shares.{share_of({'source': link})}" for link in links}))
        raise RefusedError(
            host.name,
            "the hosts would no longer follow the symbolic link "
            + ", and ".join(f"{link}, which {users[link]} uses" for link in links),
            advice=f"Use the path that `realpath` prints for the link, with {SHARES}/NAME in place of {SHARES}/.NAME. "
            f"If you trust everyone who can write to the share, set `follow_links: true` in {keys} instead.",
        )


async def _used_paths(host: Host, cluster: Cluster) -> list[tuple[str, str]]:
    """Return each destination of a backup and each source of a device, with a description of what uses it."""
    timers = cluster.topology.backup_timers.items()
    paths = [(timer.to.removeprefix("restic:"), f"`{key}.to`") for key, timer in timers]
    inventory = await answer_or_error(read_inventory(host))
    if isinstance(inventory, HostError):
        cluster.note(f"{host.name}: Incus does not answer, so the disks on shares were not checked for symbolic links")
        return paths
    for instance in inventory.instances:
        for name, device in instance.devices.items():
            paths.append((device.settings.get("source", ""), f"the device {name} of {instance}"))
    return paths


def _steps_on_share(path: str, names: Collection[str]) -> Iterator[str]:
    """Yield a path and its parents, as far as they lie inside one of the named shares.

    >>> list(_steps_on_share("/mnt/meshctl/films/new/good", ["films"]))
    ['/mnt/meshctl/films/new/good', '/mnt/meshctl/films/new']
    """
    if (share := share_of({"source": path})) in names:
        whole, top = PurePosixPath(path), PurePosixPath(SHARES, share)
        yield from (str(step) for step in (whole, *whole.parents) if top in step.parents)


async def problems(cluster: Cluster) -> list[Problem]:
    """Return a problem for each mount that still lacks `nosymfollow`, on the hosts that answer."""
    found = await cluster.each(lambda _node, host: answer_or_error(_unprotected_shares(cluster.topology, host)))
    return [
        Problem(
            host,
            f"the host follows symbolic links on the share {name}",
            f"the mount flag {NOSYMFOLLOW}",
            "a mount without that flag",
            f"journalctl -n 9 -u {UNIT}",
            "Check that the NAS answers, and run bootstrap.",
        )
        for host, names in split(found)[0].items()
        for name in names
    ]
