"""Changed and deleted keys have the class that topology.md gives them, on a cluster with running instances."""

import json
import os
from functools import reduce
from pathlib import Path

import pytest
import yaml

from tests.lab.advice import doctor, follow, refusal
from tests.lab.conftest import running_lab
from tests.lab.guests import wait_for
from tests.lab.network.outside_network import outside, page_from_outside
from tests.lab.servers import address, fetches, launch_servers, succeeds
from tests.lab.steps import NODES, TRIANGLE_TEXT, output_of

pytestmark = [pytest.mark.lab, pytest.mark.long]

NETWORK = ("--only", "links", "incus_network")
DATABASE = "nodes: {node3: {disks: [{path: /dev/sdb, db: /dev/sdc}]}}\n"
DMZ = "dmz: {type: physical, nic: eth4, gateway: 198.18.0.1/24, range: 198.18.0.50-198.18.0.99}"
FULL = """
uplink: {dns: [203.0.113.53], routes: [198.51.100.0/24], gateway6: "2001:db8:7::1/64"}
nodes: {node1: {disks: [{path: /dev/sdb, primary_affinity: 0.5}]}}
ceph: {scrub: 22:00-06:00, pools: {incus: {quota: 5GiB, bulk: false}}, gateway: {nodes: [node1]}}
incus:
  zone_transfers: 5353
  config: {images.remote_cache_expiry: 3, images.auto_update_interval: 9}
  storage: {fast: {driver: dir, config: {rsync.bwlimit: 9MiB}}}
  acls: {web: {ingress: [{action: allow, protocol: tcp, destination_port: 80}], egress: [{action: allow}]}}
  zones: {example.net: {records: {www: [A 203.0.113.50]}}}
  networks:
    db: {address: 10.20.2.1/24, address6: "fd00:2::1/64"}
    web:
      address: 10.20.1.1/24
      acls: [web]
      zone: example.net
      peers: [db]
      forwards:
        203.0.113.50: 10.20.1.10
        203.0.113.51: {target: 10.20.1.10, ports: ["tcp 22 -> 10.20.1.11"]}
      load_balancers: {203.0.113.52: ["tcp 80 -> 10.20.1.10"]}
  profiles: {more: {config: {environment.A: b}, devices: {etc: {type: disk, source: /etc, path: /mnt}}}}
  groups: {two: [node1, node2]}
  projects:
    shop: {pools: [local], groups: [two], limits: {memory: 4GiB}, profiles: {default: {config: {user.a: b}}}}
"""
LESS = """
incus:
  storage: {fast: {driver: dir}}
  zones: {example.net: {}}
  networks:
    db: {address: 10.20.2.1/24}
    web: {address: 10.20.1.1/24, forwards: {203.0.113.51: ["tcp 8081 -> 10.20.1.10"]}}
  profiles: {more: {}}
  projects: {shop: {pools: [local], limits: {memory: 4GiB}, instance: {memory: 2GiB}}}
"""
TRACES = {
    "incus network show UPLINK": ["203.0.113.53", "198.51.100.0", "2001:db8:7"],
    "incus network show db": ["fd00:2::1"],
    "incus network peer list web": ["db"],
    "incus network zone record list example.net": ["www"],
    "incus config show": ["remote_cache_expiry"],
    "incus storage show fast": ["9MiB"],
    "incus project show shop": ["groups: two"],
    "incus profile show default --project shop": ["user.a", "memory: 1GiB"],
    "incus exec -T www -- sh -c 'env; cat /proc/mounts'": ["A=b", " /mnt "],
    "ceph config dump; ceph osd dump": ["osd_scrub_begin_hour", "max_bytes", "primary_affinity 0.5"],
    "ss -Hltn": [":5353 ", ":7480 "],
}


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    topology = tmp_path_factory.mktemp("classes") / "my.yaml"
    topology.write_text(text(DATABASE + 'uplink: {gateway6: "2001:db8:7::1/64"}\nincus: {networks: {' + DMZ + "}}"))
    for lab in running_lab(f"keys{os.getpid()}", topology=str(topology)):
        apply(lab)
        launch_servers(lab, c1="--target node1", c2="--target node2")
        yield lab


