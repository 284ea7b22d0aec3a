"""Each known issue is made on purpose on a running cluster, recognised, and fixed by what doctor says."""

from dataclasses import dataclass
from typing import Any

import pytest

from tests.lab.advice import follow
from tests.lab.conftest import Lab
from tests.lab.diagnosis.doctor_reports import healthy, until

pytestmark = [pytest.mark.lab, pytest.mark.long]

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
    """How to make an issue and how to fix it: shell commands on a host each."""

    name: str
    host: str
    """The host that doctor names; empty for whichever."""
    make: tuple[tuple[str, str], ...]
    fix: tuple[tuple[str, str], ...]
    evidence: str
    """A part of it."""


def ospf(*lines: str) -> str:
    return "vtysh -c 'configure terminal' " + " ".join(f"-c '{line}'" for line in lines)


ISSUES = (
    Issue(
        "unequal-mtu",
        "node1",
        (("node1", "ip link set eth1 mtu 1400 && vtysh -c 'clear ip ospf neighbor 10.50.1.2'"),),
        (("node1", "ip link set eth1 mtu 1500 && vtysh -c 'clear ip ospf neighbor 10.50.1.2'"),),
        "ExStart and is stuck",
    ),
    Issue(
        "duplicate-router-id",
        "node3",
        (("node3", ospf("router ospf", "ospf router-id 10.50.1.1") + " && vtysh -c 'clear ip ospf process'"),),
        (("node3", ospf("router ospf", "ospf router-id 10.50.1.3") + " && vtysh -c 'clear ip ospf process'"),),
        "the OSPF router id is 10.50.1.1",
    ),
    Issue(
        "traffic-kept-away",
        "node2",
        (("node2", ospf("router ospf", "max-metric router-lsa administrative")),),
        (("node2", ospf("router ospf", "no max-metric router-lsa administrative")),),
        "max-metric",
    ),
    Issue(
        "traffic-kept-away",
        "node1",
        (("node1", ospf("interface eth2", "ip ospf cost 5000")),),
        (("node1", ospf("interface eth2", "no ip ospf cost")),),
        "a raised cost on eth2",
    ),
    Issue(
        "clock-skew",
        "node2",
        (("node2", f"cp {CHRONY} /root/ && sed -i '/^peer/s/$/ offset 0.3/' {CHRONY} && systemctl restart chrony"),),
        (("node2", f"cp /root/{CHRONY.rpartition('/')[2]} {CHRONY} && systemctl restart chrony"),),
        "chronyd estimates that node2's clock is off by",
    ),
    Issue("stale-raft-member", "", (("node3", STALE),), (("node1", KICK),), "10.50.1.3:7644 is not a host"),
    Issue(
        "chassis-twice",
        "node3",
        (("node3", "ovs-vsctl set open . external_ids:system-id=old-node3"),),
        (("node3", "ovs-vsctl set open . external_ids:system-id=node3"),),
        "the system-id is old-node3",
    ),
    Issue(
        "chassis-twice",
        "",
        (("node1", f"{SBCTL} chassis-add old-node2 geneve 10.50.1.92 -- set Chassis old-node2 hostname=node2"),),
        (("node1", f"{SBCTL} chassis-del old-node2"),),
        "the chassis old-node2",
    ),
    Issue(
        "wrong-encapsulation-address",
        "node1",
        (("node1", "ovs-vsctl set open . external_ids:ovn-encap-ip=192.168.11.1"),),
        (("node1", "ovs-vsctl set open . external_ids:ovn-encap-ip=10.50.1.1"),),
        "the tunnel address is 192.168.11.1",
    ),
    Issue(
        "flag-left-behind",
        "",
        (("node1", "ceph osd set-group noout node2"),),
        (("node1", "ceph osd unset-group noout node2"),),
        "noout is set on node2",
    ),
    Issue("paused-ceph", "", (("node1", "ceph osd pause"),), (("node1", "ceph osd unpause"),), "pauserd and pausewr"),
    Issue(
        "osd-of-no-host",
        "node3",
        (("node3", "hostname x; systemctl restart 'ceph-osd@*'; sleep 5; hostname node3"),),
        (("node3", "ceph osd crush move osd.$(ls /var/lib/ceph/osd | cut -d- -f2) host=node3 root=default"),),
        "under the host x",
    ),
    Issue(
        "stopped-osd",
        "node1",
        (("node1", "systemctl stop 'ceph-osd@*'"),),
        (("node1", "systemctl start ceph-osd@$(ls /var/lib/ceph/osd | cut -d- -f2)"),),
        "is not running",
    ),
    Issue(
        "full-osd",
        "",
        (("node1", "ceph osd set-nearfull-ratio 0.0001"),),
        (("node1", "ceph osd set-nearfull-ratio 0.85"),),
        "OSD_NEARFULL",
    ),
    Issue(
        "evacuated-member",
        "node2",
        (("node2", "incus cluster evacuate node2 --force -q"),),
        (("node2", "incus cluster restore node2 --force -q"),),
        "as Evacuated",
    ),
    Issue(
        "dns-stalls",
        "node2",
        (("node2", "echo nameserver 172.31.0.99 >/etc/resolv.conf"),),
        (("node2", "rm /etc/resolv.conf"),),
        "172.31.0.99",
    ),
    Issue(
        "unconfirmed-network-change",
        "node3",
        (("node3", "mkdir -p /var/lib/meshctl/rollback && touch /var/lib/meshctl/rollback/pending"),),
        (("node3", "rm /var/lib/meshctl/rollback/pending"),),
        "rollback/pending",
    ),
)

