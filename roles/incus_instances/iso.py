"""Copy the ISO file of an entry into a volume."""

from meshctl.host.base import Host
from meshctl.services.uploads import file_blocks
from meshctl.topology import Topology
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


async def upload(host: Host, topology: Topology, entry: Entry, volume: Volume) -> None:
    file = resolve_path(topology, entry.section.iso or "")
    argv = ["sh", "-c", _IMPORT, "sh", volume.project, volume.pool, volume.name, str(file.stat().st_size)]
    await host.send(argv, file_blocks([file]), reason=f"{entry} has no volume with {file.name}")
