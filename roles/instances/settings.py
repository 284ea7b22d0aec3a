"""The settings of the whole Incus cluster that make placement go by memory and keep instances apart."""

import json
from collections.abc import Mapping
from pathlib import Path

from meshctl.host.managed import HEADER
from meshctl.services.instances.inventory import APART
from meshctl.topology import Topology

SCRIPTLET = "instances.placement.scriptlet"

_PROGRAM = Path(__file__).with_name("placement.star").read_text()


def differing(topology: Topology, config: Mapping[str, str]) -> dict[str, str]:
    """Return the settings that have to change. A placement scriptlet of the owner stays."""
    groups = [[name if "/" in name else f"default/{name}" for name in group] for group in topology.incus.keep_apart]
    wanted = {APART: json.dumps(groups) if groups else ""}
    if not has_own_scriptlet(topology, config):
        wanted[SCRIPTLET] = f"# {HEADER}\nAPART = {json.dumps(groups)}\n\n{_PROGRAM}"
    return {key: value for key, value in wanted.items() if config.get(key, "") != value}


def has_own_scriptlet(topology: Topology, config: Mapping[str, str]) -> bool:
    """Return whether the owner decides where new instances go."""
    return SCRIPTLET in topology.incus.config or not config.get(SCRIPTLET, f"# {HEADER}").startswith(f"# {HEADER}")
