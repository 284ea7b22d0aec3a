"""Derive the twin's topology by removing everything that needs a real network, real hardware or the owner's secrets."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

import yaml

from meshctl.agent.instances.mobility import share_of
from meshctl.lab import plan
from meshctl.lab.adapting import adapt_topology
from meshctl.topology import Topology, loads
from meshctl.topology.instances import entries
from meshctl.topology.lint.rules import risk_names
from meshctl.topology.named_files import named_files
from meshctl.topology.positions import parse

Key = tuple[str, ...]

_NO_NETWORK = "the twin reaches no real network"
_OMITTED = {
    _NO_NETWORK: (
        *("ntp", "shares", "monitoring/*", "nodes/*/bmc", "smoke/image", "incus/oidc", "incus/users"),
        *(f"incus/config/{prefix}*" for prefix in ("core.proxy_", "logging.", "loki.", "openfga.")),
    ),
    "the twin runs no scheduled jobs": ("backup", "backups", "reboot", "renewal"),
    "the twin's hosts use the lab's image": (
        "packages/*",
        "incus/domain",
        "install",
        "nodes/*/install",
        "mesh/renderer",
        "nodes/*/renderer",
    ),
    "the twin's hosts come with Incus installed": ("incus_series",),
    "the lab lacks the hardware": ("ups", "nodes/*/paths", "nodes/*/disks/*/vm"),
    "the twin gets none of your keys and secrets": (
        "secrets",
        "incus/instances/*/cloud_init_file",
        "ssh/identity",
        "nodes/*/host_key",
    ),
}
"""The patterns of the omitted keys, by the reason for omitting them."""

_MINIMUM_TIMEOUTS = (("timeouts", "command", 180), ("timeouts", "gate", 300), ("ssh", "connect_timeout", 60))
"""The twin's hosts share one machine, so they need more seconds than real hosts."""


@dataclass(frozen=True)
class TwinTopology:
    """A topology that the lab can run."""

    text: str
    topology: Topology
    differences: list[str]
    omitted: Mapping[str, Any]
    """The original value of each omitted key."""


def twin_topology(
    text: str, source: Path, lacking: Collection[str], restored: Collection[str] = (), *, instances: bool = True
) -> TwinTopology:
    """Adapt the text of a topology whose files are relative to `source`. `lacking` lists missing kernel modules.

    Pass `instances=False` before a restore, which would skip any instance that bootstrap has already created.
    Afterwards, pass the names of the `restored` instances, which need no image.
    """
    original = loads(text, source)
    text, differences = adapt_topology(text, lacking)
    document, omitted = parse(text).data, dict[str, Any]()
    for reason, patterns in _omitted_keys(original, restored, instances=instances).items():
        found = [match for pattern in patterns for match in _matches(document, pattern)]
        removed = {".".join(map(str, path)): holder.pop(path[-1], None) for holder, path in found}
        differences += [f"left out, because {reason}: {', '.join(removed)}"] if removed else []
        omitted |= removed
    for file in named_files(original):
        for holder, path in _matches(document, file.where):
            holder[path[-1]] = str(file.path.absolute())
    for section, key, least in _MINIMUM_TIMEOUTS:
        configured = getattr(getattr(original, section), key)
        document[section] = (document.get(section) or {}) | {key: max(least, configured)}
    document["accept"] = risk_names()  # The twin lacks the safeguards, and is new although the cluster is not.
    text = yaml.safe_dump(document, sort_keys=False, allow_unicode=True, width=120)
    return TwinTopology(text, loads(text, Path(f"{source} (adapted for the twin)")), differences, omitted)


def _omitted_keys(topology: Topology, restored: Collection[str], *, instances: bool) -> dict[str, list[Key]]:
    """Return the patterns of the keys to omit from this topology, by the reason for omitting them."""
    images = topology.incus.images
    files = (one for one in named_files(topology) if one.where[1] in {"images", "web_ui"})
    missing = {one.where[:3] for one in files if not one.path.is_file()}
    available = {name for name, image in images.items() if image.file and ("incus", "images", name) not in missing}
    new = {
        ("incus", "instances", one.key): one.section
        for one in entries(topology.incus.instances)
        if str(one) not in restored
    }
    keys: dict[str, list[Key]] = {
        "the instances come from the backup": [] if instances else [("incus", "instances")],
        "the file is missing on this machine": sorted(missing),
        "the twin lacks the image": [key for key, one in new.items() if one.image not in available],
        "the twin has no NAS": [
            (*key, "devices", name) for key, one in new.items() for name in one.devices if share_of(one.devices[name])
        ],
        "cloud-init cannot download anything": [
            (*key, "port") for key, one in new.items() if one.cloud_init or one.cloud_init_file
        ],
        **{reason: [tuple(key.split("/")) for key in patterns] for reason, patterns in _OMITTED.items()},
    }
    keys[_NO_NETWORK] += [("incus", "images", name) for name, image in images.items() if not image.file]
    keys[_NO_NETWORK] += [("incus", "web_ui")] if topology.incus.web_ui is True else []
    return keys


def _matches(section: Any, pattern: Key, path: tuple[Any, ...] = ()) -> Iterator[tuple[Any, Any]]:
    """Yield the containing section and the path of each key that matches the pattern."""
    keys = list(section) if isinstance(section, dict) else range(len(section)) if isinstance(section, list) else ()
    for key in (key for key in keys if fnmatchcase(str(key), pattern[0])):
        if pattern[1:]:
            yield from _matches(section[key], pattern[1:], (*path, key))
        else:
            yield section, (*path, key)


def untested_edits(old: TwinTopology, new: TwinTopology) -> list[str]:
    """Return the edited keys that the rehearsal cannot test, because the twin omits them."""
    return sorted(key for key in {*old.omitted, *new.omitted} if old.omitted.get(key) != new.omitted.get(key))


def added_hardware(old: Topology, new: Topology) -> list[str]:
    """Return the NICs, cables and disks that an edit adds, or [] if it also changes or removes any hardware."""
    before, after = _hardware(old), _hardware(new)
    return sorted(after - before) if before <= after else []


def _hardware(topology: Topology) -> set[str]:
    lab = plan.from_topology(topology, "twin", ("", Path()), userspace_ovs=False)
    hosts = [(host.name, host.management, host.bridge) for host in lab.hosts[: len(topology.nodes)]]
    return {
        f"the logins {lab.ssh_user, lab.ssh_port, hosts}",
        *(f"the gateway {address}" for address in (lab.controller, lab.gateway, lab.gateway6) if address),
        *(f"the cable {cable}" for cable in lab.cables),
        *(f"{host.name}:{nic.name}" for host in lab.hosts for nic in host.nics),
        *(f"{host.name}:{disk.path}" for host in lab.hosts for disk in host.disks),
    }
