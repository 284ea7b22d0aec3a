"""Failures that owners report: each is recognised, and ends by itself or with the remedy as doctor prints it."""

import os
import time

import pytest

from meshctl.operations.power import REASONS
from tests.lab.advice import doctor, follow, issue
from tests.lab.bootstrap.settling import wait_until_healthy
from tests.lab.conftest import running_lab
from tests.lab.guests import launch_containers, wait_for
from tests.lab.servers import launch_servers, succeeds

pytestmark = [pytest.mark.lab, pytest.mark.long]

NODES = ("node1", "node2", "node3")


@pytest.fixture(scope="module")
def lab():
    for lab in running_lab(f"cure{os.getpid()}"):
        assert lab.bootstrap()["ok"]
        yield lab


@pytest.fixture(scope="module")
def server(lab):
    lab.there("node1", "incus delete -f server")
    launch_servers(lab, server="--target node1")
    return "server"


def gateway(lab):
    chassis = "ovn-sbctl --no-leader-only --bare --columns=chassis find Port_Binding type=chassisredirect"
    return lab.ssh("node1", f"ovn-sbctl --no-leader-only get Chassis $({chassis}) name").strip()


def test_the_gateway_leaves_a_host_without_an_uplink_and_returns(lab, server):
    ping, host = "ping -c 1 -W 1 203.0.113.1", gateway(lab)
    wait_for("the outside", lambda: succeeds(lab, server, ping), 30)
    lab.ssh(host, "ip link set eth3 down")
    began = time.monotonic()
    wait_for("the outside through another host", lambda: succeeds(lab, server, ping), 60)
    print(f"the instance reaches the outside again after {time.monotonic() - began:.1f} s")
    assert issue(lab, "uplink-down")["host"] == host != gateway(lab)
    lab.ssh(host, "ip link set eth3 up")
    wait_for("the gateway's return", lambda: gateway(lab) == host, 60)
    wait_for("the outside", lambda: succeeds(lab, server, ping), 30)


def test_a_cable_that_loses_packets_is_named_at_every_look(lab):
    chain = "chain in { type filter hook ingress device eth1 priority -500; numgen random mod 100 < 10 drop; }"
    lab.ssh("node1", "nft -f -", given=f"table netdev loss {{ {chain}; }}\n")
    try:
        found = [[one["what"] for one in doctor(lab)["problems"] if one["layer"] == "links"] for _ in range(5)]
    finally:
        lab.ssh("node1", "nft delete table netdev loss")
    assert found == [["node1:eth1 <-> node2:eth2 loses packets"]] * 5
    assert [doctor(lab)["problems"] for _ in range(3)][1:] == [[], []]


def test_an_expired_cluster_certificate_is_replaced_while_instances_run(lab, server):
    process = f"incus info {server} | grep ^PID"
    before = lab.ssh("node1", process)
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-384 -nodes -keyout k -out c -subj /CN=x"
    request += " -addext subjectAltName=DNS:x -not_after $(date -u -d +20sec +%Y%m%d%H%M%SZ)"
    lab.ssh("node1", f"{request} && incus cluster update-certificate c k && sleep 25")
    follow(lab, "node1", issue(lab, "certificate-expiring")["fix"])
    wait_until_healthy(lab, 120)
    assert lab.ssh("node2", process) == before


def test_a_damaged_database_of_one_member_is_named_and_replaced(lab):
    segment = "$(ls 0*-0* | tail -1)"
    lab.ssh(
        "node3", f"systemctl stop incus.socket incus; cd /var/lib/incus/database/global; truncate -s 1000 {segment}"
    )
    lab.ssh("node3", "systemctl start --no-block incus.socket incus")
    found = issue(lab, "damaged-incus-database")
    assert (found["host"], "load closed segment" in found["evidence"]) == ("node3", True)
    follow(lab, "node3", found["fix"])
    lab.ssh("node3", "incus profile create written-here </dev/null && incus profile delete written-here")
    wait_until_healthy(lab, 120)


def test_a_full_ceph_does_not_hang_lvm_and_its_remedy_makes_room(lab):
    launch_containers(lab, hog="--target node1")
    fill = "incus exec -T hog -- sh -c 'head -c {}000000 /dev/urandom >>/root/fill; sync /root/fill'"
    lab.ssh("node1", fill.format(300))
    for ratio, value in (("nearfull", 0.01), ("backfillfull", 0.02), ("full", 0.03)):
        lab.ssh("node1", f"ceph osd set-{ratio}-ratio {value}")
    full = wait_for("a full OSD", lambda: [one for one in doctor(lab)["issues"] if "OSD_FULL" in one["evidence"]], 90)
    lab.ssh("node1", f"systemd-run -q {fill.format(1)}")
    scanned = lab.ssh("node1", "ls /dev/rbd* >&2 && timeout 20 lvmdiskscan")
    assert "/dev/rbd" not in scanned
    raise_limit, put_back = full[0]["fix"].split("`")[1::2]
    lab.ssh("node1", f"{raise_limit} && timeout 120 incus delete -f hog && {put_back}")
    lab.ssh("node1", "ceph osd set-backfillfull-ratio 0.9 && ceph osd set-nearfull-ratio 0.85")
    wait_until_healthy(lab, 120)


def test_a_replaced_library_in_a_container_is_no_reason_to_reboot_its_host(lab):
    program = (
        "cp /bin/busybox /usr/lib/busybox.so; (exec /usr/lib/busybox.so sleep 60) & sleep 1; rm /usr/lib/busybox.so"
    )
    counts = []
    for namespace in ("--pid --fork", ""):
        lab.ssh("node1", f"systemd-run -q unshare --mount {namespace} sh -c '{program}; wait'; sleep 3")
        counts.append(lab.ssh("node1", "sh -s", given=REASONS).strip())
    lab.ssh("node1", "pkill -KILL -x busybox.so")
    assert counts == ["", "processes that use replaced libraries: 1"]
