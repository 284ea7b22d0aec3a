"""`doctor` recognises each known issue on a running cluster, and its fix works.

While daemons hang, the other commands end by their deadlines and name the silent hosts.
"""

import re
import time
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass

import pytest

from tests.lab.advice import doctor, follow, is_healthy, issue, wait_for_doctor
from tests.lab.failing import failing, stopped
from tests.lab.guests import delete_all, until, wait_for
from tests.lab.steps import NODES
from tests.life.checker import Checker
from tests.life.workload import running_workload

pytestmark = [pytest.mark.lab, pytest.mark.long]

LONGEST = 400
"""Seconds for any command: more than twice a gate's deadline, for a machine that does much else."""
MAIN_PROCESS = ("systemctl", "show", "--property=MainPID", "--value", "incus")
STALE = """
set -e
cd /root; rm -f stale.db
pki=/etc/ovn/pki
ovsdb-tool join-cluster stale.db OVN_Southbound ssl:10.50.1.3:7644 ssl:10.50.1.1:6644 ssl:10.50.1.2:6644
ovsdb-server --detach --no-chdir --pidfile=/run/stale.pid --unixctl=/run/stale.ctl --log-file=/dev/null \
    --private-key=$pki/key.pem --certificate=$pki/cert.pem --ca-cert=$pki/ca.pem stale.db
timeout 60 sh -c 'until ovs-appctl -t /run/stale.ctl cluster/status OVN_Southbound | grep -q "Status: cluster member"
    do sleep 0.2; done'
kill -KILL $(cat /run/stale.pid); rm -f stale.db /run/stale.pid /run/stale.ctl
"""
KICK = "ovn-appctl -t /var/run/ovn/ovnsb_db.ctl cluster/kick OVN_Southbound ssl:10.50.1.3:7644"
SBCTL = (
    "ovn-sbctl -p /etc/ovn/pki/key.pem -c /etc/ovn/pki/cert.pem -C /etc/ovn/pki/ca.pem "
    "--db=ssl:10.50.1.1:6642,ssl:10.50.1.2:6642,ssl:10.50.1.3:6642"
)
CHRONY = "/etc/chrony/conf.d/meshctl.conf"


@dataclass(frozen=True)
class Issue:
    """The commands `make` and `undo` run on `host`. `evidence` is a part of what `doctor` must say."""

    name: str
    evidence: str
    host: str
    make: str
    undo: str
    names_host: bool = True

    def find(self, report):
        return find_issue(report, self.name, self.host if self.names_host else "", self.evidence)


def find_issue(report, name, host, evidence):
    """Return the matching issue of a report, or None. An empty `host` matches any host."""
    found = (one for one in report["issues"] if one["issue"] == name and host in {"", one["host"]})
    return next((one for one in found if evidence in one["evidence"]), None)


def ospf(section, line):
    return f"vtysh -c 'configure terminal' -c '{section}' -c '{line}'"


def changed(command, wrong, right):
    """Return a command with the wrong value, and with the right one."""
    return command.format(wrong), command.format(right)


