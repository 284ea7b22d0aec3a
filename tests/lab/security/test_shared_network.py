"""A cluster of release 0.5.0 with one port is taken over without an outage, and is then closed to guests and the LAN.

The lab's own namespace has no route out. It plays the router, a BMC, a NAS, a link-local service and the internet.
"""

import json
import re
import subprocess
import sys
from pathlib import Path

import pytest

from meshctl.lab.names import lab_namespace
from meshctl.roles.frr.parse import HELD_METRIC
from tests.lab.advice import follow, issues
from tests.lab.guests import launch_containers, process_id, until, wait_for
from tests.lab.in_lan import example, write
from tests.lab.network.outside_network import outside
from tests.lab.security.release import built_by_the_release
from tests.lab.steps import NODES

pytestmark = [pytest.mark.lab, pytest.mark.long]

ECHO, ECHO_ON_HOSTS = Path(__file__).with_name("echo.py"), "/root/echo.py"
ROUTER, NAS, BMC, NODE2, FORWARD = (f"172.31.21.{last}" for last in (1, 5, 50, 12, 190))
LINK_LOCAL, INTERNET, ROUTER6, NAS6 = "169.254.77.7", "198.51.100.7", "2001:db8:21::1", "2001:db8:21::5"
NODE2_6 = "2001:db8:21::12"
"""An address of node2 that the topology does not have."""


def both(address, port=7000):
    return {f"tcp/{address}/{port}", f"udp/{address}/{port}"}


OPEN = both(INTERNET) | both(ROUTER, 53) | both(NODE2, 53)
PRIVATE = both(NAS)
CLOSED = both(BMC) | both(LINK_LOCAL) | both(NODE2) | {f"tcp/{NODE2}/22", f"tcp/{NODE2}/8443"}
EVERYTHING = OPEN | PRIVATE | CLOSED
OVER_IPV6 = both(NAS6) | both(NODE2_6)

GUESTS = {
    "owner": ("overlay", None),
    "tenant": ("shop", "10.20.4.2"),
    "behind-bridge": ("behind", None),
    "on-bridge": ("nat0", "172.20.20.10"),
    "tenant-on-bridge": ("nat1", "172.20.21.10"),
}
NETWORKS = {
    "home": {"type": "lan", "gateway": f"{ROUTER}/24"},
    "nat0": {"type": "bridge", "address": "172.20.20.1/24", "range": "172.20.20.64-172.20.20.127"},
    "nat1": {"type": "bridge", "address": "172.20.21.1/24"},
    "behind": {"address": "10.20.5.1/24", "uplink": "nat0"},
    "shop": {"address": "10.20.4.1/24", "address6": "fd00:4::1/64", "forwards": {FORWARD: "10.20.4.2"}},
}
PROJECTS = {
    "shop": {"pools": ["local"], "networks": ["shop", "nat1"]},
    "blog": {"pools": ["local"], "uplinks": ["UPLINK"], "images": "shared"},
}
UPLINK = {
    "bridge": "br-lan",
    "gateway": f"{ROUTER}/24",
    "gateway6": f"{ROUTER6}/64",
    "range": "172.31.21.200-172.31.21.239",
    "dns": [ROUTER],
}
CLUSTER = example("one-port", networks=NETWORKS, projects=PROJECTS, virtual_machines=False) | {"uplink": UPLINK}
CLUSTER.pop("accept", None)
CLUSTER["nodes"]["node1"]["bmc"] = {"url": f"https://{BMC}", "user": "admin", "secret": "bmc.secret"}

LATE_RELOAD = """
mkdir -p /run/systemd/system/frr.service.d
printf '[Service]\\nExecReload=\\nExecReload=/bin/sleep 12\\nExecReload=/usr/lib/frr/frrinit.sh reload\\n' \\
    >/run/systemd/system/frr.service.d/zz-late.conf
systemctl daemon-reload
"""
WRITER = """
import time, rados, rbd
with rados.Rados(conffile="/etc/ceph/ceph.conf") as cluster, cluster.open_ioctx("incus") as pool:
    rbd.RBD().create(pool, "writer", 64 << 20)
    with rbd.Image(pool, "writer") as image:
        for number in range(10**9):
            image.write(b"x" * 4096, number % 16 << 22)
            image.flush()
            print(number, flush=True)
            time.sleep(0.1)
"""


