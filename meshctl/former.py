"""Keep the former names of modules importable, so that roles written for earlier releases still load.

For example, importing `meshctl.roles.base` returns `meshctl.contract.role`. All releases since commit a7f901f are
supported.
"""

import functools
import importlib
import sys
from collections.abc import Mapping, Sequence
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Any

_ROOMS = {
    "meshctl.contract": ("cluster",),
    "meshctl.pki": ("ca", "certs", "issuing"),
}
_ROLE_ROOMS = {
    "meshctl.contract": ("backup", "condition", "recovery", "upgrade"),
    "meshctl.services": (
        *("ceph", "daemons", "deadman", "disks", "distributions", "fsid", "networkd", "osdmap", "overlay"),
        *("parsing", "probing", "removal", "routers", "segments", "templates", "tls", "together", "units"),
        "vtysh",
    ),
}
_SERVICES = {
    "cephkeys": "ceph.daemon_keys",
    "confidential": "incus.secret_keys",
    "daemons": "systemd.units",
    "deadman": "network.deadman",
    "declared": "incus.resources",
    "distributions": "apt.distributions",
    "fencing": "ceph.fencing",
    "firewall": "network.firewall",
    "fsid": "ceph.fsid",
    "management": "network.management",
    "movement": "ceph.rebalance",
    "nameservers": "network.nameservers",
    "networkd": "network.networkd",
    "nicnames": "network.nicnames",
    "osdmap": "ceph.osdmap",
    "overlay": "incus.overlay",
    "policyrules": "network.policyrules",
    "probing": "network.probing",
    "reached": "network.management",
    "removal": "systemd.removal",
    "resident": "systemd.resident",
    "routers": "network.routers",
    "segments": "network.segments",
    "software": "apt.software",
    "storagepools": "incus.storagepools",
    "storagepools.access": "incus.storagepools.access",
    "storagepools.judge": "incus.storagepools.judge",
    "storagepools.locks": "incus.storagepools.locks",
    "storagepools.making": "incus.storagepools.making",
    "storagepools.moved": "incus.storagepools.moved",
    "storagepools.parse": "incus.storagepools.parse",
    "storagepools.sources": "incus.storagepools.sources",
    "storagepools.wanted": "incus.storagepools.wanted",
    "unavailable": "incus.unavailable",
    "units": "systemd.units",
    "versions": "apt.versions",
    "vtysh": "network.vtysh",
    "watchdog": "systemd.watchdog",
    "written": "incus.importable",
}
_RULES = ("capacity", "expected", "inventory", "marks", "mobility", "moving", "mtu", "placement", "stop_order")
_MOVED = {
    **{f"meshctl.services.{old}": f"meshctl.services.{new}" for old, new in _SERVICES.items()},
    **{f"meshctl.services.instances.{name}": f"meshctl.agent.instances.{name}" for name in _RULES},
    "meshctl.services.instances": "meshctl.agent.instances",
    "meshctl.services.onhost": "meshctl.agent.system",
    "meshctl.services.series": "meshctl.backup.archives.series",
    "meshctl.services.ceph.restore_marks": "meshctl.backup.restore_marks",
    **{
        f"meshctl.services.backups{name}": f"meshctl.backup.archives{name}"
        for name in ("", ".offsite", ".series", ".streams")
    },
}
"""The current name of each module that has moved since release a87a43d6."""

_FIRST_RELEASE = {
    "meshctl.roles.absence": "meshctl.contract.maintenance",
    "meshctl.roles.base": "meshctl.contract.role",
    "meshctl.roles.departure": "meshctl.contract.membership",
    "meshctl.roles.discovery": "meshctl.engine.discovery",
    "meshctl.roles.emptying": "meshctl.services.disks.emptying",
    "meshctl.roles.incusapi": "meshctl.services.incus",
    "meshctl.roles.vigil": "meshctl.services.watchdog",
    **{f"meshctl.{name}": f"{room}.{name}" for room, names in _ROOMS.items() for name in names},
    **{f"meshctl.roles.{name}": f"{room}.{name}" for room, names in _ROLE_ROOMS.items() for name in names},
}
NAMES = {old: _MOVED.get(new, new) for old, new in _FIRST_RELEASE.items()} | _MOVED
"""The current name of each renamed module, keyed by the name that it had in an earlier release."""