DISRUPTIVE = {"unequal-mtu", "duplicate-router-id", "evacuated-member", "stopped-osd"}
NOT_FOLLOWED = {"clock-skew", "full-osd", "dns-stalls", "unconfirmed-network-change"}
"""The lab's hosts cannot set the clock, two fixes have no command, and test_deadman.py has a real pending change."""


def on(lab: Lab, *commands: tuple[str, str]) -> None:
    """All commands, each host's in one go, the later ones also when an earlier one fails."""
    for host in sorted({node for node, _ in commands}):
        tries = [f"( {command}\n) || bad=1" for node, command in commands if node == host]
        lab.ssh(host, "\n".join(["bad=0", *tries, "exit $bad"]))


def finds(report: dict[str, Any], name: str, host: str, evidence: str) -> bool:
    found = (one for one in report["issues"] if one["issue"] == name and host in {"", one["host"]})
    return any(evidence in one["evidence"] for one in found)


def recognised(report: dict[str, Any], issue: Issue) -> bool:
    return finds(report, issue.name, issue.host, issue.evidence)


def test_a_healthy_cluster_has_no_issue_and_survives_any_host(cluster: Lab) -> None:
    report = until(cluster, healthy)
    margin = report["margin"]
    assert margin["hosts"] == 1
    assert [node["may_fail"] for node in margin["nodes"].values()] == [True] * 3
    assert [cable["may_fail"] for cable in margin["cables"].values()] == [True] * 3


def test_many_issues_at_once(cluster: Lab) -> None:
    """Those that leave the layers below alone: each is recognised among all others."""
    together = [issue for issue in ISSUES if issue.name not in DISRUPTIVE]
    try:
        on(cluster, *(step for issue in together for step in issue.make))
        until(cluster, lambda report: all(recognised(report, issue) for issue in together))
        until(cluster, margin_is_gone)
    finally:
        on(cluster, *(step for issue in together for step in issue.fix))
    until(cluster, lambda report: not report["issues"])


def margin_is_gone(report: dict[str, Any]) -> bool:
    """With a fourth voter that is dead, nobody may fail any more."""
    reasons = [reason for node in report["margin"]["nodes"].values() for reason in node["reasons"]]
    wanted = {"about": "OVN's southbound database", "text": "2 of 4 voters would be left, 3 are needed"}
    return bool(report["margin"]["hosts"] == 0 and wanted in reasons)


@pytest.mark.parametrize("issue", [one for one in ISSUES if one.name not in NOT_FOLLOWED], ids=lambda one: one.name)
def test_the_printed_fix_ends_the_issue(cluster: Lab, issue: Issue) -> None:
    on(cluster, *issue.make)
    try:
        report = until(cluster, lambda report: recognised(report, issue))
        found = next(one for one in report["issues"] if recognised({"issues": [one]}, issue))
        follow(cluster, found["host"], found["fix"].partition(" If it stops again")[0])
        until(cluster, lambda report: not report["issues"])
    except AssertionError:
        on(cluster, *issue.fix)
        raise


def test_certificate_about_to_expire(cluster: Lab) -> None:
    shorten = "openssl x509 -in cert.pem -CA ca.pem -CAkey authority.pem -set_serial 1 -days 5 -out short"
    cluster.ssh("node2", f"cd /etc/ovn/pki && {shorten} && mv short cert.pem")
    report = until(
        cluster,
        lambda report: finds(report, "certificate-expiring", "node2", "/etc/ovn/pki/cert.pem expires in 4 days"),
    )
    follow(cluster, "node2", report["issues"][0]["fix"])
    until(cluster, lambda report: not report["issues"])


def test_half_joined_incus_member(cluster: Lab) -> None:
    """Removed while its Incus is down: one that answers leaves the cluster whole."""
    cluster.ssh("node3", "systemctl stop incus.service incus.socket")
    cluster.ssh("node1", "incus cluster remove node3 --force --yes")
    cluster.ssh("node3", "systemctl --no-block start incus.socket incus.service")
    report = until(
        cluster, lambda report: finds(report, "half-joined-incus-member", "node3", "node1 does not list the host")
    )
    follow(cluster, "node3", next(one["fix"] for one in report["issues"] if one["issue"] == "half-joined-incus-member"))
    until(cluster, lambda report: not report["issues"])  # Ceph still tells of the slow heartbeats of tests before
