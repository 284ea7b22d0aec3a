"""The files on the operator's machine that a topology names."""

import os.path
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from meshctl.topology.model import Topology
from meshctl.topology.timers import BackupTimer


@dataclass(frozen=True, slots=True)
class NamedFile:
    """A file, and the place in the topology that names it."""

    where: tuple[str, ...]
    path: Path
    secret: bool

    @property
    def key(self) -> str:
        """The place, as people write it."""
        return ".".join(self.where)


def named_files(topology: Topology) -> Iterator[NamedFile]:
    """Yield the images and the secrets. Relative paths begin at the topology's directory."""
    for name, image in topology.incus.images.items():
        for key, file in (("file", image.file), ("rootfs", image.rootfs)):
            if file:
                yield NamedFile(("incus", "images", name, key), beside(topology, file), secret=False)
    for where, file in _secrets(topology):
        if file:
            yield NamedFile(where, beside(topology, file), secret=True)


def _secrets(topology: Topology) -> Iterator[tuple[tuple[str, ...], str | None]]:
    if monitoring := topology.monitoring:
        yield from ((("monitoring", name, "secret"), one.secret) for name, one in monitoring.channels.items())
        for name, endpoint in (("ntfy", monitoring.ntfy), ("webhook", monitoring.webhook)):
            yield ("monitoring", name, "url_file"), endpoint.url_file if endpoint else None
        yield ("monitoring", "zabbix", "secret"), monitoring.zabbix.secret if monitoring.zabbix else None
    backup = topology.timers.get("backup")
    yield ("backup", "rclone_config"), backup.rclone_config if isinstance(backup, BackupTimer) else None
    yield ("ups", "secret"), topology.ups.secret if topology.ups else None


def beside(topology: Topology, file: str) -> Path:
    """Return the path of a file that the topology names."""
    return topology.source.parent / os.path.expanduser(file)  # noqa: PTH111  (pathlib raises for an unknown user)