MTU = "ip link set eth1 mtu {} && vtysh -c 'clear ip ospf neighbor 10.50.1.2'"
ROUTER_ID = ospf("router ospf", "ospf router-id {}") + " && vtysh -c 'clear ip ospf process'"
MAX_METRIC = ospf("router ospf", "{}max-metric router-lsa administrative")
COST = changed(ospf("interface eth2", "{}"), "ip ospf cost 5000", "no ip ospf cost")
SKEW = (
    f"cp {CHRONY} /root/ && sed -i '/^peer/s/$/ offset 0.3/' {CHRONY} && systemctl restart chrony",
    f"cp /root/meshctl.conf {CHRONY} && systemctl restart chrony",
)
SYSTEM_ID = "ovs-vsctl set open . external_ids:system-id={}"
OLD_CHASSIS = (
    f"{SBCTL} chassis-add old-node2 geneve 10.50.1.92 -- set Chassis old-node2 hostname=node2",
    f"{SBCTL} chassis-del old-node2",
)
TUNNEL = changed("ovs-vsctl set open . external_ids:ovn-encap-ip={}", "192.168.11.1", "10.50.1.1")
NOOUT = changed("ceph osd {}-group noout node2", "set", "unset")
OSD = "$(ls /var/lib/ceph/osd | cut -d- -f2)"
RENAMED = (
    "hostname x; systemctl restart 'ceph-osd@*'; sleep 5; hostname node3",
    f"ceph osd crush move osd.{OSD} host=node3 root=default",
)
NEARFULL = changed("ceph osd set-nearfull-ratio {}", 0.0001, 0.85)
EVACUATED = changed("incus cluster {} node2 --force -q", "evacuate", "restore")
DEAD_RESOLVER = ("echo nameserver 172.31.0.99 >/etc/resolv.conf", "rm /etc/resolv.conf")
PENDING = changed("mkdir -p /var/lib/meshctl/rollback && {} /var/lib/meshctl/rollback/pending", "touch", "rm")

FIXED_BY_COMMAND = (
    Issue("stale-raft-member", "10.50.1.3:7644 is not a host", "node3", STALE, KICK, names_host=False),
    Issue("chassis-twice", "the chassis old-node2", "node1", *OLD_CHASSIS, names_host=False),
    Issue("flag-left-behind", "noout is set on node2", "node1", *NOOUT, names_host=False),
    Issue("paused-ceph", "pauserd and pausewr", "node1", "ceph osd pause", "ceph osd unpause", names_host=False),
    Issue("osd-of-no-host", "under the host x", "node3", *RENAMED),
)
FIXED_BY_BOOTSTRAP = (
    Issue("chassis-twice", "the system-id is old-node3", "node3", *changed(SYSTEM_ID, "old-node3", "node3")),
    Issue("wrong-encapsulation-address", "the tunnel address is 192.168.11.1", "node1", *TUNNEL),
    Issue("traffic-kept-away", "max-metric", "node2", *changed(MAX_METRIC, "", "no ")),
    Issue("traffic-kept-away", "a raised cost on eth2", "node1", *COST),
)
NOT_FOLLOWED = (
    Issue("clock-skew", "chronyd estimates that node2's clock is off by", "node2", *SKEW),
    Issue("full-osd", "OSD_NEARFULL", "node1", *NEARFULL, names_host=False),
    Issue("dns-stalls", "172.31.0.99", "node2", *DEAD_RESOLVER),
    Issue("unconfirmed-network-change", "rollback/pending", "node3", *PENDING),
)
"""The lab's hosts cannot set the clock, two fixes have no command, and test_deadman.py has a real pending change."""
DISRUPTIVE = (
    Issue("unequal-mtu", "ExStart and is stuck", "node1", *changed(MTU, 1400, 1500)),
    Issue("duplicate-router-id", "OSPF router id is 10.50.1.1", "node3", *changed(ROUTER_ID, "10.50.1.1", "10.50.1.3")),
    Issue("stopped-osd", "is not running", "node1", "systemctl stop 'ceph-osd@*'", f"systemctl start ceph-osd@{OSD}"),
    Issue("evacuated-member", "as Evacuated", "node2", *EVACUATED),
)

