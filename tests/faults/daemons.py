"""The rows of the daemons. Each function is a column."""

import re
import time
from dataclasses import dataclass

from meshctl.roles.monitoring.files import FOLDER
from tests.faults import steps
from tests.lab.guests import wait_for
from tests.lab.newer import Newer
from tests.life import failures


@dataclass(frozen=True)
class Row:
    """`{host}` and `{osd}` stand for the host and its first OSD. `called` matches the daemon's name in reports."""

    unit: str
    called: str = ""
    configuration: str = ""
    state: str = ""
    pid_file: str = ""
    optional: bool = False
    """Whether the daemon exists only after `steps.add_services`."""

    @property
    def is_ours(self):
        return self.unit.startswith("meshctl-") and self.unit.removeprefix("meshctl-") not in _MONITORING


_OURS = ("healing", "instances", "strays", "gateway-watch", "frr-routes")
_MONITORING = {"node": "", "prometheus": "config.yaml", "alertmanager": "config.yaml"}
ROWS = {
    "incus": Row("incus", "[Ii]ncus", state="/var/lib/incus/database/global"),
    "ceph-osd": Row("ceph-osd@{osd}", r"osd[.@]\d", state="/var/lib/ceph/osd/ceph-{osd}/keyring"),
    "ceph-mon": Row("ceph-mon@{host}", "ceph-mon|monitor", "/etc/ceph/ceph.conf", "/var/lib/ceph/mon/ceph-{host}"),
    "ceph-mgr": Row("ceph-mgr@{host}", "ceph-mgr", state="/var/lib/ceph/mgr/ceph-{host}"),
    "ovsdb-server": Row("ovsdb-server"),
    "ovs-vswitchd": Row("ovs-vswitchd"),
    "ovn-controller": Row("ovn-controller"),
    "ovn-northd": Row("ovn-northd"),
    "ovn-nb": Row("ovn-ovsdb-server-nb", "-nb|[Nn]orthbound", state="/var/lib/ovn/ovnnb_db.db"),
    "ovn-sb": Row("ovn-ovsdb-server-sb", "-sb|[Ss]outhbound", state="/var/lib/ovn/ovnsb_db.db"),
    **{name: Row("frr", name, pid_file=f"/run/frr/{name}.pid") for name in ("zebra", "bfdd")},
    "ospfd": Row("frr", "ospfd", "/etc/frr/frr.conf", pid_file="/run/frr/ospfd.pid"),
    "chrony": Row("chrony", configuration="/etc/chrony/conf.d/meshctl.conf"),
    **{name: Row(f"meshctl-{name}") for name in _OURS},
    **{
        name: Row(f"meshctl-{name}", configuration=f"/usr/local/lib/meshctl/{name}.json")
        for name in ("ceph-failover", "observer")
    },
    "ceph-mds": Row("ceph-mds@{host}", "ceph-mds", state="/var/lib/ceph/mds/ceph-{host}", optional=True),
    "s3": Row("ceph-radosgw@rgw.{host}", "radosgw", state="/var/lib/ceph/radosgw/ceph-rgw.{host}", optional=True),
    **{
        name: Row(f"meshctl-{name}", configuration=file and f"{FOLDER}/{name}/{file}", optional=True)
        for name, file in {"exporter": "settings.json", **_MONITORING}.items()
    },
}
LAYERS = {
    "ceph": ("ceph-osd", "ceph-mon", "ceph-mgr"),
    "ovn": tuple(name for name in ROWS if name.startswith("ov")),
    "frr": ("zebra", "ospfd", "bfdd"),
    "host": ("incus", "chrony", *_OURS, "ceph-failover", "observer"),
    "services": tuple(name for name, row in ROWS.items() if row.optional),
}


class Target:
    """The daemon of a row on one host."""

    def __init__(self, row, cluster, host):
        if row.optional:
            steps.add_services(cluster)
        self._cluster, self._host, self.called = cluster, host, row.called or row.unit
        self.values = {"host": host, "osd": min(steps.observed(cluster, host)["figures"]["osd_seconds"])}
        self.unit = row.unit.format_map(self.values)
        self._pid = f"cat {row.pid_file}" if row.pid_file else f"systemctl show -P MainPID {self.unit}"
        forget_earlier_cells = f"systemctl reset-failed {self.unit}; rm -f /run/meshctl-observer/restarts"
        self.pid = int(cluster.lab.ssh(host, f"{forget_earlier_cells}; {self._pid}"))
        assert self.pid, f"{self.unit} does not run"

    def is_replaced(self, seconds):
        """Return whether a new process starts within that time, and stays for three seconds."""
        is_new = f'p=$({self._pid}); [ "$p" -gt 0 -a "$p" != {self.pid} ] && sleep 3 && kill -0 $p'
        wait = f"timeout {seconds + 3} sh -c 'until {is_new}; do sleep 1; done'"
        return not self._cluster.lab.there(self._host, wait).returncode

    def climb_ladder(self):
        """Follow the steps of `doctor`'s advice until the daemon runs, short of replacing the host."""
        advice = steps.check_named(self._cluster, self._host, self.called)
        for step in (ladder := list(filter(steps.commands, re.split(r"\(\d\) (?=[A-Z])", advice)))):
            assert "meshctl replace" not in step, "only the replacement of the host is left"
            self._cluster.owner.follow(step + ladder[0] * ("(1) again" in step), self._host)
            if self.is_replaced(6):
                return
        raise AssertionError(f"the advice does not help: {advice}")