def in_lan(lab, *argv):
    done = outside(lab, *argv)
    assert done.returncode == 0, done.stderr
    return done.stdout


def inside(lab, name, project="default"):
    return f"nsenter -n -t {process_id(lab, 'node1', name, project)}"


def connect(lab, name, address=None, project="default"):
    """Configure a container's NIC. On an OVN network, it takes the address that OVN chose."""
    chosen = f"incus config get --project {project} {name} volatile.eth0.last_state.ip_addresses"
    address = address or lab.ssh("node1", chosen).split(",")[0].strip()
    gateway = f"{address.rpartition('.')[0]}.1"
    commands = f"link set eth0 up\naddress add {address}/24 dev eth0\nroute add default via {gateway}\n"
    lab.ssh("node1", f"{inside(lab, name, project)} ip -batch -", given=commands)
    until(lab, "node1", f"{inside(lab, name, project)} ping -c1 -W2 {INTERNET}", 120)


def reached(lab, name, targets=EVERYTHING, project="default"):
    return set(lab.ssh("node1", inside(lab, name, project), "python3", ECHO_ON_HOSTS, "ask", *targets).split())


def reached_from_lan(lab, targets):
    return set(in_lan(lab, sys.executable, ECHO, "ask", *targets).split())


def prepare_lan(lab):
    assert not in_lan(lab, "ip", "route", "show", "default")
    nic = json.loads(in_lan(lab, "ip", "-j", "route", "get", NODE2))[0]["dev"]
    for address in (f"{ROUTER}/24", f"{NAS}/24", f"{BMC}/24", f"{LINK_LOCAL}/32", f"{INTERNET}/32", f"{NAS6}/64"):
        in_lan(lab, "ip", "address", "replace", address, "dev", nic, "nodad")
    in_lan(lab, "ip", "route", "replace", "172.20.20.0/24", "via", "172.31.21.11")
    for node in NODES:
        lab.ssh(node, f"cat >{ECHO_ON_HOSTS}", given=ECHO.read_text())
        lab.ssh(node, f"ip route replace {LINK_LOCAL} via {ROUTER} && ip route replace {INTERNET} via {ROUTER}")
    lab.ssh("node2", f"ip address add {NODE2_6}/64 dev br-lan nodad")
    lab.ssh("node2", "systemd-run -q python3", ECHO_ON_HOSTS, "serve", *both(NODE2), *both(NODE2, 53), *both(NODE2_6))


def launch_guests(lab):
    for name, (network, address) in (GUESTS | {"in-lan": ("home", "172.31.21.77")}).items():
        fixed = f"-d eth0,ipv4.address={address}" if network == "shop" else ""
        launch_containers(lab, **{name: f"--network {network} --storage local --target node1 {fixed}"})
        connect(lab, name, address)
    for name in ("tenant", "on-bridge"):
        lab.ssh("node1", "systemd-run -q", inside(lab, name), "python3", ECHO_ON_HOSTS, "serve", *both(GUESTS[name][1]))


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    directory = tmp_path_factory.mktemp("shared")
    (directory / "bmc.secret").touch(mode=0o600)
    (directory / "bmc.secret").write_text("secret\n")
    for lab in built_by_the_release("shared", write(directory / "my.yaml", CLUSTER)):
        prepare_lan(lab)
        served = {one for one in EVERYTHING if NODE2 not in one} | both(NAS6)
        argv = ["ip", "netns", "exec", lab_namespace(lab.name), sys.executable, ECHO, "serve", *served]
        with subprocess.Popen(argv) as server:
            try:
                launch_guests(lab)
                yield lab
            finally:
                server.kill()