FILTER = "nft 'add table inet owner; add chain inet owner rules {{ type filter hook {} priority 0; {}; }}'"
PROFILES = "/var/lib/incus/security"
UNFILTER = "nft delete table inet owner"
# Each fault has the command that causes it, a part of the problem, and the repair if the advice has no command for it.
START_FAULTS = {
    "key": ("mv /etc/ceph/ceph.client.incus.keyring /root/", "cannot open its pool in Ceph", ""),
    "subordinate IDs": (": >/etc/subuid", "no subordinate IDs", ""),
    "full disk": (
        f"mount -t tmpfs -o size=4k full {PROFILES} && head -c 4096 /dev/zero >{PROFILES}/filler",
        "cannot write its files",
        f"umount --lazy {PROFILES}",
    ),
    "read-only disk": (
        f"mount --bind -o ro {PROFILES} {PROFILES}",
        "cannot write its files",
        f"umount --lazy {PROFILES}",
    ),
    "connection to OVN": (
        "systemctl restart incus && " + FILTER.format("output", "tcp dport 6641 reject with tcp reset"),
        "not connected to OVN",
        UNFILTER,
    ),
}
SHORTEN_CERTIFICATE = """set -e; cd /var/lib/incus
openssl x509 -in server.crt -key server.key -not_after $(date -u -d @$2 +%Y%m%d%H%M%SZ) -out short.crt
encoded=$(openssl x509 -in short.crt -outform DER | base64 -w0)
incus query -X POST -d '{"type": "server", "name": "'$1'", "certificate": "'$encoded'"}' /1.0/certificates
"""


def run_all(lab, commands):
    """Run pairs of a host and a command in one login for each host, even if some of them fail."""
    for host in sorted({node for node, _ in commands}):
        tries = [f"( {command}\n) || bad=1" for node, command in commands if node == host]
        lab.ssh(host, "\n".join(["bad=0", *tries, "exit $bad"]))


@contextmanager
def caused(lab, issues):
    """Cause the issues, and yield the report of `doctor` that has them all. Undo them if the test fails."""
    try:
        run_all(lab, [(one.host, one.make) for one in issues])
        yield wait_for_doctor(lab, lambda report: all(one.find(report) for one in issues))
    except Exception:
        for one in issues:
            lab.there(one.host, one.undo)
        raise


def follow_fix(lab, found):
    follow(lab, found["host"], found["fix"].partition(" If it stops again")[0])


def wait_for_issue(lab, name, host, evidence):
    return wait_for(name, lambda: find_issue(doctor(lab, 60), name, host, evidence), 120)


def wait_for_no_issue(lab):
    """Ceph's warnings about slow heartbeats outlast the faults, so the cluster need not be healthy yet."""
    wait_for_doctor(lab, lambda report: not report["issues"])


def test_a_healthy_cluster_has_no_issue_and_survives_any_host(cluster):
    report = wait_for_doctor(cluster)
    margin = report["margin"]
    assert margin["hosts"] == 1
    assert [node["may_fail"] for node in margin["nodes"].values()] == [True] * 3
    assert [cable["may_fail"] for cable in margin["cables"].values()] == [True] * 3


@pytest.fixture(scope="class")
def workload(cluster, tmp_path_factory):
    with running_workload(cluster, tmp_path_factory.mktemp("workload")) as workload:
        for host in ("node1", "node2"):
            workload.launch(f"on-{host}", f"--target {host}")
        yield workload
    delete_all(cluster)


def named_problem(lab, words):
    """Wait until `doctor` names the problem on node2, and no longer lets node1 fail.

    Just after a restart of its Incus, node2 can be offline, and no instance would then move to it.
    """

    def names_it(report):
        named = any(words in one["what"] for one in report["problems"])
        return named and "might move to node2" in str(report["margin"]["nodes"]["node1"])

    report = wait_for_doctor(lab, names_it)
    (problem,) = (one for one in report["problems"] if words in one["what"])
    assert (report["state"], problem["host"]) == ("degraded", "node2")
    return problem


