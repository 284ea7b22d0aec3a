"""The graphs of the status page, and the incidents that are marked in them. The browser sends the queries."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Literal

from meshctl.condition.timeline.model import Timeline
from meshctl.services import promql

RATE, STEP = "$rate", "$step"
"""The placeholders for two periods that cover the distance between two points. A rate needs one more sample."""

MOST_MARKS = 100
"""The number of faults that are marked, and the number of actions."""

_NEW_HOST = "A host needs three minutes for its first figures."
_WHY_EMPTY = {
    "Hosts": _NEW_HOST,
    "Instances": "An instance reports only while it runs, and a virtual machine needs the agent of Incus.",
    "Storage": "These figures need a working Ceph.",
    "Cables": f"Only cables between hosts are measured. {_NEW_HOST}",
    "Sensors": "The hosts have no such sensors, or Linux has no driver for them.",
}


@dataclass(frozen=True, slots=True)
class Graph:
    """One graph, with a line for each series of its query."""

    group: Literal["Hosts", "Instances", "Storage", "Cables", "Sensors"]
    title: str
    unit: Literal["share", "bytes", "bytes/s", "bit/s", "seconds", "°C", "rpm"]
    query: str
    labels: str = "host"
    """The labels that name a line, separated by spaces."""
    is_in_overview: bool = False

    @property
    def why_empty(self) -> str:
        """The sentences that stand in place of the graph if its query has no series."""
        return f"Nothing was reported in this period. {_WHY_EMPTY[self.group]}"


@dataclass(frozen=True, slots=True)
class Mark:
    """The start of an incident."""

    at: datetime
    text: str
    is_fault: bool


def _instance_rate(first: str, second: str, selector: str = "") -> str:
    rates = (promql.per_instance(f"rate({metric}{selector}[{RATE}])") for metric in (first, second))
    return " + ".join(rates)


def _mean(metric: str) -> str:
    return f"avg_over_time({metric}[{STEP}])"


def _peak(metric: str) -> str:
    return f"max_over_time({metric}[{STEP}])"


_INSTANCE = "project name"
_THREADS = "count by (host) (" + _peak('node_cpu_seconds_total{mode="idle"}') + ")"
_CEPH_SHARE = f"max({_mean('meshctl_ceph_used_bytes')} / ({_mean('meshctl_ceph_size_bytes')} > 0))"
_HOST_MEMORY = f"1 - {_mean('node_memory_MemAvailable_bytes')} / {_mean('node_memory_MemTotal_bytes')}"
_INSTANCE_DISKS = _instance_rate("incus_disk_read_bytes_total", "incus_disk_written_bytes_total")
_INSTANCE_NETWORK = _instance_rate(
    "incus_network_receive_bytes_total", "incus_network_transmit_bytes_total", '{device!="lo"}'
)
_CEPH_TRAFFIC = " or ".join(
    f'label_replace(max({_mean(f"meshctl_ceph_{word}_bytes_per_second")}), "direction", "{word}", "", "")'
    for word in ("read", "written")
)
_SENT = f"rate(node_network_transmit_bytes_total[{RATE}]) and on (host, device) {_peak('meshctl_link_up')}"
_FANS = f"{_mean('node_hwmon_fan_rpm')} and max_over_time(node_hwmon_fan_rpm[15d] @ end()) > 0"

GRAPHS = (
    Graph("Hosts", "CPU", "share", f"{promql.host_cpu(RATE)} / {_THREADS}", is_in_overview=True),
    Graph("Hosts", "Memory", "share", _HOST_MEMORY),
    Graph("Instances", "CPU, where 100 % is one thread", "share", promql.instance_cpu(RATE), _INSTANCE),
    Graph("Instances", "Memory", "bytes", f"avg_over_time(({promql.INSTANCE_MEMORY})[{STEP}:1m])", _INSTANCE),
    Graph("Instances", "Disks, read and written", "bytes/s", _INSTANCE_DISKS, _INSTANCE),
    Graph("Instances", "Network, received and sent", "bit/s", f"8 * ({_INSTANCE_NETWORK})", _INSTANCE),
    Graph("Storage", "Latency of writes", "seconds", _peak("meshctl_write_seconds"), is_in_overview=True),
    Graph("Storage", "Latency of the disks", "seconds", f"max by (osd) ({_peak('meshctl_osd_commit_seconds')})", "osd"),
    Graph("Storage", "Used share of Ceph", "share", _CEPH_SHARE, ""),
    Graph("Storage", "Throughput of Ceph", "bytes/s", _CEPH_TRAFFIC, "direction"),
    Graph("Cables", "Sent by each port", "bit/s", f"8 * ({_SENT})", "host device"),
    Graph(
        "Cables",
        "Share of the time that a cable works",
        "share",
        f"min by (cable) ({_mean('meshctl_link_up')})",
        "cable",
    ),
    Graph(
        "Sensors", "Highest temperature", "°C", f"max by (host, chip) ({_peak('node_hwmon_temp_celsius')})", "host chip"
    ),
    Graph("Sensors", "Fans", "rpm", _FANS, "host sensor"),
)


def updated_marks(known: Sequence[Mark], timeline: Timeline, since: datetime) -> tuple[Mark, ...]:
    """Return the marks from `since` on. The timeline replaces the known ones of its period, if it has any logs."""
    if not timeline.hosts_read:
        return tuple(mark for mark in known if since <= mark.at)
    older = [mark for mark in known if since <= mark.at < timeline.since]
    incidents = (one for one in timeline.incidents if one.cause.at >= timeline.since)
    newer = [Mark(one.cause.at, one.cause.text.replace("`", ""), one.category == "fault") for one in incidents]
    faults = [mark for mark in (*older, *newer) if mark.is_fault]
    actions = [mark for mark in (*older, *newer) if not mark.is_fault]
    return tuple(sorted([*faults[-MOST_MARKS:], *actions[-MOST_MARKS:]], key=lambda mark: mark.at))
