"""List the files on the operator's machine that a topology refers to."""

import os.path
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from meshctl import textfile
from meshctl.topology.instances import Entry
from meshctl.topology.model import Topology
from meshctl.topology.monitoring import Endpoint

_PUBLIC_BACKUP_KEYS = frozenset({"ca_certificate", "known_hosts"})


@dataclass(frozen=True, slots=True)
class NamedFile:
    """A file, and the path of the topology key that refers to it."""

    where: tuple[str, ...]
    path: Path
    secret: bool

    @property
    def key(self) -> str:
        """The topology key in dotted form, such as `ups.secret`."""
        return ".".join(self.where)


def named_files(topology: Topology) -> Iterator[NamedFile]:
    """Yield the images, user data, web interface, public keys, certificates and secret files of a topology."""
    for files, secret in ((_public_files(topology), False), (_secrets(topology), True)):
        yield from (NamedFile(where, resolve_path(topology, file), secret) for where, file in files if file)


def _public_files(topology: Topology) -> Iterator[tuple[tuple[str, ...], str | None]]:
    for name, image in topology.incus.images.items():
        for key, file in (("file", image.file), ("rootfs", image.rootfs)):
            yield ("incus", "images", name, key), file
    for name, instance in topology.incus.instances.items():
        for key, file in (("cloud_init_file", instance.cloud_init_file), ("iso", instance.iso)):
            yield ("incus", "instances", name, key), file
    if isinstance(topology.incus.web_ui, str):
        yield ("incus", "web_ui"), topology.incus.web_ui
    if source := topology.packages.ceph:
        yield ("packages", "ceph", "key"), source.key
    yield from (one for one in _backup_files(topology) if one[0][-1] in _PUBLIC_BACKUP_KEYS)


def _backup_files(topology: Topology) -> Iterator[tuple[tuple[str, ...], str]]:
    for name, timer in topology.backup_timers.items():
        yield from (((*name.split("."), key), file) for key, file in timer.files.items())


def _secrets(topology: Topology) -> Iterator[tuple[tuple[str, ...], str | None]]:
    if monitoring := topology.monitoring:
        yield from ((("monitoring", name, "secret"), one.secret) for name, one in monitoring.channels.items())
        for name, channel in monitoring.channels.items():
            if isinstance(channel, Endpoint):
                yield ("monitoring", name, "url_file"), channel.url_file
        yield ("monitoring", "page", "secret"), monitoring.page.secret if monitoring.page else None
        yield ("monitoring", "zabbix", "secret"), monitoring.zabbix.secret if monitoring.zabbix else None
    yield from ((("nodes", node.name, "bmc", "secret"), node.bmc.secret) for node in topology.nodes if node.bmc)
    yield from (one for one in _backup_files(topology) if one[0][-1] not in _PUBLIC_BACKUP_KEYS)
    yield from ((("shares", name, "secret"), one.secret) for name, one in (topology.shares or {}).items())
    yield ("ups", "secret"), topology.ups.secret if topology.ups else None


def resolve_path(topology: Topology, file: str) -> Path:
    """Resolve a file name relative to the directory of the topology file."""
    return topology.source.parent / os.path.expanduser(file)  # noqa: PTH111  (pathlib raises for an unknown user)


def read_user_data(topology: Topology, entry: Entry) -> str | None:
    """Return the content of `cloud_init_file`, or None if this machine cannot read such a file."""
    if not (file := entry.section.cloud_init_file):
        return None
    try:
        return textfile.read(resolve_path(topology, file))
    except (OSError, textfile.TextFault):
        return None
