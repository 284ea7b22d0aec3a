"""The `destroy` command, which removes everything that meshctl created and checks that nothing is left."""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence

from meshctl.contract.ability import OnHost
from meshctl.contract.cluster import Cluster
from meshctl.contract.removal import Removal
from meshctl.contract.role import Problem, Role
from meshctl.engine.abilities import offered, ordered, providers
from meshctl.engine.events import Patience, Step
from meshctl.engine.steps import gate, host_step, in_turn
from meshctl.host.base import Files, Host
from meshctl.host.originals import COPIES, FOLDERS, SCRIPT, calling
from meshctl.services.systemd.removal import fates, give_back, present
from meshctl.topology import Node

_UNITS = "/etc/systemd/system/*meshctl*"


def destroy_steps(roles: Sequence[Role], nodes: Sequence[Node]) -> list[Step]:
    """Return the steps that remove all roles, such as Incus and Ceph, in reverse dependency order.

    Each role is removed from all hosts before the removal of the next role starts.
    """
    left = []
    for role, removal in reversed(ordered(roles, Removal)):
        if removal and removal.stop_users:
            left.append([host_step(node, f"{role.name}.stop", removal.stop_users, shown=role.name) for node in nodes])
        if removal or any(role.render(node) for node in nodes):
            remove = remove_role_action(role, removal)
            left.append([host_step(node, f"{role.name}.remove", remove, shown=role.name) for node in nodes])
    last = Patience(roles[0].topology.timeouts.of_gate)
    return in_turn(
        *left, [host_step(node, "traces", clear) for node in nodes], gate("traces", nothing_left(roles), last)
    )


def remove_role_action(role: Role, removal: Removal | None) -> OnHost:
    """Return the action that runs a role's cleanup on a host and then removes the role's configuration files."""

    async def remove(node: Node, host: Host, cluster: Cluster) -> None:
        """Remove the role. Raises RefusedError if the data on the host does not belong to this cluster."""
        if removal:
            await removal.remove(node, host, cluster)
        if files := _rendered_files([role], node):
            same = files.keys() - await host.differing(files)
            defaults = removal.defaults() if removal else None
            await give_back(
                host, sorted(files), certain=same, defaults=defaults, reason=f"{role.name} wrote these files"
            )

    return remove


async def clear(node: Node, host: Host, cluster: Cluster) -> None:
    """Restore any remaining files that meshctl had replaced on the host, and remove meshctl's own directories."""
    rest = (await host.query(calling("others"), stdin=SCRIPT)).stdout.splitlines()
    await give_back(host, rest, reason="these files existed before meshctl replaced them")
    if await present(host, _UNITS, *FOLDERS):
        await host.run(calling("forget"), stdin=SCRIPT, reason="these directories belong to meshctl")
        await host.run(["systemctl", "daemon-reload"], reason="meshctl's systemd units were removed")
    if await present(host, COPIES):
        cluster.note(f"{node.name}: {COPIES} is kept: it holds the originals of files that you have since replaced")


def nothing_left(roles: Sequence[Role]) -> Callable[[Cluster], Awaitable[list[Problem]]]:
    """Return a function that reports the cluster's data and files that still remain on any host."""

    async def files(node: Node, host: Host) -> list[str]:
        directories, files = await asyncio.gather(present(host, *FOLDERS), fates(host, _rendered_files(roles, node)))
        return [*directories, *files.gone, *files.back]

    async def check(cluster: Cluster) -> list[Problem]:
        held, remaining = await asyncio.gather(holdings(roles, cluster), cluster.each(files))
        return [
            *(
                Problem(name, "a resource was not removed", "nothing", what)
                for name, all_ in held.items()
                for what in all_
            ),
            *(
                Problem(name, "a file was not removed", "no such file", path)
                for name, paths in remaining.items()
                for path in paths
            ),
        ]

    return check


async def holdings(roles: Sequence[Role], cluster: Cluster) -> Mapping[str, list[str]]:
    """Describe what `destroy` would delete on each host, without changing anything.

    Resources are listed in the order of their removal, followed by configuration files. Raises RefusedError if a
    resource on a host does not belong to this cluster.
    """
    removals = [provider.offers for provider in reversed(providers(roles, Removal))]
    defaults = frozenset(path for removal in removals for path in removal.defaults())

    async def on_host(node: Node, host: Host) -> list[str]:
        found = await asyncio.gather(
            *(removal.holdings(node, host, cluster) for removal in removals), _files(roles, node, host, defaults)
        )
        return [what for all_ in found for what in all_]

    return await cluster.each(on_host)


async def _files(roles: Sequence[Role], node: Node, host: Host, defaults: Collection[str]) -> list[str]:
    """Describe what `destroy` would do with the configuration files of the roles on one host."""
    files = _rendered_files(roles, node)
    found = await fates(host, files, certain=files.keys() - await host.differing(files))
    plain = [path for path in found.gone if path in defaults]
    named = [path for path in found.gone if path not in defaults and "meshctl" not in path]
    others = len(found.gone) - len(plain) - len(named)
    return [
        *([f"{others} files with 'meshctl' in their path"] if others else []),
        *(f"{path}, which meshctl wrote" for path in named),
        *(f"{path}: the original file will be restored" for path in found.back),
        *(f"{path}: the package's default will be restored" for path in plain),
    ]


def _rendered_files(roles: Sequence[Role], node: Node) -> Files:
    kept = {path for role in roles if (removal := offered(role.name, Removal)) for path in removal.kept}
    return {path: file for role in roles for path, file in role.render(node).items() if path not in kept}