def killed(row, cluster, host):
    target, since = Target(row, cluster, host), time.time()
    with steps.on_host(cluster, host, f"kill -9 {target.pid}", f"systemctl start --no-block {target.unit}"):
        if not target.is_replaced(20):
            steps.wait_until_observed(cluster, host, "daemon-failed")
            target.climb_ladder()
    steps.check_explained(cluster, since, target.called)


def hung(row, cluster, host):
    target, since = Target(row, cluster, host), time.time()
    send = f"systemctl kill {target.unit} -s {{}}" if row.is_ours else f"kill -{{}} {target.pid}"  # Ours have children.
    with steps.on_host(cluster, host, send.format("STOP"), send.format("CONT")):
        if not (row.is_ours or row.pid_file):  # Those are restarted as soon as they are found.
            steps.wait_until_observed(cluster, host, "daemon-hung")
            steps.check_named(cluster, host, target.called)
        assert target.is_replaced(90), "the daemon is not restarted"
    steps.check_explained(cluster, since, target.called)


def without_sshd(signal, cluster, host):
    """Kill or freeze the listening sshd."""
    pid, since = Target(Row("ssh"), cluster, host).pid, time.time()
    with steps.on_host(cluster, host, f"kill -{signal} {pid}", f"kill -CONT {pid}; systemctl start ssh"):
        if signal == "STOP":
            report = steps.diagnosis(cluster, 5)
            cluster.say(f"  {report['state']}: {report['unreachable']}")
            assert host in str(report["unreachable"])
        wait_for("a new sshd", lambda: not cluster.lab.there(host, f"! kill -0 {pid}", timeout=120).returncode, 120)
    steps.check_explained(cluster, since, "ssh")


def slow(names, cluster, host):
    """Let the daemons of a layer run for a tenth of the time. They still answer, so they must be left alone."""
    pid = " ".join(str(Target(ROWS[name], cluster, host).pid) for name in names)
    stutter = f"for _ in $(seq 25); do kill -STOP {pid}; sleep 0.9; kill -CONT {pid}; sleep 0.1; done"
    with steps.without_bypass(cluster), steps.on_host(cluster, host, stutter, f"kill -CONT {pid}"):
        steps.wait_for_writes(cluster)


def _offer_program(cluster, host, pid):
    """Give the host a mirror with the package of a process, as real hosts have. Return the path of its program."""
    path = cluster.lab.ssh(host, f"readlink -e /proc/{pid}/exe || command -v $(cat /proc/{pid}/comm)").strip()
    if "prometheus" in path:  # The image has a mirror with these.
        return path
    source = cluster.lab.ssh(host, f"dpkg-query -Wf '${{source:Package}}' $(dpkg -S {path} | cut -d: -f1)")
    mirror = cluster.directory / f"mirror-{source}"
    (Newer(mirror, {}) if mirror.exists() else Newer.made(mirror, "", (source,))).offer(cluster.lab, host)
    cluster.lab.ssh(host, "apt-get -qq update")
    return path


def missing(row, path, cluster, host):
    """Take away a file, or the program if `path` is empty, and kill the daemon."""
    target, own = Target(row, cluster, host), cluster.guests_on(host)
    path = path.format_map(target.values) or _offer_program(cluster, host, target.pid)
    undo = f"[ -e {path} ] || mv /var/tmp/missing {path}; rm -rf /var/tmp/missing"
    with steps.on_host(cluster, host, f"mv {path} /var/tmp/missing && kill -9 {target.pid}", undo):
        if not target.is_replaced(20):
            if row.unit != "meshctl-observer":
                steps.wait_until_observed(cluster, host, "daemon-failed", 60)
            target.climb_ladder()
        elif cluster.lab.there(host, f"test -e {path}").returncode:  # The daemon starts without the file.
            steps.wait_until_observed(cluster, host, "file-missing", 30)
            cluster.owner.follow(steps.check_named(cluster, host, path), host)
        elif row.unit.startswith(("incus", "ovn-ovsdb")):  # The daemon starts with an empty database.
            wait_for("a finding", lambda: steps.diagnosis(cluster, 15)["issues"], 60)
            cluster.owner.follow(steps.check_named(cluster, host, target.called), host)
            cluster.owner.operate("verify")
        if row.pid_file:  # Without its routes, the host counts as lost, and healing moves its guests.
            cluster.may_restart = own
            failures.wait_for_return(cluster, failures.WITHOUT_CHECK)
        cluster.lab.ssh(host, f"test -e {path}")
