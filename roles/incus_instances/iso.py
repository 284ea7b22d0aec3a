"""Copy the ISO file of an entry into a volume."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field

from meshctl.errors import RefusedError
from meshctl.host.base import Host
from meshctl.services.parsing import parse_output, parser
from meshctl.services.uploads import file_blocks
from meshctl.topology import Topology
from meshctl.topology.instance_resources import is_local_pool
from meshctl.topology.instances import Entry
from meshctl.topology.named_files import resolve_path

from .definition import Volume

_IMPORT = """
set -eu
file=$(mktemp -p /var/tmp)
trap 'rm -f -- "$file"' EXIT
trap 'exit 143' HUP INT TERM
cat >"$file"
[ "$(stat -c %s "$file")" = "$4" ] || { echo "the upload is incomplete" >&2 && exit 1; }
incus storage volume import --quiet --type=iso --project "$1" "$2" "$file" "$3" </dev/null
"""
_COPIES = ("/var/tmp", "/var/lib/incus")  # noqa: S108  (this path is only measured)
"""The directories that each hold a whole copy during an import: that of the upload, and that of Incus."""
_RESERVE = 10
"""The percentage of a file system that must stay free. A Ceph monitor stops at 5 % (mon_data_avail_crit)."""


@dataclass(frozen=True, slots=True)
class _FileSystem:
    """A file system with its size in bytes. Bind mounts of one file system compare equal."""

    size: int
    device: str
    free: int = field(compare=False)
    directory: str = field(compare=False)


@parser
def _parse_file_systems(output: str) -> list[_FileSystem]:
    rows = (line.split(maxsplit=3) for line in output.splitlines()[1:])
    return [_FileSystem(int(size), device, int(free), directory) for size, free, directory, device in rows]


async def _require_space(host: Host, name: str, size: int, directories: Sequence[str]) -> None:
    """Raise RefusedError unless each of the directories can take a copy of the file at the same time."""
    argv = ["df", "-B1", "--output=size,avail,file,source", *directories]
    listing = await host.query(argv, ok=(0, 1))  # A preview does not find the directory of a new pool.
    for one, copies in Counter(parse_output(host.name, argv, _parse_file_systems, listing.stdout)).items():
        needed = copies * size + one.size * _RESERVE // 100
        if one.free < needed:
            raise RefusedError(
                host.name,
                f"the import of {name} needs {needed / 1e9:.1f} GB on the file system of {one.directory}, "
                f"including a reserve of {_RESERVE} %, but only {one.free / 1e9:.1f} GB are free",
                advice=f"Free some space on this host. `df -h {one.directory}` shows how much there is.",
            )


async def upload(host: Host, topology: Topology, entry: Entry, volume: Volume) -> None:
    """Import the entry's ISO file as a volume. Raises RefusedError if its copies would fill a disk of the host."""
    file = resolve_path(topology, entry.section.iso or "")
    size, directories = file.stat().st_size, list(_COPIES)
    if is_local_pool(topology, volume.pool):
        directories.append(f"/var/lib/incus/storage-pools/{volume.pool}")
    await _require_space(host, file.name, size, directories)
    argv = ["sh", "-c", _IMPORT, "sh", volume.project, volume.pool, volume.name, str(size)]
    await host.send(argv, file_blocks([file]), reason=f"{entry} has no volume with {file.name}")
