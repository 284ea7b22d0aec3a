"""Overwrite a file in place between two backups to a repository, and get both of its states back.

The second backup skips the segments of a disk that it takes for unchanged. These events fail if it skips too much.
"""

import hashlib
from datetime import UTC, datetime, timedelta

from tests.life import maintenance

_GUEST, _FILE = "files", "/mnt/data/overwritten"


def _run_in_guest(cluster, command):
    return cluster.workload.incus(f"exec -T {_GUEST} -- sh -c '{command}'")


def _checksum(cluster):
    return _run_in_guest(cluster, f"sha256sum {_FILE}").split()[0]


def _write_random_data(cluster, first_mebibyte, mebibytes):
    """Write into the file without truncating it, so that it keeps its blocks. Return its new checksum."""
    options = f"bs=1M seek={first_mebibyte} count={mebibytes} conv=notrunc status=none"
    _run_in_guest(cluster, f"dd if=/dev/urandom of={_FILE} {options} && sync -f {_FILE}")
    return _checksum(cluster)


def back_up_both_states(cluster, random):
    """Back up before and after the file is overwritten, and extract its first state."""
    first_checksum = _write_random_data(cluster, first_mebibyte=0, mebibytes=12)
    first = maintenance.backup(cluster, random)
    # A backup is dated by the second in which it begins, and the next one may begin in this very second.
    between = datetime.now(UTC) - timedelta(seconds=1)

    assert _write_random_data(cluster, first_mebibyte=6, mebibytes=1) != first_checksum
    second = maintenance.backup(cluster, random)
    assert 0 < second["read"] < first["read"], "the second backup must read the changes, and skip the rest"

    extracted = cluster.directory / "first-state"
    extracted.unlink(missing_ok=True)
    cluster.owner.operate(
        "extract", second["file"], _GUEST, _FILE, f"--at={between:%Y-%m-%dT%H:%M:%S}", f"--out={extracted}"
    )
    assert hashlib.sha256(extracted.read_bytes()).hexdigest() == first_checksum, "the first backup has other data"


def restore_second_state(cluster, random):
    """Delete the guest with its volume, and restore it from the second backup."""
    second_checksum = _checksum(cluster)
    maintenance.restore_instance(cluster, random, name=_GUEST)
    assert _checksum(cluster) == second_checksum, "the second backup lacks the data that was overwritten before it"