def merged(base, edits):
    if not (isinstance(base, dict) and isinstance(edits, dict)):
        return edits
    return base | {key: merged(base.get(key), value) for key, value in edits.items()}


def text(edits):
    base = yaml.safe_load(TRIANGLE_TEXT) | {"incus": {"virtual_machines": False}}
    return yaml.safe_dump({key: value for key, value in merged(base, yaml.safe_load(edits)).items() if value})


def edit(lab, edits="{}"):
    Path(lab.topology).write_text(text(edits))


def apply(lab, edits="{}", *options):
    edit(lab, edits)
    return " ".join(lab.ok("bootstrap", lab.topology, "--yes", *options).split())


def answers(lab, place):
    return bool(page_from_outside(lab, place))


def assert_connected(lab, gateway="203.0.113.1"):
    wait_for("the download", lambda: fetches(lab, "c1", f"{address(lab, 'c2')}/large"), 60)
    wait_for("the gateway", lambda: succeeds(lab, "c1", f"ping -c 1 -W 1 {gateway}"), 60)


def traces(lab):
    told = {command: lab.ssh("node1", command) for command in TRACES}
    return [word for command, words in TRACES.items() for word in words if word in told[command]]


def test_what_cannot_be_changed_is_refused_also_in_a_limited_run(lab):
    edits = "mesh: {loopbacks: 10.60.1.0/24}\nincus: {port: 9443}"
    Path(lab.topology).write_text(text(edits).replace("node3", "store3"))
    runs = [lab.call("plan", lab.topology), lab.call("bootstrap", lab.topology, "--yes", "--only", "links", "firewall")]
    edit(lab)
    assert [run.returncode for run in runs] == [4, 6]
    for output in map(output_of, runs):
        assert "loopback address is 10.50.1.1, and cannot be changed" in output
        assert "back to 8443" in output
        assert "Change the name back to node3" in output
        assert "away" not in output
    lab.ok("verify", lab.topology)


def test_a_lower_mtu_names_the_instances_to_restart(lab):
    lab.ssh("node1", "incus delete -f c1 c2")
    apply(lab, "mesh: {mtu: 9000}", *NETWORK)
    launch_servers(lab, c1="--target node1", c2="--target node2")
    edit(lab)
    assert "`incus restart c1 && incus restart c2`" in output_of(lab.call("plan", lab.topology))
    assert "incus restart c1" in apply(lab, "{}", *NETWORK)
    assert not fetches(lab, "c1", f"{address(lab, 'c2')}/large")
    issues = doctor(lab, 30)["issues"]
    assert [one["issue"] for one in issues] == ["instance-mtu-too-large"] * 2
    for issue in issues:
        lab.ssh("node1", issue["fix"].split("`")[1])
    wait_for("the download", lambda: fetches(lab, "c1", f"{address(lab, 'c2')}/large"), 30)
    lab.ok("status", lab.topology, "--timeout=30")
    apply(lab)  # Only a complete run forgets the earlier topologies.


def test_deleted_lines_are_taken_back(lab):
    apply(lab, FULL)
    launch_servers(lab, www="-n web -d eth0,ipv4.address=10.20.1.10 -p default -p more")
    doors = ("203.0.113.50", "203.0.113.51", "203.0.113.52", "203.0.113.51:8081")
    wait_for("the forwards", lambda: [answers(lab, one) for one in doors] == [True, True, True, False], 60)
    assert traces(lab) == [word for words in TRACES.values() for word in words]
    lab.ssh("node1", "incus config set images.auto_update_interval=12; incus stop c1 c2")
    apply(lab, LESS, "--only", "handover")  # as if a run had ended after it stored the new topology
    told = apply(lab, LESS)
    lab.ssh("node1", "incus start c1 c2")
    assert "ceph.pools.incus.bulk was deleted from the topology, but stays" in told
    assert [answers(lab, one) for one in doors] == [False, False, False, True]
    lab.ssh("node1", told.split("apply the change to the profile more: ")[1].split("`")[1])
    assert traces(lab) == []
    assert lab.ssh("node1", "incus config get images.auto_update_interval") == "12\n"
    assert "earlier" not in lab.ssh("node1", "ceph config-key ls")
    lab.ok("plan", lab.topology)


