"""Everything that the start of an instance needs is broken in turn. `doctor` names it, and its advice repairs it."""

import time

import pytest

from tests.lab.advice import follow, is_healthy, issue, wait_for_doctor
from tests.lab.guests import until
from tests.lab.steps import NODES, running_cluster
from tests.life.checker import Checker
from tests.life.workload import running_workload

pytestmark = [pytest.mark.lab, pytest.mark.long]

FILTER = "nft 'add table inet owner; add chain inet owner rules {{ type filter hook {} priority 0; {}; }}'"
PROFILES = "/var/lib/incus/security"
UNFILTER = "nft delete table inet owner"
# Each fault has the command that causes it, a part of the problem, and the repair if the advice has no command for it.
FAULTS = {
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


@pytest.fixture(scope="module")
def workload(tmp_path_factory):
    for lab in running_cluster("ready"):
        with running_workload(lab, tmp_path_factory.mktemp("workload")) as workload:
            for host in ("node1", "node2"):
                workload.launch(f"on-{host}", f"--target {host}")
            yield workload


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


@pytest.mark.parametrize(("cause", "words", "repair"), FAULTS.values(), ids=FAULTS)
def test_a_host_that_cannot_start_an_instance_is_not_healthy(workload, cause, words, repair):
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


def test_dead_tunnels_are_noticed(workload):
    lab = workload.lab
    lab.ssh("node2", FILTER.format("prerouting", "iifname lab-underlay drop"))  # The lab's tunnel packets use this NIC.
    named_problem(lab, "cannot reach those on node1, node3")
    assert lab.there("node1", f"incus exec on-node1 -- ping -c1 -W2 {workload.guests['on-node2'].address}").returncode
    assert lab.call("verify", lab.topology).returncode == 4
    lab.ssh("node2", UNFILTER)
    wait_for_doctor(lab, is_healthy, 180)


def test_bootstrap_repairs_a_host_that_has_lost_the_database_of_open_vswitch(workload):
    lab = workload.lab
    lab.ssh("node2", "systemctl stop ovn-controller openvswitch-switch ovs-vswitchd ovsdb-server")
    lab.ssh("node2", "mv /var/lib/openvswitch/conf.db /root/ && systemctl start openvswitch-switch ovn-controller")
    issue(lab, "instance-disconnected")
    lab.bootstrap()
    found = issue(lab, "instance-disconnected")
    assert found["evidence"] == "eth0 of on-node2 has no bound port in br-int"
    follow(lab, found["host"], found["fix"])
    Checker(workload).check(may_restart=["on-node2"])


SHORTEN_CERTIFICATE = """set -e; cd /var/lib/incus
openssl x509 -in server.crt -key server.key -not_after $(date -u -d @$2 +%Y%m%d%H%M%SZ) -out short.crt
encoded=$(openssl x509 -in short.crt -outform DER | base64 -w0)
incus query -X POST -d '{"type": "server", "name": "'$1'", "certificate": "'$encoded'"}' /1.0/certificates
"""


@pytest.mark.parametrize(("hosts", "seconds"), [(["node3"], 86400), (NODES, 60)], ids=["one soon", "all expired"])
def test_member_certificates_are_renewed(workload, hosts, seconds):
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
