"""The optional interface through which a role manages remote clients, such as an administrator's laptop."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any, ClassVar

from meshctl.contract.ability import Ability
from meshctl.contract.cluster import Cluster


@dataclass(frozen=True, slots=True)
class Entrance:
    """The endpoints to which remote clients connect. If `addresses` is empty, only cluster hosts can connect."""

    addresses: tuple[str, ...] = ()
    """The address and port of every host. Hosts that are up are listed first."""
    fingerprint: str = ""
    """The fingerprint of the server certificate that all hosts present."""
    web: str = ""
    """The URL of the web interface, if it is installed."""
    tenants_need_bootstrap: bool = False
    """Whether a new client with a list of projects gets its rights only from the next bootstrap."""
    administrators_need_bootstrap: bool = False
    """Whether the same holds for a new client with full access."""

    def as_json(self) -> dict[str, Any]:
        """Return the `access` object that several commands include in their JSON output."""
        return {"addresses": list(self.addresses), "fingerprint": self.fingerprint or None, "web": self.web or None}


@dataclass(frozen=True, slots=True)
class Client:
    """A remote client that is allowed to use the cluster."""

    name: str
    projects: tuple[str, ...] | None = None
    """The projects to which the client is restricted, or None for full access."""
    fingerprint: str = ""
    """The fingerprint of the client's certificate. It is empty until the client has used its token."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Trust(Ability):
    """The functions that a role provides for `meshctl access`. `cluster.hosts` may omit hosts that are down."""

    module: ClassVar[str] = "trust"

    entrance: Callable[[Cluster], Awaitable[Entrance]]
    listed: Callable[[Cluster], Awaitable[list[Client]]]
    """Return all trusted clients, including those that were not added through meshctl."""
    invite: Callable[[Client, Cluster], Awaitable[str]]
    """Create a token with which the client can register. Raises UsageError if the name is already in use."""
    admit: Callable[[Client, bytes, Cluster], Awaitable[Client]]
    """Trust a DER certificate and return the client with its fingerprint. Raises UsageError if the name is in use."""
    revoke: Callable[[str, Cluster], Awaitable[list[Client]]]
    """Revoke and return all clients with the given name. Raises UsageError if there are none."""