def test_another_subnet_is_refused_until_the_advice_was_followed(lab):
    moved = LESS.replace("10.20.1.10", "10.30.1.2").replace("10.20.1.1/", "10.30.1.1/")
    edit(lab, moved)
    found = refusal(lab, "--only", "links")
    assert "has the address 10.20.1.1/24" in found["what"]
    follow(lab, "node1", found["advice"])
    apply(lab, moved, *NETWORK)
    lab.ssh("node1", "incus start www")
    wait_for("the forward", lambda: answers(lab, "203.0.113.51:8081"), 60)
    apply(lab, "{}", *NETWORK)
    assert not answers(lab, "203.0.113.51:8081")
    lab.ssh("node1", "incus delete -f www && incus network delete web && incus network delete db")


def test_a_certificate_loses_its_access_with_its_type_or_its_line(lab):
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-384 -nodes -keyout k -subj /CN=x"
    entry = {"certificate": lab.ssh("node1", f"{request} | tee c"), "projects": "all"}
    ask = r"printf 'GET /1.0/profiles HTTP/1.0\r\n\r\n' | openssl s_client -quiet -cert c -key k 10.50.1.1:8443"
    seen = []
    for certificates in ({"a": entry}, {"a": entry | {"type": "metrics"}}, {"a": entry}, {}):
        apply(lab, json.dumps({"incus": {"certificates": certificates}}), "--only", "incus_projects")
        seen.append(lab.there("node1", ask).stdout.split()[1])
    assert seen == ["200", "403", "200", "403"]


REFUSED_EDITS = {
    "name": {"cluster: other": "is called triangle"},
    "several roles": {
        "incus: {network: lan}": "incus.network is overlay",
        "incus: {uplink: WAN}": "incus.uplink is UPLINK",
        "incus: {remote_pool: ceph}": "incus.remote_pool is remote",
        "incus: {local_pool: disk}": "incus.local_pool is local",
        "ovn: {southbound_port: 7642}": "listens on pssl:6642",
        "nodes: {node2: {disks: [{path: /dev/sdb, encrypted: true}]}}": "encrypted: false",
    },
    "network": {
        "incus: {network_address: 10.9.0.1/24}": "has the address 10.158.0.1/24",
        "uplink:": "has the uplink UPLINK",
    },
    "pool": {"ceph: {pool: other}": "is on incus"},
    "raft": {"ovn: {northbound_raft_port: 7643}": "ssl:10.50.1.1:6643"},
}
"""Each group has edits that one run refuses together, with the words of each refusal."""


@pytest.mark.parametrize("group", REFUSED_EDITS)
def test_a_refusal_names_the_present_value(lab, group):
    edit(lab, yaml.safe_dump(reduce(merged, map(yaml.safe_load, REFUSED_EDITS[group]))))
    done = lab.call("-o", "json", "bootstrap", lab.topology, "--yes")
    assert done.returncode == 6, done.stdout + done.stderr
    report = json.loads(done.stdout)
    assert not report["changed"]
    for said in REFUSED_EDITS[group].values():
        assert any(said in problem["what"] for problem in report["problems"]), report["problems"]


def test_the_uplink_moves_to_another_subnet(lab):
    outside(lab, "ip", "addr", "replace", "192.0.2.1/24", "dev", "uplink")
    apply(lab, "uplink: {gateway: 192.0.2.1/24, range: 192.0.2.100-192.0.2.199}", *NETWORK)
    assert_connected(lab, "192.0.2.1")
    assert outside(lab, "ping", "-c", "3", "192.0.2.100").returncode == 0
    assert outside(lab, "ping", "-c", "1", "-W", "2", "203.0.113.100").returncode == 1
    apply(lab, "{}", *NETWORK)
    assert_connected(lab)


