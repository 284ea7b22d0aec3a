"""Compare an instance with its entry, and decide which differences need a restart."""

import json
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from meshctl.contract.cluster import Cluster
from meshctl.services.incus import tpm
from meshctl.services.incus.secret_keys import private
from meshctl.services.incus.virtualization import STATEFUL
from meshctl.topology import Topology
from meshctl.topology.instances import NETWORK_CONFIG, ROOT, USER_DATA, Entry, entries

from .definition import ACLS, PROFILES, Settings, Volume, flatten, volumes, wanted_settings
from .survey import KEYS, Survey, current_settings

Json = Any
_ALWAYS_LIVE = ("user.", "boot.", "snapshots.", "cluster.", "security.protection.delete")
_LIVE_IN_CONTAINERS = ("limits.cpu", "limits.memory", "limits.processes", "limits.disk", f"{ROOT}:size")
_DEFAULT_PROFILES = json.dumps(["default"])
_MATCHING = re.compile(r'"match": \{"macaddress": "[^"]+"\}, "set-name": "[^"]+", ')


@dataclass(frozen=True, slots=True)
class Difference:
    """A setting whose current value differs from the configured value. An empty value means unset."""

    key: str
    current: str
    wanted: str
    needs_restart: bool = False
    volume: Volume | None = None
    """The volume whose setting differs. It is None for a setting of the instance itself."""

    def __str__(self) -> str:
        if private(self.key, self.current) or private(self.key, self.wanted):
            return f"{self.key} (not shown)"
        return f"{self.key} {self.current or 'unset'} -> {self.wanted or 'unset'}"


def describe(found: Sequence[Difference]) -> str:
    """Format differences for a message, without possible secrets. A new or removed device is named only once."""
    types = {one.key.removesuffix(":type"): one for one in found if one.key.endswith(":type")}
    devices = {name: f"the {'new' if one.wanted else 'removed'} device {name}" for name, one in types.items()}
    return ", ".join(dict.fromkeys(devices.get(one.key.rpartition(":")[0], str(one)) for one in found))


def differences(cluster: Cluster, entry: Entry, survey: Survey) -> list[Difference]:
    """Return the differences between an existing instance and its entry."""
    instance = survey.instances[str(entry)]
    current, running = current_settings(instance), instance["status"] != "Stopped"
    wanted = _deleted_settings(cluster, entry, instance) | wanted_settings(cluster.topology, entry)
    if wanted.get(STATEFUL) == "false" and STATEFUL not in {*entry.section.config, *instance["expanded_config"]}:
        del wanted[STATEFUL]  # The machine has no live migration anyway.
    found = [
        Difference(key, current.get(key, ""), value, running and not _applies_live(key, entry, current))
        for key, value in wanted.items()
        if current.get(key, "") != value and not _is_earlier_form(key, current, value)
    ]
    return [*found, *_volume_differences(cluster, entry, survey, running=running)]


def _is_earlier_form(key: str, current: Settings, wanted: str) -> bool:
    """Return whether the network configuration differs only in that it matches a container's interfaces by MAC address.

    meshctl 0.2.0 wrote it so. After a change, cloud-init would run the user data again and replace the SSH host keys.
    """
    return key == NETWORK_CONFIG and _MATCHING.sub("", current.get(key, "")) == wanted != ""


def _volume_differences(cluster: Cluster, entry: Entry, survey: Survey, *, running: bool) -> Iterator[Difference]:
    """Yield the differences of the existing volumes. A deleted snapshot option is unset, but a size is kept."""
    for volume in volumes(cluster.topology, entry):
        if (current := survey.config_of(volume)) is None:
            continue
        disks = (one.section.disks.get(volume.disk) for _, one in _earlier_entries(cluster, entry))
        deleted = {key: "" for disk in disks if disk for key in disk.config}
        for key, value in (deleted | volume.config).items():
            if current.get(key, "") != value:
                needs_restart = key == "size" and running and entry.section.is_vm
                yield Difference(f"{volume.disk}:{key}", current.get(key, ""), value, needs_restart, volume)


def _earlier_entries(cluster: Cluster, entry: Entry) -> Iterator[tuple[Topology, Entry]]:
    return ((old, one) for old in cluster.earlier for one in entries(old.incus.instances) if str(one) == str(entry))


def kept_tpms(cluster: Cluster, entry: Entry, instance: Json) -> list[str]:
    """Return the TPM devices that were deleted from an entry since the last bootstrap, and that the instance keeps."""
    earlier = {key for old, one in _earlier_entries(cluster, entry) for key in wanted_settings(old, one)}
    deleted = earlier - wanted_settings(cluster.topology, entry).keys()
    return [name for name in tpm.devices(instance["devices"]) if f"{name}:type" in deleted]


def _deleted_settings(cluster: Cluster, entry: Entry, instance: Json) -> Settings:
    """Return the default value of every setting that an earlier topology configured.

    The root disk keeps its size and pool, and a TPM stays. User data is kept if its file is merely missing here.
    """
    own = flatten(instance["config"] or {}, instance["devices"] or {})
    keys = set(own.get(KEYS, "").split())
    keys |= {key for old, one in _earlier_entries(cluster, entry) for key in wanted_settings(old, one)}
    keys -= {USER_DATA} if entry.section.cloud_init_file else set()
    kept = tuple(f"{name}:" for name in (ROOT, *tpm.devices(instance["devices"])))
    unset = {key: "" for key in sorted(keys) if key in own and not key.startswith(kept)}
    return unset | ({PROFILES: _DEFAULT_PROFILES} if PROFILES in keys else {})


def _applies_live(key: str, entry: Entry, current: Settings) -> bool:
    """Return whether a setting takes effect in a running instance without interrupting it.

    Incus changes a device by unplugging it. Hot-plugging into a virtual machine depends on the guest's cooperation.
    The ACLs of an interface are an exception, unless the interface itself waits for a restart to get its network.
    """
    device, _, option = key.partition(":")
    if option == ACLS and (nic := entry.section.networks.get(device)):
        return current.get(f"{device}:network") == nic.network
    is_new_disk = bool(option) and device in entry.section.disks and f"{device}:type" not in current
    in_containers = key.startswith(_LIVE_IN_CONTAINERS) or is_new_disk
    return key.startswith(_ALWAYS_LIVE) or (in_containers and not entry.section.is_vm)