def forges_a_host(lab):
    """Return whether the NAS gets a packet from the guest in the LAN that has the address of a host."""
    table = "table ip seen; delete table ip seen; table ip seen { chain input { type filter hook input priority 0; "
    in_lan(lab, "nft", f"{table}ip saddr {NODE2} udp dport 7001 counter; }}; }}")
    send = (
        "import socket; one = socket.socket(type=socket.SOCK_DGRAM); one.setsockopt(0, socket.IP_TRANSPARENT, 1); "
        f'one.bind(("{NODE2}", 0)); one.sendto(b"x", ("{NAS}", 7001))'
    )
    guest = inside(lab, "in-lan")
    lab.ssh("node1", f"{guest} ping -c1 -w10 {NAS} && {guest} python3 -c '{send}' && {guest} ping -c1 -w10 {NAS}")
    return "packets 0 " not in in_lan(lab, "nft", "list", "table", "ip", "seen")


def takes_foreign_route(lab):
    """Let node2 announce an address outside the mesh, and return whether node1 installs a route to it."""
    foreign = "203.0.113.99"
    lab.ssh("node2", f"ip address add {foreign}/32 dev lo")
    lab.ssh("node2", f"vtysh -c configure -c 'interface lo' -c 'ip ospf area 0.0.0.0 {foreign}'")
    until(lab, "node1", f"vtysh -c 'show ip route ospf' | grep {foreign} && sleep 1", 30)
    installed = bool(lab.ssh("node1", f"ip route show {foreign}"))
    lab.ssh("node2", f"vtysh -c configure -c 'interface lo' -c 'no ip ospf area 0.0.0.0 {foreign}'")
    lab.ssh("node2", f"ip address del {foreign}/32 dev lo")
    return installed


def test_the_earlier_release_leaves_everything_open(lab):
    """This is also the control: each target has a listener, and a route leads to it."""
    assert {name: reached(lab, name) for name in GUESTS} == dict.fromkeys(GUESTS, EVERYTHING)
    for name in ("owner", "tenant"):
        assert reached(lab, name, OVER_IPV6) == OVER_IPV6
    assert reached_from_lan(lab, both("172.20.20.10")) == both("172.20.20.10")
    assert forges_a_host(lab)
    assert takes_foreign_route(lab)
    assert "meshctl bootstrap" in issues(lab, 60)["ospf-not-signed"]["fix"]


def test_the_plan_names_the_traffic_that_stops(lab):
    held = f'import socket, time; held = socket.create_connection(("{NODE2}", 22)); time.sleep(100)'
    lab.ssh("node1", f"systemd-run -q {inside(lab, 'owner')} python3 -c '{held}'")
    notes = " ".join(json.loads(lab.call("--output=json", "plan", lab.topology).stdout)["notes"])
    for words in (
        "instances behind NAT will no longer reach the BMCs",
        "all instances in nat1, shop, the project blog count as tenants",
        "is connected to port 22 of node2",
        "will reach instances on nat0, nat1 only through forwards",
    ):
        assert words in notes


def test_the_takeover_loses_no_packet_although_one_host_signs_late(lab):
    before = {name: process_id(lab, "node1", name) for name in GUESTS}
    lab.ssh("node3", "sh -e", given=LATE_RELOAD)
    lab.ssh("node1", "cat >/root/writer.py", given=WRITER)
    lab.ssh("node1", "systemd-run -u writer -p StandardOutput=truncate:/run/writes python3 /root/writer.py")
    lab.ssh("node1", "systemd-run -u pings -p StandardOutput=truncate:/run/pings ping -i 0.1 10.50.21.3")
    lab.ok("bootstrap", lab.topology, "--yes", timeout=1200)
    answered = sorted(map(int, re.findall(r"seq=(\d+) ttl", lab.ssh("node1", "systemctl stop pings; cat /run/pings"))))
    assert len(answered) == answered[-1] > 100
    assert {name: process_id(lab, "node1", name) for name in GUESTS} == before
    for node in NODES:
        assert "authentication key-chain meshctl" in lab.ssh(
            node, "vtysh -c 'show running-config' | grep -v key-string"
        )
        assert not lab.ssh(node, f"ip route show metric {HELD_METRIC}")
    lab.ssh("node3", "rm /run/systemd/system/frr.service.d/zz-late.conf && systemctl daemon-reload")
    assert lab.bootstrap()["changed"] == 0


