"""Each fault is recognised, and ends by itself or with the commands that doctor, a gate or a refusal advises.

The tests that wait for HEALTH_OK come before those that leave warnings in Ceph, and the last two remove a disk
and a host.
"""

import json
import re
import time
from datetime import UTC, datetime
from pathlib import Path

import pytest

from meshctl.lab.names import lab_namespace, paths
from meshctl.lab.network.netns import call_in
from tests.fakes.inbox import Inbox
from tests.lab.advice import advised, doctor, follow, issue, refusal
from tests.lab.backup.windows import window
from tests.lab.bootstrap.settling import wait_until_healthy
from tests.lab.guests import launch_containers, wait_for
from tests.lab.nas import write_key
from tests.lab.network.outside_network import outside
from tests.lab.servers import launch_servers, succeeds
from tests.lab.steps import (
    CONTROLLER,
    NODES,
    TRIANGLE_TEXT,
    apply,
    hardware,
    output_of,
    running_cluster,
    wait_for_members,
)

pytestmark = [pytest.mark.lab, pytest.mark.long]

TEXT = TRIANGLE_TEXT + "incus: {virtual_machines: false}\n"
TWO_DISKS = TEXT.replace("13, disks: [/dev/sdb", "13, disks: [/dev/sdb, /dev/sdc")
WITHOUT_NODE3 = re.sub(".*node3.*\n", "", TEXT)
DOCTOR = ("doctor", "--timeout=20")
PING = "ping -c 1 -W 1 203.0.113.1"
STORE = "/var/lib/ceph/mon/ceph-node3"
STOP_MONITOR = "systemctl stop ceph-mon@node3; systemctl reset-failed"
FAULTS = {
    "up and out": ("verify", "ceph osd out $(ceph osd ls-tree node2)"),
    "has a CRUSH weight of 0": ("verify", "ceph osd crush reweight osd.$(ceph osd ls-tree node2) 0"),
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
TIME_SERVER = "192.0.2.2"
# A network of its own behind a NIC of node1: it knows 192.0.2.0/30 and nothing else.
START_TIME_SERVER = f"""
set -eu
ip netns add outside
ip link add out0 type veth peer name in0 netns outside
ip address add 192.0.2.1/30 dev out0
ip link set out0 up
ip -n outside address add {TIME_SERVER}/30 dev in0
ip -n outside link set in0 up
printf 'local stratum 3\\nallow\\ncmdport 0\\nbindcmdaddress /\\npidfile /run/outside.pid\\n' > /run/outside.conf
ip netns exec outside chronyd -x -u root -f /run/outside.conf
echo 'server {TIME_SERVER} iburst minpoll 0 maxpoll 2' > /etc/chrony/sources.d/outside.sources
chronyc reload sources
"""
STOP_TIME_SERVER = """
rm -f /etc/chrony/sources.d/outside.sources
chronyc reload sources
kill "$(cat /run/outside.pid)"
ip link delete out0
ip netns delete outside
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    topology = tmp_path_factory.mktemp("remedies") / "my.yaml"
    topology.write_text(TWO_DISKS)
    yield from running_cluster("cure", topology=str(topology))


@pytest.fixture(scope="module")
def servers(lab):
    launch_servers(lab, **{f"on-{host}": f"--target {host}" for host in NODES})


def wait_for_ceph(lab):
    wait_for("HEALTH_OK", lambda: "HEALTH_OK" in lab.ssh("node1", "ceph health"), 180)


def wait_for_router(lab, instance="on-node1", seconds=30):
    wait_for("the uplink's router", lambda: succeeds(lab, instance, PING), seconds)


def gateway(lab):
    chassis = "ovn-sbctl --no-leader-only --bare --columns=chassis find Port_Binding type=chassisredirect"
    return lab.ssh("node1", f"ovn-sbctl --no-leader-only get Chassis $({chassis}) name").strip()


def test_all_hosts_follow_a_time_server_that_has_no_route_to_the_mesh(lab):
    def sources():
        return [lab.ssh(node, "chronyc -c -n tracking").split(",")[1] for node in NODES]

    expected = [TIME_SERVER, "10.50.1.1", "10.50.1.1"]
    lab.ssh("node1", "sh -s", given=START_TIME_SERVER)
    try:
        wait_for("the hosts to follow it", sources, 90, accept=lambda found: found == expected)
        lab.ok("verify", lab.topology)
    finally:
        lab.ssh("node1", "sh -s", given=STOP_TIME_SERVER)


def test_a_disk_that_incus_has_forgotten(lab, tmp_path):
    key, archives = tmp_path / "key", tmp_path / "archives"
    archives.mkdir()
    launch_containers(lab, lost="--target node1")
    lab.ok("backup", lab.topology, "--without=unmanaged", f"--to={write_key(tmp_path)}", f"--out={archives}")
    lab.ssh("node1", "echo newer | incus file push -q - lost/root/note && incus stop lost")
    for table in ("instances", "storage_volumes"):
        lab.ssh("node1", f"incus admin sql global \"DELETE FROM {table} WHERE name = 'lost'\"")  # noqa: S608
    restore = ("restore-backup", str(next(archives.glob("triangle-*"))), f"--age-identity={key}", "--yes")
    # Incus asks whether to add another pool, whether to scan, and whether to recover what it has found.
    lab.ssh("node1", advised(lab, restore, "incus admin recover"), given="no\nyes\nyes\n")
    assert lab.ssh("node1", "incus start lost && incus file pull -q lost/root/note -") == "newer\n"


@pytest.mark.usefixtures("servers")
def test_the_switch_sees_the_ovn_router_only_at_the_gateway(lab):
    """Inbound packets go to the port on which the switch last saw the router's MAC address."""
    mac = lab.ssh("node1", "ovn-nbctl --no-leader-only get Logical_Router_Port incus-net2-lr-lrp-ext mac").strip('"\n')
    ports = set()
    for _ in range(3):
        for host in NODES:
            wait_for_router(lab, f"on-{host}")
        ports |= set(re.findall(f"{mac} dev (\\S+)", outside(lab, "bridge", "fdb").stdout))
        moves = outside(lab, "timeout", "50", "bridge", "monitor", "fdb").stdout
        ports |= set(re.findall(f"{mac} dev (\\S+)", moves))
    assert len(ports) == 1


@pytest.mark.usefixtures("servers")
def test_the_gateway_leaves_a_host_without_an_uplink_and_returns(lab):
    host = gateway(lab)
    wait_for_router(lab)
    lab.ssh(host, "ip link set eth3 down")
    began = time.monotonic()
    wait_for_router(lab, seconds=60)
    print(f"the instance reaches the outside again after {time.monotonic() - began:.1f} s")
    assert issue(lab, "uplink-down")["host"] == host != gateway(lab)
    lab.ssh(host, "ip link set eth3 up")
    wait_for("the gateway's return", lambda: gateway(lab) == host, 60)
    wait_for_router(lab)


@pytest.mark.usefixtures("servers")
def test_instances_find_a_replaced_router(lab):
    """The new one has another MAC address, and does not announce it."""
    wait_for_router(lab)
    assert outside(lab, "ip", "link", "set", "uplink", "address", "02:00:00:00:99:01").returncode == 0
    wait_for_router(lab, seconds=240)
    wait_until_healthy(lab, 120)


@pytest.mark.usefixtures("servers")
@pytest.mark.parametrize(
    ("end", "pause", "host"),
    [("-days 3", 0, "node2"), ("-not_after $(date -u -d +20sec +%Y%m%d%H%M%SZ)", 25, "node1")],
    ids=["expires soon", "expired"],
)
def test_the_cluster_certificate_is_replaced_while_instances_run(lab, end, pause, host):
    process = "incus info on-node1 | grep ^PID"
    before = lab.ssh("node1", process)
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-384 -nodes -keyout k -out c -subj /CN=x"
    request += f" -addext subjectAltName=DNS:x {end}"
    lab.ssh("node1", f"{request} && incus cluster update-certificate c k && sleep {pause}")
    for_self_signed = issue(lab, "certificate-expiring")["fix"].rpartition("Otherwise")[2]
    wait_for_members(lab)
    follow(lab, host, for_self_signed)
    wait_until_healthy(lab, 120)
    assert doctor(lab, 60)["issues"] == []
    assert lab.ssh("node2", process) == before


def test_a_recent_crash(lab):
    now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
    crash = {"crash_id": f"{now}_1", "timestamp": now, "entity_name": "osd.0"}
    lab.ssh("node1", "ceph crash post -i -", given=json.dumps(crash))
    lab.ssh("node1", advised(lab, DOCTOR, "ceph crash archive-all"))
    wait_for_ceph(lab)


def test_a_damaged_copy(lab):
    lab.ssh("node1", "rados -p incus put probe /etc/passwd")
    place = json.loads(lab.ssh("node1", "ceph osd map incus probe -f json"))
    lab.ssh("node1", f"ceph tell osd.{place['acting'][1]} injectdataerr incus probe")
    lab.ssh("node1", f"ceph config set osd bluestore_debug_inject_read_err true; ceph pg deep-scrub {place['pgid']}")
    lab.ssh("node1", advised(lab, DOCTOR, "ceph pg repair PG").replace("PG", place["pgid"]))
    wait_for_ceph(lab)
    lab.ssh("node1", "rados -p incus get probe - | cmp - /etc/passwd")


def test_a_pool_with_one_copy(lab):
    lab.ssh("node1", "ceph config set global mon_allow_pool_size_one true; ceph osd pool create own 1")
    lab.ssh("node1", "rbd pool init own; ceph osd pool set own size 1 --yes-i-really-mean-it")
    lab.ssh("node1", advised(lab, DOCTOR, "ceph osd pool set POOL size 3").replace("POOL", "own"))
    wait_for_ceph(lab)


def test_late_scrubs(lab):
    lab.ssh("node1", "ceph osd pool create late 1 --autoscale-mode=off && rbd pool init late")
    intervals = "ceph osd pool set late scrub_max_interval {0} && ceph osd pool set late deep_scrub_interval {0}"
    lab.ssh("node1", "ceph osd pool set late noscrub 1 && ceph osd pool set late nodeep-scrub 1")
    lab.ssh("node1", intervals.format(30))
    try:
        late = r"pg (\S+) not deep-scrubbed"
        groups = wait_for("a late scrub", lambda: re.findall(late, lab.ssh("node1", "ceph health detail")), 120)
        assert "PG_NOT_SCRUBBED" in lab.ssh("node1", "ceph health detail")
        command = advised(lab, DOCTOR, "ceph pg deep-scrub PG")
        for group in groups:
            lab.ssh("node1", command.replace("PG", group))
        wait_for_ceph(lab)
    finally:
        lab.ssh("node1", intervals.format(0))


@pytest.fixture
def local_telemetry(lab):
    """Direct Ceph's telemetry reports to a web server inside the lab."""
    with call_in(lab_namespace(lab.name), lambda: Inbox(CONTROLLER)) as inbox:
        for option in ("url", "device_url"):
            lab.ssh("node1", f"ceph config set mgr mgr/telemetry/{option} {inbox.url}")
        wait_for("the local URLs", lambda: lab.ssh("node1", "ceph telemetry status").count(inbox.url) == 2, 60)
        yield
        lab.ssh("node1", "ceph telemetry off")


@pytest.mark.usefixtures("local_telemetry")
@pytest.mark.parametrize("choice", ["on", "off"])
def test_telemetry_that_needs_a_new_opt_in(lab, choice):
    lab.ssh("node1", "ceph config set mgr mgr/telemetry/enabled true")
    lab.ssh("node1", advised(lab, DOCTOR, rf"ceph telemetry {choice}[^`]*"))
    wait_for_ceph(lab)
    assert json.loads(lab.ssh("node1", "ceph telemetry status"))["enabled"] == (choice == "on")


@pytest.mark.parametrize(("node", "suffix"), [("node2", ".pub"), ("node3", "*")])
def test_a_missing_host_key(lab, node, suffix):
    key = "/etc/ssh/ssh_host_ecdsa_key"
    public = lab.ssh(node, f"ssh-keygen -q -t ecdsa -N '' -f {key} && systemctl restart ssh && cat {key}.pub")
    address = f"172.31.0.1{node[-1]}"
    for file in (paths(lab.name).known_hosts, *paths(lab.name).state.rglob("known_hosts")):
        file.write_text(re.sub(rf"(?m)^(\S*{address}\S*) .*\n", rf"\1 {public}", file.read_text()))
    lab.ssh(node, f"rm /etc/ssh/ssh_host_ed25519_key{suffix} && systemctl restart ssh")
    Path(lab.topology).write_text(f"{TWO_DISKS}reboot: {{{window(6)}}}\n")
    problem = refusal(lab)
    assert problem["host"] == node
    follow(lab, node, problem["advice"])
    assert lab.bootstrap()["ok"]  # The gate of the timers logs in with the key.
    assert apply(lab, TWO_DISKS)["ok"]


def test_time_sources_that_are_offline(lab):
    """The timer that would bring the sources online by itself is stopped."""
    for node in NODES:
        lab.ssh(node, "systemctl stop meshctl-chrony.timer; systemctl restart chrony; chronyc offline")
    try:
        command = advised(lab, ("verify",), "chronyc online")
        for node in NODES:
            lab.ssh(node, command)
        wait_for("the source", lambda: "10.50.1.1" in lab.ssh("node2", "chronyc -c -n tracking"), 180)
    finally:
        for node in NODES:
            lab.ssh(node, "systemctl start meshctl-chrony.timer")
    wait_until_healthy(lab, 180)


def test_a_crush_rule_whose_name_is_taken(lab):
    lab.ssh("node1", "ceph osd crush rule create-replicated any_osd default host")
    Path(lab.topology).write_text(TWO_DISKS + "ceph: {pools: {scratch: {failure_domain: osd}}}\n")
    lab.ssh("node1", advised(lab, ("plan",), r"ceph osd crush rule rename \w+ NAME"))
    lab.ok("bootstrap", lab.topology, "--yes", "--only", "ceph_pool")
    assert "any_osd" in lab.ssh("node1", "ceph osd pool get scratch crush_rule")
    wait_for_ceph(lab)


def test_a_cable_that_loses_packets_is_named_at_every_look(lab):
    chain = "chain in { type filter hook ingress device eth1 priority -500; numgen random mod 100 < 10 drop; }"
    lab.ssh("node1", "nft -f -", given=f"table netdev loss {{ {chain}; }}\n")
    try:
        found = [[one["what"] for one in doctor(lab, 60)["problems"] if one["layer"] == "links"] for _ in range(5)]
    finally:
        lab.ssh("node1", "nft delete table netdev loss")
    assert found == [["node1:eth1 <-> node2:eth2 loses packets"]] * 5
    assert [doctor(lab, 60)["problems"] for _ in range(3)][1:] == [[], []]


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
    stop_and_raise_limit, put_back = full[0]["fix"].replace("NAME", "hog").split("`")[1::2][-2:]
    lab.ssh("node1", stop_and_raise_limit)
    lab.ssh("node1", f"timeout 120 incus delete hog && {put_back}")
    lab.ssh("node1", "ceph osd set-backfillfull-ratio 0.9 && ceph osd set-nearfull-ratio 0.85")
    wait_until_healthy(lab, 120)


def wait_for_problem(lab, command, said):
    def look():
        told = json.loads(lab.call("-o", "json", command, lab.topology).stdout)
        return next((one for one in told["problems"] if said in one["what"]), None)

    return wait_for(said, look, 90)


@pytest.mark.parametrize("said", FAULTS)
def test_the_advice_repairs_the_fault(lab, said):
    command, cause = FAULTS[said]
    lab.ssh("node3", cause)
    found = wait_for_problem(lab, command, said)
    follow(lab, found["host"], found["advice"].partition(" Without a quorum")[0])
    if command == "plan":
        assert lab.bootstrap()["ok"]
    wait_until_healthy(lab, 120)


def test_a_pool_at_its_quota_is_named_and_gets_a_larger_one(lab):
    launch_containers(lab, writer="--target node1")
    lab.ssh("node1", "ceph osd pool set-quota incus max_bytes 1M")
    assert "reached its quota" in issue(lab, "full-osd")["fix"]
    assert doctor(lab)["state"] == "broken"
    assert apply(lab, TWO_DISKS + "ceph: {pools: {incus: {quota: 5GiB}}}\n")["ok"]
    assert succeeds(lab, "writer", "echo >/root/a; timeout 20 sync /root/a")


def test_a_deleted_host_is_refused_without_advice_that_loses_its_instances(lab, tmp_path):
    file = tmp_path / "two.yaml"
    file.write_text(WITHOUT_NODE3)
    done = lab.call("bootstrap", str(file), "--yes", "--only", "links")
    assert done.returncode == 6
    assert f"meshctl remove {file} node3" in output_of(done)
    lab.ok("verify", lab.topology)


def test_a_failed_disk_that_the_topology_no_longer_has(lab):
    osd = json.loads(lab.ssh("node3", "ceph-bluestore-tool show-label --dev /dev/sdc"))["/dev/sdc"]["whoami"]
    lab.ssh("node3", f"systemctl stop ceph-osd@{osd}; dd if=/dev/zero of=/dev/sdc bs=1M count=4 conv=fsync")
    Path(lab.topology).write_text(TEXT)
    lab.ssh("node3", advised(lab, DOCTOR, r"ceph osd purge \d+ --yes-i-really-mean-it"))
    lab.ok("bootstrap", lab.topology, "--yes")
    wait_until_healthy(lab, 60)


def test_a_database_member_that_the_topology_no_longer_has(lab):
    hardware(lab, "power-off", "node3")
    Path(lab.topology).write_text(WITHOUT_NODE3)
    lab.ssh("node1", advised(lab, DOCTOR, r"incus admin cluster remove-raft-node [\d.:]+"), given="yes\n")
    wait_for("two members", lambda: "10.50.1.3" not in lab.ssh("node1", "incus admin cluster list-database"), 60)
