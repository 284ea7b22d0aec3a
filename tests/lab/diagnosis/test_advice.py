"""The commands that gates and refusals advise are run as printed, and the cluster is healthy afterwards."""

import json
import os
import re
from pathlib import Path

import pytest

from tests.lab.advice import doctor, follow, issue
from tests.lab.bootstrap.settling import wait_until_healthy
from tests.lab.conftest import ROOT, TRIANGLE, running_lab
from tests.lab.guests import launch_containers, wait_for
from tests.lab.network.outside_network import outside
from tests.lab.servers import launch_servers, succeeds

pytestmark = [pytest.mark.lab, pytest.mark.long]

TEXT = (ROOT / TRIANGLE).read_text() + "incus: {virtual_machines: false}\n"
STORE = "/var/lib/ceph/mon/ceph-node3"
STOP_MONITOR = "systemctl stop ceph-mon@node3; systemctl reset-failed"
FAULTS = {
    "up and out": ("verify", "ceph osd out 1"),
    "has a CRUSH weight of 0": ("verify", "ceph osd crush reweight osd.1 0"),
    "ovs-vswitchd": ("verify", "systemctl stop ovs-vswitchd"),
    "chassis in the southbound": ("verify", "ovn-sbctl --no-leader-only chassis-add old geneve 10.50.1.92"),
    "receives packets meant for": (
        "verify",
        "ovn-nbctl --no-leader-only lr-add old -- lrp-add old old-lrp-ext 02:00:00:00:00:01 203.0.113.100/24",
    ),
    "address of monitor": ("verify", "ceph mon set-addrs node3 '[v2:10.50.1.3:3300,v1:10.50.1.3:6789]'"),
    "masked": ("plan", "systemctl mask --now ovn-controller"),
    "belongs to a cluster and is damaged": (
        "plan",
        "systemctl stop ovn-ovsdb-server-nb; fallocate -p -o 200 -l 2000 /var/lib/ovn/ovnnb_db.db",
    ),
    "nor a complete monitor store": ("plan", f"{STOP_MONITOR}; rm -r {STORE}/*; touch {STORE}/x"),
    "the monitor does not answer": (
        "doctor",
        f"{STOP_MONITOR}; truncate -s 100 {STORE}/store.db/*.sst; systemctl start ceph-mon@node3; sleep 5",
    ),
}
"""A part of the message, with the command that prints it and what causes it on node3."""


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    topology = tmp_path_factory.mktemp("advice") / "my.yaml"
    topology.write_text(TEXT)
    for lab in running_lab(f"adv{os.getpid()}", topology=str(topology)):
        assert lab.bootstrap()["ok"]
        yield lab


def problem(lab, command, said):
    def look():
        told = json.loads(lab.call("-o", "json", command, lab.topology).stdout)
        return next((one for one in told["problems"] if said in one["what"]), None)

    return wait_for(said, look, 90)


def test_the_switch_sees_the_ovn_router_only_at_the_gateway(lab):
    """Inbound packets go to the port on which the switch last saw the router's MAC address."""
    hosts = ("node1", "node2", "node3")
    launch_servers(lab, **{f"on-{host}": f"--target {host}" for host in hosts})
    mac = lab.ssh("node1", "ovn-nbctl --no-leader-only get Logical_Router_Port incus-net2-lr-lrp-ext mac").strip('"\n')
    ports = set()
    for _ in range(3):
        for host in hosts:
            wait_for("the router", lambda host=host: succeeds(lab, f"on-{host}", "ping -c 1 -W 1 203.0.113.1"), 30)
        ports |= set(re.findall(f"{mac} dev (\\S+)", outside(lab, "bridge", "fdb").stdout))
        moves = outside(lab, "timeout", "50", "bridge", "monitor", "fdb").stdout
        ports |= set(re.findall(f"{mac} dev (\\S+)", moves))
    assert len(ports) == 1


def test_instances_find_a_replaced_router(lab):
    """The new one has another MAC address, and does not announce it."""
    launch_servers(lab, client="")
    ping = "ping -c 1 -W 1 203.0.113.1"
    wait_for("the router", lambda: succeeds(lab, "client", ping), 30)
    assert outside(lab, "ip", "link", "set", "uplink", "address", "02:00:00:00:99:01").returncode == 0
    wait_for("the new router", lambda: succeeds(lab, "client", ping), 240)


@pytest.mark.parametrize("said", FAULTS)
def test_the_advice_repairs_the_fault(lab, said):
    command, cause = FAULTS[said]
    lab.ssh("node3", cause)
    found = problem(lab, command, said)
    follow(lab, found["host"], found["advice"].partition(" Without a quorum")[0])
    if command == "plan":
        assert lab.bootstrap()["ok"]
    wait_until_healthy(lab, 120)


def test_a_pool_at_its_quota_is_named_and_gets_a_larger_one(lab):
    launch_containers(lab, writer="--target node1")
    lab.ssh("node1", "ceph osd pool set-quota incus max_bytes 1M")
    assert "reached its quota" in issue(lab, "full-osd")["fix"]
    assert doctor(lab)["state"] == "broken"
    Path(lab.topology).write_text(TEXT + "ceph: {pools: {incus: {quota: 5GiB}}}\n")
    assert lab.bootstrap()["ok"]
    assert succeeds(lab, "writer", "echo >/root/a; timeout 20 sync /root/a")


def test_a_cluster_certificate_that_expires_soon_is_replaced(lab):
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-384 -nodes -keyout k -out c -subj /CN=x"
    lab.ssh("node1", f"{request} -addext subjectAltName=DNS:x -days 3 && incus cluster update-certificate c k")
    follow(lab, "node2", issue(lab, "certificate-expiring")["fix"])
    wait_until_healthy(lab, 120)
    assert doctor(lab)["issues"] == []


def test_a_deleted_host_is_refused_without_advice_that_loses_its_instances(lab, tmp_path):
    (file := tmp_path / "two.yaml").write_text("\n".join(line for line in TEXT.splitlines() if "node3" not in line))
    done = lab.call("bootstrap", str(file), "--yes", "--only", "links")
    assert done.returncode == 6
    assert f"meshctl remove {file} node3" in " ".join((done.stdout + done.stderr).split())
    lab.ok("verify", lab.topology)
