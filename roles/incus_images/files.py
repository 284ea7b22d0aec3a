"""Import images from files on the operator's machine, for clusters that cannot reach an image server."""

import asyncio
import hashlib
import os
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from meshctl.errors import RefusedError
from meshctl.host.base import Host
from meshctl.services.incus.images import SYNCING
from meshctl.services.uploads import file_blocks
from meshctl.topology import Topology
from meshctl.topology.images import ImageSection

from .wanted import Seen, Wanted

# $1: project, $2: size of the first file, $3: number of files on standard input, $4: error text to ignore,
# $5: size of all files.
_IMPORT = """
set -eu
folder=$(mktemp -d -p /var/tmp)
trap 'rm -rf -- "$folder"' EXIT
trap 'exit 143' HUP INT TERM
project=$1 size=$2 files=$3 fine=$4
cat >"$folder/both"
[ "$(stat -c %s "$folder/both")" = "$5" ] || { echo "the upload is incomplete" >&2 && exit 1; }
if [ "$files" = 2 ]; then
    head -c "$size" "$folder/both" >"$folder/metadata"
    tail -c "+$((size + 1))" "$folder/both" >"$folder/rootfs"
    rm -- "$folder/both"
    set -- "$folder/metadata" "$folder/rootfs"
else
    set -- "$folder/both"
fi
said=$(incus image import --quiet --project "$project" "$@" </dev/null 2>&1) && exit
case $said in *"$fine"*) ;; *) echo "$said" >&2 && exit 1 ;; esac
"""


def paths(topology: Topology, section: ImageSection) -> list[Path]:
    """Return the paths of an image's files, or an empty list for an image from a server."""
    return [topology.source.parent / name for name in (section.file, section.rootfs) if name]


async def fingerprints(topology: Topology) -> Mapping[str, str]:
    """Return the Incus fingerprint of each file-based image by name, or "" if its file cannot be read."""
    files = {name: paths(topology, one) for name, one in topology.incus.images.items() if one.file}
    found = await asyncio.to_thread(lambda: [_fingerprint(one) for one in files.values()])
    return dict(zip(files, found, strict=True))


def _fingerprint(files: Sequence[Path]) -> str:
    try:
        return _cached_digest(files)
    except OSError:
        return ""


def _cached_digest(files: Sequence[Path]) -> str:
    """Return the checksum from the user's cache while the files are unchanged, because each `status` needs it."""
    versions = [(one.st_dev, one.st_ino, one.st_ctime_ns, one.st_size) for one in map(Path.stat, files)]
    directory = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "meshctl/checksums")
    entry = directory / hashlib.sha256(str(versions).encode()).hexdigest()
    with suppress(OSError):  # The entry is a link, which is written in one step.
        return str(entry.readlink())
    digest = _digest(files)
    with suppress(OSError):  # Without a cache, the next call only takes longer.
        directory.mkdir(parents=True, exist_ok=True)
        entry.symlink_to(digest)
    return digest


def _digest(files: Sequence[Path]) -> str:
    digest = hashlib.sha256()
    for path in files:
        with path.open("rb") as file:
            while block := file.read(1 << 20):
                digest.update(block)
    return digest.hexdigest()


def refuse_missing(
    host: str, topology: Topology, wanted: Sequence[Wanted], prints: Mapping[str, str], seen: Seen
) -> None:
    """Raise RefusedError if an image file cannot be read and Incus does not have the image yet."""
    missing = {
        one.section.file or ""
        for one in wanted
        if prints.get(one.name) == "" and (one.project, one.name) not in seen.named
    }
    if missing:
        raise RefusedError(
            host,
            f"image files not found next to {topology.source}: {', '.join(sorted(missing))}",
            advice="Copy the files to that directory. You can create them with `incus image export`.",
        )


async def upload(host: Host, topology: Topology, one: Wanted) -> None:
    """Stream an image to the host and import it, leaving no temporary files there."""
    files = paths(topology, one.section)
    sizes = [path.stat().st_size for path in files]
    argv = ["sh", "-c", _IMPORT, "sh", one.project, str(sizes[0]), str(len(files)), SYNCING, str(sum(sizes))]
    await host.send(argv, file_blocks(files), reason=f"there is no image {one.name}")
