"""The probe that loads meshctl's nftables rules again after another program has flushed them."""

import logging

from meshctl.agent.system import ANSWER, System

from .record import Reading

UNIT = "meshctl-firewall.service"
EVERY = 3
_KNOWN_RULE = "jump others"
"""A rule that the input chain has in every topology."""

_log = logging.getLogger(__name__)


def _is_loaded(system: System) -> bool:
    return _KNOWN_RULE in system.run("nft", "list", "chain", "inet", "meshctl", "input", seconds=ANSWER, check=False)


def _is_switched_on(system: System) -> bool:
    return system.run("systemctl", "is-active", UNIT, seconds=ANSWER, check=False).strip() == "active"


def read(system: System) -> Reading:
    """Reload missing rules, unless somebody has stopped their unit. The firewall's gate reports them meanwhile."""
    if not _is_loaded(system) and _is_switched_on(system):
        system.run("systemctl", "reload", UNIT, seconds=ANSWER)
        _log.warning("meshctl's nftables rules were flushed, and have been loaded again")
    return Reading()
