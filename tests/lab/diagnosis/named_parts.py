"""Ten cells of the table of faults, each with its alert and the part that all reports must name.

The cells in `tests/faults/` repair their fault at once. Here, each fault lasts until its context ends.
"""

import html
import time
from collections.abc import Callable
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from types import SimpleNamespace

from meshctl.topology import load
from tests.faults import daemons, disks, network, steps
from tests.faults.table import CELLS
from tests.lab.advice import doctor
from tests.lab.diagnosis.examinations import result
from tests.lab.diagnosis.messages import WITHIN, sent_alerts
from tests.lab.guests import wait_for
from tests.lab.steps import NODES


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


def _words_of_doctor(lab, fault):
    """Return the beginning of each sentence in which `doctor` names the part and its host."""
    report = doctor(lab, 15)
    sentences = [(one["host"], one["evidence"]) for one in report["issues"]]
    sentences += [(one["host"], one["what"]) for one in report["problems"]]
    return [text.partition(". ")[0][:40] for host, text in sentences if host == fault.host and fault.part in text]


def _check_names(lab, inbox, fault, began):
    def matching_alerts():
        firing = [alert for alert in sent_alerts(inbox, began) if alert["status"] == "firing"]
        named = [alert for alert in firing if alert["labels"]["alertname"] == fault.alert]
        return [
            alert for alert in named if fault.host in alert["annotations"]["summary"] + alert["annotations"]["risk"]
        ]

    def words_on_page():
        page = html.unescape(result(lab, "node3").page(load(lab.topology)))
        return [words for words in diagnosis if words in page]

    alert, *_ = wait_for(fault.alert, matching_alerts, 1.5 * WITHIN)
    texts = alert["annotations"]
    print(f"{fault.alert} after {alert['seconds']:.0f} s: {texts['summary']}. {texts['risk']}")
    assert fault.part in texts["summary"] + texts["risk"], texts
    assert alert["seconds"] <= WITHIN, alert
    diagnosis = _words_of_doctor(lab, fault)
    assert diagnosis, f"doctor does not name {fault.part} on {fault.host}"
    print(f"  doctor and the page: {wait_for(f'{diagnosis} on the page', words_on_page, 60)}")


def check_named_everywhere(lab, inbox, cells):
    """Inject the faults of these cells together. End each one once an alert, `doctor` and the page name its part."""
    assert set(cells) <= CELLS.keys()
    cluster, injected = SimpleNamespace(lab=lab, hosts=list(NODES)), []
    with ExitStack() as all_repairs:
        for cell in cells:
            fault, repair = NAMED_PARTS[cell], all_repairs.enter_context(ExitStack())
            repair.enter_context(fault.inject(cluster, fault.host))
            injected.append((fault, time.monotonic(), repair))
        for fault, began, repair in injected:
            _check_names(lab, inbox, fault, began)
            repair.close()
