"""Overwrite a file in place between two backups to a repository, and get both of its states back.

The second backup skips the segments of a disk that it takes for unchanged. These events fail if it skips too much.
"""

import hashlib
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from tests.life import maintenance

_GUEST, _FILE = "files", "/mnt/data/overwritten"


@dataclass(frozen=True)
class FirstState:
    """The checksum of the file before it is overwritten, and what is known of the backup that holds it."""

    checksum: str
    bytes_read: int
    saved_by: datetime

    @property
    def date_option(self):
        """The option that selects this backup."""
        return f"--at={self.saved_by:%Y-%m-%dT%H:%M:%S}"


def _run_in_guest(cluster, command):
    return cluster.workload.incus(f"exec -T {_GUEST} -- sh -c '{command}'")


def _checksum(cluster):
    return _run_in_guest(cluster, f"sha256sum {_FILE}").split()[0]


def _write_random_data(cluster, first_mebibyte, mebibytes):
    """Write into the file without truncating it, so that it keeps its blocks. Return its new checksum."""
    options = f"bs=1M seek={first_mebibyte} count={mebibytes} conv=notrunc status=none"
    _run_in_guest(cluster, f"dd if=/dev/urandom of={_FILE} {options} && sync -f {_FILE}")
    return _checksum(cluster)


def back_up_first_state(cluster, random):
    """Write the file, and back it up."""
    checksum = _write_random_data(cluster, first_mebibyte=0, mebibytes=12)
    report = maintenance.backup(cluster, random)
    # A backup is dated by the second in which it begins, and the next one may begin in this very second.
    return FirstState(checksum, report["read"], datetime.now(UTC) - timedelta(seconds=1))


def back_up_second_state(cluster, random, first):
    """Overwrite a part of the file, back it up again, and extract its first state."""
    assert _write_random_data(cluster, first_mebibyte=6, mebibytes=1) != first.checksum
    second = maintenance.backup(cluster, random)
    assert 0 < second["read"] < first.bytes_read, "the second backup must read the changes, and skip the rest"

    extracted = cluster.directory / "first-state"
    extracted.unlink(missing_ok=True)
    cluster.owner.operate("extract", second["file"], _GUEST, _FILE, first.date_option, f"--out={extracted}")
    assert hashlib.sha256(extracted.read_bytes()).hexdigest() == first.checksum, "the first backup has other data"


def back_up_both_states(cluster, random):
    """Back up before and after the file is overwritten, and extract its first state."""
    back_up_second_state(cluster, random, back_up_first_state(cluster, random))


def restore_second_state(cluster, random):
    """Delete the guest with its volume, and restore it from the second backup."""
    second_checksum = _checksum(cluster)
    maintenance.restore_instance(cluster, random, name=_GUEST)
    assert _checksum(cluster) == second_checksum, "the second backup lacks the data that was overwritten before it"