class TestReadiness:
    """Everything that the start of an instance needs is broken in turn, while guests run."""

    @pytest.mark.parametrize(("cause", "words", "repair"), START_FAULTS.values(), ids=START_FAULTS)
    def test_a_host_that_cannot_start_an_instance_is_not_healthy(self, workload, cause, words, repair):
        lab = workload.lab
        workload.incus("create -q workload spare --target node2 </dev/null")
        lab.ssh("node2", cause)
        problem = named_problem(lab, words)
        assert lab.there("node2", "timeout 30 incus start spare").returncode, "the fault does not prevent a start"
        if repair:
            lab.ssh("node2", repair)
        else:
            follow(lab, "node2", problem["advice"], "--yes")
        wait_for_doctor(lab, is_healthy, 180)
        until(lab, "node2", "incus start spare; incus stop --force spare", 120)
        workload.incus("delete spare")

    def test_dead_tunnels_are_noticed(self, workload):
        lab = workload.lab
        # The lab's tunnel packets use this NIC.
        lab.ssh("node2", FILTER.format("prerouting", "iifname lab-underlay drop"))
        named_problem(lab, "cannot reach those on node1, node3")
        address = workload.guests["on-node2"].address
        assert lab.there("node1", f"incus exec on-node1 -- ping -c1 -W2 {address}").returncode
        assert lab.call("verify", lab.topology).returncode == 4
        lab.ssh("node2", UNFILTER)
        wait_for_doctor(lab, is_healthy, 180)

    def test_bootstrap_repairs_a_host_that_has_lost_the_database_of_open_vswitch(self, workload):
        lab = workload.lab
        lab.ssh("node2", "systemctl stop ovn-controller openvswitch-switch ovs-vswitchd ovsdb-server")
        lab.ssh("node2", "mv /var/lib/openvswitch/conf.db /root/ && systemctl start openvswitch-switch ovn-controller")
        issue(lab, "instance-disconnected")
        lab.bootstrap()
        found = issue(lab, "instance-disconnected")
        assert found["evidence"] == "eth0 of on-node2 has no bound port in br-int"
        follow(lab, found["host"], found["fix"])
        Checker(workload).check(may_restart=["on-node2"])

    @pytest.mark.parametrize(("hosts", "seconds"), [(["node3"], 86400), (NODES, 60)], ids=["one soon", "all expired"])
    def test_member_certificates_are_renewed(self, workload, hosts, seconds):
        lab, end = workload.lab, int(time.time()) + seconds
        for host in hosts:
            lab.ssh(host, f"sh -s {host} {end}", given=SHORTEN_CERTIFICATE)
        for host in hosts:
            lab.ssh(host, "mv /var/lib/incus/short.crt /var/lib/incus/server.crt")
        if hosts == NODES:
            time.sleep(max(0, end - time.time()))  # The certificates expire at this time.
            for host in hosts:  # Open connections outlast the expiry.
                lab.ssh(host, "systemctl kill --kill-whom=main -s KILL incus")
            assert lab.there("node1", "timeout 20 incus list").returncode, "Incus works with expired certificates"
        follow(lab, "", issue(lab, "certificate-expiring")["fix"], "--yes")
        Checker(workload).check()


HANGS = {
    "databases": (
        ("ceph-mon", ("node2", "node3"), "ceph_mon"),
        ("ovsdb-server", ("node2", "node3"), "ovn"),
        ("incusd", ("node1", "node2"), "incus"),
    ),
    "routing": (("zebra", ("node2", "node3"), "frr"),),
}
"""The daemons that hang together, each with its hosts and the gate that must name them."""


@pytest.mark.parametrize("hangs", HANGS.values(), ids=HANGS)
def test_looking_ends_and_names_who_is_silent(cluster, hangs):
    with ExitStack() as stack:
        for daemon, nodes, _ in hangs:
            stack.enter_context(stopped(cluster, nodes, daemon))
        verified = cluster.call("verify", cluster.topology, timeout=LONGEST)
        planned = cluster.call("plan", cluster.topology, timeout=LONGEST)
    assert verified.returncode == 4, verified.stdout + verified.stderr
    for _, nodes, gate in hangs:
        for node in nodes:
            assert re.search(rf"^.*{gate}.verify on .*{node}", verified.stdout, re.MULTILINE), verified.stdout
    assert planned.returncode in {0, 2, 4}, planned.stdout + planned.stderr
    assert "defect" not in verified.stderr + planned.stderr


def test_bootstrap_without_a_quorum_ends_and_names_the_silent(cluster):
    with stopped(cluster, ("node2", "node3"), "ceph-mon"):
        failed = failing(cluster)
    assert "waited 60 s for a quorum of monitors" in failed.said, failed.said
    assert re.search(r"node2: .*timed out.*ceph-mon@node2.* is active", failed.said), failed.said
    assert failed.done("frr", "ovn", "incus"), failed.states


