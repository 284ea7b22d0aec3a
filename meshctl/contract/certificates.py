"""The layer that gives hosts their certificates, and has others take their place while everything runs."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import ClassVar

from meshctl.contract.ability import Ability
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Role
from meshctl.host.base import Host


@dataclass(frozen=True, slots=True, kw_only=True)
class Certificates(Ability):
    """What `meshctl certs` needs. Each of these roles is applied to one host after the other."""

    module: ClassVar[str] = "certificates"

    found: Callable[[Host], Awaitable[dict[str, str]]]
    """Every certificate on a host, by path."""
    renewal: type[Role]
    """New certificates of the same CA."""
    trust: type[Role]
    """Another CA takes over: hosts trust both,"""
    cross: type[Role]
    """get certificates of the new one,"""
    clear: type[Role]
    """and remove the old one."""
    served_by: str
    """The role whose daemons serve with the certificates; its gate has to pass before each host."""
    copied_by: str
    """The role that keeps a copy of the first host's."""
    repair: Callable[[Cluster], Awaitable[None]] | None = None
    """Runs before a renewal, and replaces expired certificates of other issuers that would make it fail."""
