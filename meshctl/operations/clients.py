"""Support for the `access` command, which changes only the list of remote clients that Incus trusts."""

from meshctl.contract.trust import Trust
from meshctl.engine.abilities import providers
from meshctl.engine.discovery import roles_of
from meshctl.topology import Topology


def trust_ability(topology: Topology) -> Trust:
    """Return the interface that manages the remote clients that Incus trusts."""
    (provider,) = providers(roles_of(topology), Trust)
    return provider.offers