def test_guests_reach_neither_hosts_nor_bmcs_and_tenants_no_private_address(lab):
    expected = dict.fromkeys(GUESTS, OPEN | PRIVATE)
    expected |= {"tenant": OPEN, "tenant-on-bridge": OPEN - both(ROUTER, 53)}  # A bridge has its own name server.
    assert {name: reached(lab, name) for name in GUESTS} == expected
    assert (reached(lab, "owner", OVER_IPV6), reached(lab, "tenant", OVER_IPV6)) == (both(NAS6), set())
    pings = (lab.there("node1", f"{inside(lab, 'tenant')} ping -c1 -w3 {address}") for address in (ROUTER, NAS))
    assert [one.returncode for one in pings] == [0, 1]


def test_the_lan_reaches_a_forward_but_does_not_route_into_a_bridge(lab):
    assert reached_from_lan(lab, both(FORWARD) | both("172.20.20.10")) == both(FORWARD)
    assert set(lab.ssh("node3", "python3", ECHO_ON_HOSTS, "ask", *both(FORWARD)).split()) == both(FORWARD)
    assert reached(lab, "owner", both(FORWARD)) == both(FORWARD)


def test_a_guest_in_the_lan_cannot_use_the_address_of_a_host(lab):
    assert not forges_a_host(lab)


def test_ospf_installs_no_route_outside_the_mesh(lab):
    assert not takes_foreign_route(lab)


def test_a_network_that_a_tenant_creates_is_limited_without_a_bootstrap(lab):
    settings = "ipv4.address=10.20.6.1/24 ipv4.nat=true"
    lab.ssh("node1", f"incus network create --project blog later --type ovn {settings} </dev/null")
    lab.ssh("node1", "incus launch -q --project blog obedient later -n later --target node1 </dev/null")
    connect(lab, "later", project="blog")
    assert reached(lab, "later", project="blog") == OPEN


def test_a_flushed_firewall_returns_by_itself(lab):
    # Only the tables of the lab's stand-in for Open vSwitch are put back.
    lab.ssh("node2", "for table in 'netdev lab' 'inet lab'; do nft list table $table; done >/run/tables")
    lab.ssh("node2", "nft -f /etc/nftables.conf && nft -f /run/tables")
    until(lab, "node2", "nft list table inet meshctl && nft list chain bridge meshctl forward", 20)
    lab.ssh("node2", "systemctl stop meshctl-firewall")
    assert "the packet filter lets outside machines" in lab.call("doctor", lab.topology, "--timeout=60").stdout
    lab.ssh("node2", "systemctl start meshctl-firewall")


def test_the_list_of_clients_admits_a_network(lab):
    router = lab.ssh("node1", "incus network get shop volatile.network.ipv4.address").strip()
    write(lab.topology, CLUSTER | {"firewall": {"clients": [router]}})
    lab.bootstrap()
    assert (reached(lab, "tenant"), reached(lab, "owner")) == (EVERYTHING, OPEN | PRIVATE)


def test_a_client_from_before_the_takeover_writes_to_osds_that_only_encrypt(lab):
    def writes():
        return int(lab.ssh("node1", "tail -n1 /run/writes"))

    for node in NODES:
        lab.ssh(node, "systemctl restart ceph-osd.target")
        until(lab, node, "ceph osd stat | grep '3 up' && ceph pg stat | grep -vE 'peering|degraded|undersized'", 180)
        before = writes()
        wait_for("further writes", lambda before=before: writes() > before + 32, 120)
    assert lab.ssh("node1", "ceph tell 'osd.*' config get ms_service_mode").count('"secure"') == 3
    lab.ssh("node1", "systemctl stop writer && rbd rm --no-progress incus/writer")


def test_doctor_names_the_reboots_that_finish_the_encryption(lab):
    lab.ssh("node1", f"incus delete -f {' '.join(GUESTS)} in-lan && incus delete -f --project blog later")
    follow(lab, "node1", issues(lab, 60)["ceph-encryption-pending"]["fix"], "--yes")
    assert not issues(lab, 60).keys() & {"ceph-encryption-pending", "ospf-not-signed"}