def test_the_uplink_follows_a_renamed_nic(lab):
    for old, new in (("eth3", "wan"), ("wan", "eth3")):
        for node in NODES:
            lab.ssh(node, f"ip link set {old} down && ip link set {old} name {new} && ip link set {new} up")
        apply(lab, f"uplink: {{nic: {new}}}", *NETWORK, "gateway_watch")
        assert_connected(lab)


def test_the_uplink_gets_into_a_bridge_and_out_of_it_as_advised(lab):
    edit(lab, "uplink: {bridge: br-up}")
    for _ in range(3):
        found = refusal(lab, "--only", "links")
        follow(lab, found["host"], found["advice"])
    for edits in ("uplink: {bridge: br-up}", "{}"):
        apply(lab, edits, *NETWORK)
        assert "node3" in lab.ssh("node1", "incus info --target node3"), "Incus has not reconnected after the restart"
        assert_connected(lab)


def test_a_network_gets_its_first_uplink_and_then_another(lab):
    """Every host has to be connected to the uplink, because each may become the gateway."""
    edits = "incus: {networks: {" + DMZ + ", inner: {address: 10.40.0.1/24, uplink: %s}}}"
    outside(lab, "ip", "addr", "replace", "198.18.0.1/24", "dev", "uplink")
    apply(lab, edits % "none", *NETWORK)
    launch_servers(lab, c3="-n inner --target node3")
    for uplink, gateway in (("UPLINK", "203.0.113.1"), ("dmz", "198.18.0.1")):
        apply(lab, edits % uplink, *NETWORK)
        for node in NODES:
            assert f"{uplink}:" in lab.ssh(node, "ovs-vsctl get open . external_ids:ovn-bridge-mappings")
        wait_for("the gateway", lambda to=gateway: succeeds(lab, "c3", f"ping -c 1 -W 1 {to}"), 60)
    edit(lab, edits % "UPLINK, nat: false" + "\nuplink: {routes: [10.40.0.0/24]}")
    assert "incus stop --project default c3" in refusal(lab)["advice"]
    lab.ssh("node1", "incus delete -f c3 && incus network delete inner && incus network delete dmz")


@pytest.mark.parametrize(
    "edits",
    [
        "{mesh: {links: 192.168.12.0/24}, ospf: {area: 0.0.0.1, hello: 2, dead: 8}, bfd: {multiplier: 5}}",
        "{incus: {api: mesh, healing: false}, firewall: {enabled: false}}",
        "{}",
    ],
)
def test_instances_keep_running_through_an_edit_of_the_mesh(lab, edits):
    before = lab.ssh("node1", "incus list -f csv -c np")
    apply(lab, edits)
    assert_connected(lab)
    assert lab.ssh("node1", "incus list -f csv -c np") == before


def test_clients_reach_a_host_at_its_new_address(lab):
    lab.ssh("node3", "ip addr replace 172.31.0.33/24 dev eth0")
    apply(lab, "nodes: {node3: {address: 172.31.0.33}}", "--accept-new-host-keys")
    assert outside(lab, "bash", "-c", ": </dev/tcp/172.31.0.33/8443").returncode == 0
    apply(lab)


def test_an_osd_gets_a_database_device_as_advised(lab):
    edit(lab, DATABASE)
    follow(lab, "node3", refusal(lab)["advice"], "--yes", "node3:/dev/sdb")
    assert lab.ssh("node1", "ceph osd metadata").count('"bluefs_dedicated_db": "1"') == 1
    assert lab.bootstrap()["ok"]


def test_encryption_names_the_reboots_that_it_needs(lab):
    edits = DATABASE + "ceph: {encryption: true}"
    edit(lab, edits)
    notes = json.loads(lab.call("-o", "json", "plan", lab.topology).stdout)["notes"]
    apply(lab, edits)
    assert "ceph.encryption" in lab.call("status", lab.topology, "--timeout=30").stdout
    lab.ssh("node1", "incus delete -f c1 c2")
    follow(lab, "node1", next(one for one in notes if "ceph.encryption" in one), "--yes")
    assert "reboot due" not in lab.call("status", lab.topology, "--timeout=30").stdout
    assert lab.ssh("node1", "ceph tell 'osd.*' config get ms_cluster_mode").count('"secure"') == 3