def test_an_incus_that_ends_while_it_waits_for_its_cluster_is_started_again(cluster):
    with stopped(cluster, ("node2", "node3"), "incusd"):
        kill_incus(cluster, "node1")
        assert cluster.there("node1", "systemctl", "is-active", "incus").stdout == "activating\n"
        kill_incus(cluster, "node1")


def kill_incus(lab, node):
    """End Incus' main process, and wait for the next one. The package's unit starts it after ten minutes."""
    before = lab.ssh(node, *MAIN_PROCESS)
    lab.ssh(node, "systemctl", "kill", "--kill-whom=main", "--signal=KILL", "incus")
    wait_for("a new Incus", lambda: lab.ssh(node, *MAIN_PROCESS) not in {before, "0\n"}, 60)


def test_the_hangs_leave_nothing_behind(cluster):
    assert cluster.ok("verify", cluster.topology, "--wait", "120", timeout=LONGEST)
    assert cluster.bootstrap()["ok"]
    assert cluster.bootstrap()["changed"] == 0


def test_many_issues_at_once(cluster):
    """Each issue that leaves the layers below alone is recognised among all others."""
    undone = (*FIXED_BY_BOOTSTRAP, *NOT_FOLLOWED)
    with caused(cluster, (*FIXED_BY_COMMAND, *undone)) as report:
        wait_for_doctor(cluster, margin_is_gone)
        for one in FIXED_BY_COMMAND:
            follow_fix(cluster, one.find(report))
        run_all(cluster, [(one.host, one.undo) for one in undone])
        wait_for_no_issue(cluster)


def margin_is_gone(report):
    """With a fourth voter that is dead, nobody may fail any more."""
    reasons = [reason for node in report["margin"]["nodes"].values() for reason in node["reasons"]]
    wanted = {"about": "OVN's southbound database", "text": "2 of 4 voters would be left, 3 are needed"}
    return report["margin"]["hosts"] == 0 and wanted in reasons


def test_one_bootstrap_ends_the_issues_for_which_it_is_the_fix(cluster):
    """The fix of the first issue has a command for the host before that bootstrap."""
    with caused(cluster, FIXED_BY_BOOTSTRAP) as report:
        first, *others = (one.find(report) for one in FIXED_BY_BOOTSTRAP)
        for found in others:
            assert found["fix"].split("`")[1::2] == [f"meshctl bootstrap {cluster.topology}"]
        follow_fix(cluster, first)
        wait_for_no_issue(cluster)


@pytest.mark.parametrize("disruptive", DISRUPTIVE, ids=lambda one: one.name)
def test_the_printed_fix_ends_the_issue(cluster, disruptive):
    with caused(cluster, [disruptive]) as report:
        follow_fix(cluster, disruptive.find(report))
        wait_for_no_issue(cluster)


def test_certificate_about_to_expire(cluster):
    shorten = "openssl x509 -in cert.pem -CA ca.pem -CAkey authority.pem -set_serial 1 -days 5 -out short"
    cluster.ssh("node2", f"cd /etc/ovn/pki && {shorten} && mv short cert.pem")
    found = wait_for_issue(cluster, "certificate-expiring", "node2", "/etc/ovn/pki/cert.pem expires in 4 days")
    follow(cluster, "node2", found["fix"])
    wait_for_no_issue(cluster)


def test_half_joined_incus_member(cluster):
    """Removed while its Incus is down: one that answers leaves the cluster whole."""
    cluster.ssh("node3", "systemctl stop incus.service incus.socket")
    cluster.ssh("node1", "incus cluster remove node3 --force --yes")
    cluster.ssh("node3", "systemctl --no-block start incus.socket incus.service")
    found = wait_for_issue(cluster, "half-joined-incus-member", "node3", "node1 does not list the host")
    follow(cluster, "node3", found["fix"])
    wait_for_no_issue(cluster)
