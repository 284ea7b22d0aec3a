"""Ten cells of the table of faults, each with its alert and the part that all reports must name.

The cells in `tests/faults/` repair their fault at once. Here, each fault lasts until its context ends.
"""

from collections.abc import Callable
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial

from tests.faults import daemons, disks, network, steps


@dataclass(frozen=True)
class NamedPart:
    """`inject` takes a cluster and the host, and returns a context manager."""

    host: str
    part: str
    alert: str
    inject: Callable


def _commands(inject, undo):
    return lambda cluster, host: steps.on_host(cluster, host, inject, undo)


def _silent_port(kind, cluster, host):
    return network.silent_ports(cluster, [host], kind)


@contextmanager
def _hung_disk(cluster, host):
    with disks.delayed_syncs(cluster, host, steps.LONGEST):
        yield
    cluster.lab.ssh(host, "ceph osd rm-noup $(ceph osd ls)")


def _killed_without_file(name, cluster, host, path=""):
    """Take away a daemon's file, or its program if `path` is empty, and kill the daemon."""
    target = daemons.Target(daemons.ROWS[name], cluster, host)
    path = path.format_map(target.values) or cluster.lab.ssh(host, f"readlink -e /proc/{target.pid}/exe").strip()
    start = f"systemctl reset-failed {target.unit}; systemctl restart --no-block {target.unit}"
    inject, undo = f"mv {path} /var/tmp/missing && kill -9 {target.pid}", f"mv -T /var/tmp/missing {path}; {start}"
    return steps.on_host(cluster, host, inject, undo)


NAMED_PARTS = {
    "mesh-nic/killed": NamedPart(
        "node1", "node1:eth1", "cable-down", _commands("ip link set eth1 down", "ip link set eth1 up")
    ),
    "osd-disk/hung": NamedPart("node3", "/dev/sdb", "disk-bypassed", _hung_disk),
    "chrony/killed": NamedPart(
        "node2", "chrony", "daemon-failed", _commands("systemctl kill -s KILL chrony", "systemctl start chrony")
    ),
    "management-nic/hung": NamedPart("node3", "eth0", "known-issue", partial(_silent_port, "m")),
    "ovn-controller/no-program": NamedPart(
        "node2", "ovn-controller", "daemon-silent", partial(_killed_without_file, "ovn-controller")
    ),
    "ceph-mon/no-state": NamedPart(
        "node3",
        "monitor",
        "monitor-down",
        partial(_killed_without_file, "ceph-mon", path=daemons.ROWS["ceph-mon"].state),
    ),
    "observer/stopped": NamedPart(
        "node1",
        "observer",
        "observer-silent",
        _commands("systemctl stop meshctl-observer", "systemctl start meshctl-observer"),
    ),
    "ceph-osd/no-program": NamedPart("node2", "osd.", "osd-down", partial(_killed_without_file, "ceph-osd")),
    "uplink/hung": NamedPart("node1", "eth3", "uplink-silent", partial(_silent_port, "u")),
    "incus/no-program": NamedPart("node3", "incus", "daemon-silent", partial(_killed_without_file, "incus")),
}
