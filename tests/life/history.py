"""The history of acknowledged records, which is kept outside the cluster, and the rules for a disk's records."""

import itertools
import re
import socket
import threading
import time
from contextlib import contextmanager
from dataclasses import dataclass, field

PORT = 5140
_REPORT = re.compile(r"record: ([0-9a-f:]{17}) (\S+) ([0-9a-f]{8}) (\S+) (\d+) (\d+)(?: [\d.]+)?$")
_RECORD = re.compile(r"^(\d+) ([0-9a-f]{8})$", re.MULTILINE)


@dataclass(frozen=True)
class Writer:
    """The records that one boot of a guest has synced to one disk.

    Each report covers all earlier records of its writer, so the next report makes up for a lost one.
    """

    mac: str
    disk: str
    boot: str
    first: int
    last: int


@dataclass
class History:
    writers: dict = field(default_factory=dict)
    addresses: dict = field(default_factory=dict)
    """The IP address that each MAC address has reported last."""
    times: dict = field(default_factory=dict)
    """The times at which the reports for each MAC address and disk have arrived, in seconds since 1970."""
    retired: set = field(default_factory=set)
    """The boots whose later records the owner has given up by restoring a backup."""

    def add(self, line):
        """Take a report of the workload. Other messages of the guest's syslog are ignored."""
        if not (report := _REPORT.search(line)):
            return
        mac, address, boot, disk, first, last = report.groups()
        known = self.writers.get((mac, disk, boot))
        if boot not in self.retired and (not known or known.last < int(last)):
            self.writers[mac, disk, boot] = Writer(mac, disk, boot, int(first), int(last))
            self.times.setdefault((mac, disk), []).append(time.time())
        if address != "none":
            self.addresses[mac] = address

    def writers_of(self, mac, disk):
        return [writer for writer in self.snapshot().values() if (writer.mac, writer.disk) == (mac, disk)]

    def snapshot(self):
        """Return what has been acknowledged so far, which a backup that starts now must contain."""
        return dict(self.writers)

    def roll_back(self, mac, snapshot):
        """Expect only the records in the snapshot from a guest that is restored from a backup."""
        for key, writer in self.snapshot().items():
            if writer.mac == mac:
                self.retired.add(writer.boot)
                del self.writers[key]
        self.writers.update({key: writer for key, writer in snapshot.items() if writer.mac == mac})

    def acknowledged(self):
        """Return the number of acknowledged records on all disks."""
        return sum(writer.last - writer.first + 1 for writer in self.snapshot().values())

    def longest_pause(self, mac, disk, since):
        """Return the longest time without a report after `since`, in seconds."""
        times = [since, *(at for at in self.times[mac, disk] if at > since), time.time()]
        return max(later - earlier for earlier, later in itertools.pairwise(times))


def open_socket():
    listener = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    listener.bind(("", PORT))
    listener.settimeout(0.5)
    return listener


@contextmanager
def recording(history, listener, path):
    """Add the reports that arrive on the socket to the history, and append them to a file with their time."""
    ended = threading.Event()

    def receive():
        while not ended.is_set():
            try:
                line = listener.recv(1024).decode(errors="replace").strip()
            except TimeoutError:
                continue
            history.add(line)
            file.write(f"{time.time():.2f} {line}\n")

    with listener, path.open("a", buffering=1) as file:
        thread = threading.Thread(target=receive, daemon=True)
        thread.start()
        try:
            yield
        finally:
            ended.set()
            thread.join()


def violations(writers, content):
    """Compare the content of a disk with what its writers had acknowledged before it was read."""
    records = [(int(number), boot) for number, boot in _RECORD.findall(content)]
    return [*_lost_records(writers, set(records)), *_overlapping_writers(writers), *_mixed_records(records)]


def _lost_records(writers, records):
    for writer in writers:
        if lost := [number for number in range(writer.first, writer.last + 1) if (number, writer.boot) not in records]:
            yield f"{len(lost)} acknowledged records of boot {writer.boot} are lost, from {lost[0]} to {lost[-1]}"


def _overlapping_writers(writers):
    for one, other in itertools.combinations(writers, 2):
        if (number := max(one.first, other.first)) <= min(one.last, other.last):
            yield f"two writers: the boots {one.boot} and {other.boot} have both acknowledged record {number}"


def _mixed_records(records):
    boots = [boot for boot, _ in itertools.groupby(boot for _, boot in records)]
    if len(boots) != len(set(boots)):
        yield f"two writers: records of different boots alternate on the disk: {' '.join(boots)}"
    for (earlier, _), (later, boot) in itertools.pairwise(records):
        if later != earlier + 1:
            yield f"record {later} of boot {boot} follows record {earlier} on the disk"
            return
