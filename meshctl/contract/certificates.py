"""The interface of the role that issues host certificates and replaces them without downtime."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import ClassVar

from meshctl.contract.ability import Ability
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Role
from meshctl.host.base import Host


@dataclass(frozen=True, slots=True, kw_only=True)
class Certificates(Ability):
    """The functions and roles that `meshctl certs` uses. Each role is applied to one host at a time."""

    module: ClassVar[str] = "certificates"

    found: Callable[[Host], Awaitable[dict[str, str]]]
    """Return every certificate on a host, keyed by path."""
    renewal: type[Role]
    """The role that issues new certificates from the same CAs."""
    trust: type[Role]
    """The role for the first phase of a CA rotation, in which hosts get new CAs and trust them too."""
    cross: type[Role]
    """The role for the second phase of a CA rotation, in which the HTTPS servers get new certificates."""
    clear: type[Role]
    """The role for the last phase of a CA rotation, in which hosts stop trusting the old HTTPS CA."""
    served_by: str
    """The role whose daemons use the certificates. Its health check must pass before each host is changed."""
    copied_by: str
    """The role that keeps a copy of the first host's certificate, and therefore switches OVN to a new CA."""
    repair: Callable[[Cluster], Awaitable[None]] | None = None
    """Replace expired certificates that the cluster's CA did not issue, because they would make the renewal fail."""