SYMBOLS = {
    "meshctl.roles.absence": {
        "GOODBYE": "STOP_TIMEOUT",
        "RETURN": "RESTORE_TIMEOUT",
        "witness": "any_other_host",
    },
    "meshctl.roles.condition": {
        "Disease": "KnownIssue",
        "judged": "host_parts",
        "nobody": "no_answer",
        "told": "answer_or_error",
    },
    "meshctl.roles.daemons": {"LastWords": "UnitFailure", "last_words": "unit_failure"},
    "meshctl.roles.departure": {
        "DYING": "FAILURE_DETECTION",
        "REFILL": "BACKFILL_TIMEOUT",
        "answer": "ask_if_reachable",
        "patiently": "despite_errors",
    },
    "meshctl.roles.incusapi": {"Thing": "Resource"},
    "meshctl.roles.parsing": {"understand": "parse_output"},
    "meshctl.roles.probing": {"Ear": "LinkProbe", "ears": "probes"},
    "meshctl.roles.units": {"launch": "start_units"},
    "meshctl.roles.vigil": {"end": "stop", "keep": "start"},
    "meshctl.roles.upgrade": {"Renewal": "Daemons"},
    "meshctl.roles.recovery": {"COPYING": "COPY_TIMEOUT", "Stand": "QuorumState", "Standing": "QuorumStatus"},
    "meshctl.services.confidential": {"told": "display_value"},
    "meshctl.services.declared": {"look": "read_resources"},
    "meshctl.services.distributions": {"foreign": "third_party_repositories"},
    "meshctl.services.firewall": {"look": "probe_rulesets"},
    "meshctl.services.fsid": {"stated": "configured_fsid"},
    "meshctl.services.movement": {"told": "describe_estimate"},
    "meshctl.services.nicnames": {"known": "recorded_macs", "likely": "guess_new_name"},
    "meshctl.services.onhost": {"Daemons": "System"},
    "meshctl.services.policyrules": {"maker": "vpn_name", "look": "find_detours", "judge": "detour_problems"},
    "meshctl.services.series": {"following": "next_entry"},
    "meshctl.services.storagepools.sources": {"members_own": "member_configs"},
    "meshctl.services.storagepools.wanted": {"further": "additional_pools"},
    "meshctl.services.vtysh": {"asking": "show_command", "heard": "nics_with_neighbours"},
    "meshctl.services.written": {
        "own": "user_settings",
        "beside": "omitted_settings",
        "described": "omitted_description",
        "further": "additional_settings",
    },
}
"""The renamed functions, classes and constants of each former module, as a mapping from old name to current name."""

_KEYWORDS = {"launch": {"anew": "restart"}}
"""The renamed keyword arguments of the functions in SYMBOLS, keyed by the function's old name."""


class _Former(MetaPathFinder, Loader):
    """An import hook that resolves former module names."""

    def __init__(self, names: Mapping[str, str]) -> None:
        self._names = names

    def find_spec(
        self, fullname: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        """Return a module spec if `fullname` is a former module name, or None otherwise."""
        return ModuleSpec(fullname, self) if fullname in self._names else None

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        """Return the current module itself, so that the old and the new name refer to the same classes."""
        module = importlib.import_module(NAMES[spec.name])
        spec.loader_state = module.__spec__
        return module

    def exec_module(self, module: ModuleType) -> None:
        """Add the former names of the module's symbols, without executing the module again.

        This also restores the module's `__spec__`, which the import system has overwritten.
        """
        former = module.__spec__.name if module.__spec__ else ""
        module.__spec__ = module.__spec__.loader_state if module.__spec__ else None
        renamed_later = SYMBOLS.get(_FIRST_RELEASE.get(former, ""), {})
        for old, new in (SYMBOLS.get(former, {}) | renamed_later).items():
            setattr(module, old, _taking(getattr(module, new), _KEYWORDS.get(old, {})))


def _taking(today: Any, keywords: Mapping[str, str]) -> Any:
    """Wrap a function so that it also accepts the former names of its keyword arguments."""
    if not keywords:
        return today

    @functools.wraps(today)
    def called(*args: Any, **kwargs: Any) -> Any:
        return today(*args, **{keywords.get(name, name): value for name, value in kwargs.items()})

    return called


def install() -> None:
    """Install the import hooks that resolve former module names."""
    # This hook comes first, or Python would load the modules of a moved package twice.
    sys.meta_path.insert(0, _Former(_MOVED))
    sys.meta_path.append(_Former(NAMES))  # This hook comes last, so that a role can use a name that a module once had.
