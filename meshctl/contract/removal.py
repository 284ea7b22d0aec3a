"""The optional interface through which a role removes its service from a host.

After calling `remove`, meshctl deletes the role's rendered files automatically. If a rendered file replaced an
original, meshctl restores the original. Files that meshctl did not write are kept (see `give_back` in
`meshctl/services/systemd/removal.py`).

Removal must not need a quorum or another host, because a partly failed cluster must also be removable. A RefusedError
means that the data on the host does not belong to this cluster.
"""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import ClassVar

from meshctl.contract.ability import Ability, OnHost
from meshctl.contract.cluster import Cluster
from meshctl.host.base import Files, Host
from meshctl.topology import Node


async def _no_data(_node: Node, _host: Host, _cluster: Cluster) -> list[str]:
    return []


def _no_files() -> Files:
    return {}


@dataclass(frozen=True, slots=True, kw_only=True)
class Removal(Ability):
    """The functions with which a role uninstalls its service. meshctl deletes the rendered files separately."""

    module: ClassVar[str] = "removal"

    holdings: Callable[[Node, Host, Cluster], Awaitable[list[str]]] = _no_data
    """Describe the data that removal would destroy, without changing anything."""
    stop_users: OnHost | None = None
    """Stop what depends on the service, while that still runs on every host. `destroy` calls this before `remove`."""
    remove: OnHost
    """Stop the role's service and remove it from the host, even if the service is broken or only partly set up."""
    defaults: Callable[[], Files] = _no_files
    """Return the packages' default versions of the files that the role replaces.

    These versions are restored on hosts that have no backup of the original files.
    """
    kept: frozenset[str] = frozenset()
    """The rendered files that stay in place after the removal, because the host still needs them."""
