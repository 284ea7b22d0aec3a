"""Build the commands that write to a disk while they hold its lock.

A command keeps running if meshctl is killed. Each disk therefore has a lock file, and the disk is checked again while
the lock is held. The device itself cannot be locked, because BlueStore takes that lock.
"""

import json
from collections.abc import Sequence

from meshctl.services.ceph import ASK

from . import purge

SECONDS = 300
"""The timeout for these commands. On a slow disk, `ceph-osd --mkfs` alone can take a minute."""

_LOCK_FILE = """
set -eu
disk=$1
shift
lock=/run/lock/meshctl-osd$(printf %s "$disk" | tr / -)
"""
_FLOCK = "flock -w $((240 * ${MESHCTL_SLOW:-1}))"

_WAIT = f"""{_LOCK_FILE}
[ ! -e "$lock" ] || {_FLOCK} "$lock" true
"""

_LOCKED = f"""{_LOCK_FILE}
exec 9>"$lock"
{_FLOCK} 9
"""

_RUN = f"""{_LOCKED}
exec "$@"
"""

# An OSD on LVM has no BlueStore label on the disk itself, but the signature of a physical volume.
_IF_EMPTY = f"""{_LOCKED}
signatures=$(wipefs --no-act "$disk")
[ -z "$signatures" ] || exit 0
"""

_PREPARE = f"""{_IF_EMPTY}
exec "$@"
"""

# Like _PREPARE, but reuses an OSD ID. The ID is destroyed first, because a killed run may have registered it again.
_SUCCEED = f"""{_IF_EMPTY}
{ASK} 30 "$1" >/dev/null
shift
exec "$@"
"""

# An interrupted `ceph-volume raw prepare` leaves a label at offset 0, followed by superblocks. Ceph 19 and later keep
# copies of the label at 1, 10, 100 and 1000 GiB. The first label is erased last, so that the next run repeats an
# interrupted cleanup.
_FORGET = f"""{_LOCKED}
label=$(ceph-bluestore-tool show-label --dev "$disk" 2>/dev/null) || label=
case $label in *'"ready": "ready"'*) exit 0 ;; esac
size=$(blockdev --getsize64 "$disk")
for gib in 1 10 100 1000; do
    [ "$size" -gt $((gib << 30)) ] || break
    dd if=/dev/zero of="$disk" bs=4096 seek=$((gib << 18)) count=1 conv=nocreat status=none
done
dd if=/dev/zero of="$disk" bs=1M count=10 conv=fsync,nocreat status=none
"""


def wait_for_lock(path: str) -> list[str]:
    """Return a command that changes nothing, and ends when no other command holds the disk's lock."""
    return ["sh", "-c", _WAIT, "wait-for-disk", path]


def locked(path: str, argv: Sequence[str]) -> list[str]:
    """Return a command that runs `argv` while it holds the disk's lock."""
    return ["sh", "-c", _RUN, "locked", path, *argv]


def prepare_if_empty(path: str, argv: Sequence[str], number: int | None) -> list[str]:
    """Return a command that runs `argv` unless the disk has a signature. `number` is an OSD ID to reuse."""
    if number is None:
        return ["sh", "-c", _PREPARE, "sh", path, *argv]
    return ["sh", "-c", _SUCCEED, "sh", path, json.dumps(purge.destroy(number)), *argv, "--osd-id", str(number)]


def erase_raw_label(path: str) -> list[str]:
    """Return a command that erases the label of a raw OSD, unless the label says that the OSD is complete."""
    return ["sh", "-c", _FORGET, "sh", path]
