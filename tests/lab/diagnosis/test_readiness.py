"""Everything that the start of an instance needs is broken in turn. `doctor` names it, and its advice repairs it."""

import os
import shutil
import subprocess
import time

import pytest

from meshctl.lab.image.build import image_path
from tests.lab.advice import doctor, follow, issue
from tests.lab.conftest import running_lab
from tests.lab.fetched import fetch
from tests.lab.guests import wait_for
from tests.lab.newer import NODES, Newer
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
    for lab in running_lab(f"ready{os.getpid()}", "--no-backports"):
        lab.bootstrap()
        with running_workload(lab, tmp_path_factory.mktemp("workload")) as workload:
            for host in ("node1", "node2"):
                workload.launch(f"on-{host}", f"--target {host}")
            yield workload


def named_problem(lab, words):
    """Wait until `doctor` names the problem on node2, and no longer lets node1 fail.

    Just after a restart of its Incus, node2 can be offline, and no instance would then move to it.
    """

    def naming_report():
        report = doctor(lab, 60)
        named = any(words in one["what"] for one in report["problems"])
        return report if named and "might move to node2" in str(report["margin"]["nodes"]["node1"]) else None

    report = wait_for(f"the problem '{words}', and its effect on the margin", naming_report, 120)
    (problem,) = (one for one in report["problems"] if words in one["what"])
    assert (report["state"], problem["host"]) == ("degraded", "node2")
    return problem


def wait_until_healthy(lab):
    wait_for("a healthy cluster", lambda: doctor(lab, 60)["state"] == "healthy", 180)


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
    wait_until_healthy(lab)
    start = "incus start spare; incus stop --force spare"
    wait_for("a start of the instance", lambda: not lab.there("node2", start).returncode, 120)
    workload.incus("delete spare")


def test_dead_tunnels_are_noticed(workload):
    lab = workload.lab
    lab.ssh("node2", FILTER.format("prerouting", "iifname lab-underlay drop"))  # The lab's tunnel packets use this NIC.
    named_problem(lab, "cannot reach those on node1, node3")
    assert lab.there("node1", f"incus exec on-node1 -- ping -c1 -W2 {workload.guests['on-node2'].address}").returncode
    assert lab.call("verify", lab.topology).returncode == 4
    lab.ssh("node2", UNFILTER)
    wait_until_healthy(lab)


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


def incus_from_backports(directory):
    (directory / "repository").mkdir()
    wanted = ("incus", "incus-base", "incus-client")
    for package in fetch(image_path("full") / "rootfs", directory / "apt", *wanted, backports=True):
        shutil.move(package, directory / "repository")
    index = subprocess.check_output(["apt-ftparchive", "packages", "."], cwd=directory / "repository")
    (directory / "repository/Packages").write_bytes(index)
    return Newer(directory / "repository", {})


def test_a_host_that_has_missed_an_upgrade_of_incus_is_upgraded(workload, tmp_path):
    lab = workload.lab
    Checker(workload).check_guests()
    incus_from_backports(tmp_path).offer(lab)
    lab.ok("lab", "power-off", lab.topology, "node3")
    for host in ("node1", "node2"):
        by_hand = "apt-get -qq update && DEBIAN_FRONTEND=noninteractive apt-get -qqy dist-upgrade"
        lab.ssh(host, f"systemd-run --unit=by-hand sh -c '{by_hand}'")
    restarted = "! systemctl -q is-active by-hand || journalctl -u incus -g 'Wait for other cluster'"
    for host in ("node1", "node2"):
        wait_for(f"the new Incus on {host}", lambda host=host: not lab.there(host, restarted).returncode, 400)
    lab.ok("lab", "power-on", lab.topology, "node3")
    found = issue(lab, "outdated-incus")
    assert found["host"] == "node3"
    refused = lab.call("restore", lab.topology, "node3", "--yes", timeout=120)
    assert (refused.returncode, "meshctl upgrade" in refused.stdout + refused.stderr) == (6, True)
    follow(lab, "node3", found["fix"], "--yes")
    Checker(workload).check(may_restart=workload.guests)  # Debian's package stops the instances in the owner's upgrade.
