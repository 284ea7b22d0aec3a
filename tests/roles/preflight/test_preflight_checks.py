"""Every fault that preflight names, on facts of a real lab host with one thing changed."""

import json
import re
import shutil
import subprocess
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

import pytest

from meshctl.contract.role import Problem
from meshctl.errors import HostsError
from meshctl.host.fake import FakeHost
from meshctl.host.views import ReadOnlyHost
from meshctl.roles.preflight import checks, clocks, disks, lan, nics, overlaps, packet_rules, releases
from meshctl.roles.preflight.parse import HostFacts, Nic, Space, host_facts
from meshctl.roles.preflight.parse import nics as parsed_nics
from meshctl.roles.preflight.role import SCRIPT, Preflight
from meshctl.services.ceph.fsid import common
from meshctl.services.disks import Label, Part
from meshctl.services.network.firewall import rulesets
from meshctl.services.network.management import REACHED
from meshctl.services.network.policyrules import Detour
from meshctl.topology import Disk, Topology
from tests.clusters import cluster_of
from tests.roles import golden

DATA = Path(__file__).parent / "data"
FSID = "3f6f9e0a-1b7c-4a54-9a3a-0d5e2c1b7a11"
GIB = 1 << 30
DISK = "sh -s -- /dev/sdb"
WAYS = "sh -c ip -j * rule show*"


def data(name: str) -> str:
    return (DATA / f"{name}.txt").read_text()


@pytest.fixture
def facts() -> HostFacts:
    """A host with nothing to complain about."""
    found = host_facts(data("empty"))
    return replace(found, spaces=(Space("/", 100 * GIB, 80 * GIB),))


def faults(mesh: Topology, facts: HostFacts) -> list[Problem]:
    node = mesh.nodes[0]
    found = [*checks.system_problems(mesh, node, facts), *nics.check(mesh, node, facts), *disks.check(node, facts)]
    assert all(problem.final and problem.command and problem.advice for problem in found)
    return found


def with_nic(facts: HostFacts, name: str, **changes: object) -> HostFacts:
    known: Mapping[str, Nic] = facts.nics or {}
    blank = Nic(name, "02:00:00:00:00:01", max_mtu=0, addresses=())
    return replace(facts, nics={**known, name: replace(known.get(name, blank), **changes)})  # type: ignore[arg-type]


def test_fit_host(mesh: Topology, facts: HostFacts) -> None:
    assert faults(mesh, facts) == []


@pytest.mark.parametrize(
    ("changes", "what"),
    [
        ({"uid": 1000}, "meshctl does not have root privileges"),
        ({"systemd": False}, "the host does not run systemd"),
        ({"os_version": "11"}, "the operating system is not supported"),
        ({"cpu": frozenset({"ssse3"})}, "Ceph would crash on this CPU (illegal instruction)"),
        ({"hostname": "node2"}, "172.31.0.11 is another node's address"),
        ({"spaces": (Space("/", 20 * GIB, GIB),)}, "too little free space on /"),
        ({"spaces": (Space("/", 1000 * GIB, 40 * GIB),)}, "too little free space on /"),
        ({"nics": None}, "there is no `ip` command"),
    ],
)
def test_unfit_host(mesh: Topology, facts: HostFacts, changes: dict[str, object], what: str) -> None:
    [problem] = faults(mesh, replace(facts, **changes))  # type: ignore[arg-type]
    assert problem.what == what


def test_memory_that_is_needed_is_itemised(mesh: Topology, facts: HostFacts) -> None:
    [problem] = faults(mesh, replace(facts, memory=GIB))
    assert problem.what == "too little memory for the daemons"
    assert problem.expected == (
        "2046 MiB (system, FRR, OVS and OVN 400, ceph-mon 100, ceph-mgr 400, Incus 250, 1 OSDs 896)"
    )


def test_signed_ospf_needs_a_newer_frr_than_debian_12_has(mesh: Topology, facts: HostFacts) -> None:
    signed = replace(mesh, ospf=mesh.ospf.model_copy(update={"authentication": "hmac-sha-256"}))
    assert faults(signed, facts) == faults(mesh, replace(facts, os_version="12")) == []
    (problem,) = faults(signed, replace(facts, os_version="12", ours=frozenset()))
    assert "cannot sign" in problem.what
    assert faults(signed, replace(facts, os_version="12", ours=frozenset({"10.50.1.1"}))) == []  # it does already


def test_supported_systems_are_listed(mesh: Topology, facts: HostFacts) -> None:
    [problem] = faults(mesh, replace(facts, os_id="fedora", os_title="Fedora Linux 43"))
    assert (problem.expected, problem.seen) == (
        "Debian 13, Debian 12, Debian testing (forky), Ubuntu 26.04 LTS, Ubuntu 24.04 LTS, Ubuntu 22.04 LTS",
        "Fedora Linux 43",
    )


def test_missing_nic(mesh: Topology, facts: HostFacts) -> None:
    left = {name: nic for name, nic in (facts.nics or {}).items() if name not in {"eth2", "eth3"}}
    found = {problem.what for problem in faults(mesh, replace(facts, nics=left))}
    assert found == {
        "there is no NIC eth2 for the cable node1:eth2 <-> node3:eth1",
        "there is no NIC eth3 for the uplink",
    }


def test_a_nic_with_another_name_since_an_upgrade(mesh: Topology, facts: HostFacts) -> None:
    """Known by its address; on a host that has no record yet, by what udev adds to a name."""
    node = replace(mesh.nodes[0], uplink_nic="enp2s0")
    left = {name: nic for name, nic in (facts.nics or {}).items() if name not in {"eth1", "eth3"}}
    now = replace(facts, nics=left, known={"eth1": "02:00:00:00:00:07"})
    now = with_nic(with_nic(now, "enp1s0f1", mac="02:00:00:00:00:07"), "eno1", altnames=("enp2s0",))
    found = list(nics.check(mesh, node, now))
    assert [one.what for one in found] == ["the NIC eth1 is now named enp1s0f1", "the NIC enp2s0 is now named eno1"]
    assert "`- node1:enp1s0f1 <-> node2:eth2`" in found[0].advice
    unrecorded = with_nic(replace(facts, nics=left), "eth1np0")
    assert "eth1np0" in [one.seen for one in nics.check(mesh, mesh.nodes[0], unrecorded)]


def test_nic_that_can_not_do_the_mtu(mesh: Topology, facts: HostFacts) -> None:
    [problem] = faults(mesh, with_nic(facts, "eth1", max_mtu=1400))
    assert (problem.expected, problem.seen) == ("1500", "at most 1400")


def test_nic_with_another_mac(mesh: Topology, facts: HostFacts) -> None:
    node = mesh.nodes[0]
    pinned = replace(node, ports=(replace(node.ports[0], mac="02:aa:aa:aa:aa:aa"), *node.ports[1:]))
    [problem] = nics.check(mesh, pinned, facts)
    assert problem.what == "eth1 does not have the configured MAC address"


def test_management_address_on_a_cable(mesh: Topology, facts: HostFacts) -> None:
    moved = with_nic(with_nic(facts, "eth0", addresses=()), "eth1", addresses=("172.31.0.11",))
    [problem] = faults(mesh, moved)
    assert problem.what == "the management address is on a NIC of the mesh"


def test_management_nic_of_another_name(mesh: Topology, facts: HostFacts) -> None:
    [problem] = faults(mesh, with_nic(with_nic(facts, "eth0", addresses=()), "eno1", addresses=("172.31.0.11",)))
    assert problem.advice == "Set `management_nic: eno1` for node1."


def test_management_address_on_the_uplink(mesh: Topology, facts: HostFacts) -> None:
    [problem] = faults(mesh, with_nic(with_nic(facts, "eth0", addresses=()), "eth3", addresses=("172.31.0.11",)))
    assert problem.what == "the management address is on the uplink's NIC"
    assert problem.advice.startswith("Set `management_nic: eth3` for node1.")


@pytest.mark.parametrize(("management_nic", "key"), [("eth0", "`uplink_nic`"), ("eno1", "`management_nic`")])
def test_a_missing_uplink_nic_is_corrected_where_its_name_comes_from(mesh, facts, management_nic, key) -> None:
    node = replace(mesh.nodes[0], management_nic=management_nic, uplink_nic="eno1")
    (problem,) = [one for one in nics.check(mesh, node, facts) if one.what == "there is no NIC eno1 for the uplink"]
    assert problem.advice.startswith(f"Set {key} for node1")


def test_instances_leave_by_the_bridge_that_has_the_hosts_address(mesh: Topology, facts: HostFacts) -> None:
    node = replace(mesh.nodes[0], management_nic="br0", uplink_nic="br0")
    shared = replace(mesh, nodes=(node, *mesh.nodes[1:]))
    own = {"addresses": ("172.31.0.11",), "static": ("172.31.0.11/24",)}
    moved = replace(with_nic(facts, "eth0", addresses=(), static=()), ours=frozenset())
    assert faults(shared, with_nic(moved, "br0", kind="bridge", **own)) == []
    (problem,) = faults(shared, with_nic(moved, "br0", kind="bond", **own))
    assert (problem.refused, problem.seen) == (True, "bond")


async def test_addresses_that_somebody_has_are_not_taken(facts: HostFacts) -> None:
    home, bare = golden.topology("home-lan"), replace(facts, ours=frozenset())
    host = FakeHost("node1").on("perl - eth0 172.31.13.200,*,172.31.13.239 *", "172.31.13.204 02:00:00:00:00:07\n")
    (problem,) = await lan.problems(cluster_of(home, {"node1": host}), {"node1": bare})
    assert (problem.refused, problem.seen) == (True, "172.31.13.204 (02:00:00:00:00:07)")
    assert "Set `range: 172.31.13.205-172.31.13.239`, which is free." in problem.advice
    assert (
        await lan.problems(cluster_of(home, {"node1": FakeHost("node1")}), {"node1": facts}) == []
    )  # OVN's own by now


def test_an_uplink_that_is_pinned_may_have_another_name(mesh: Topology, facts: HostFacts) -> None:
    def pinned(mac: str) -> Topology:
        node = replace(mesh.nodes[0], uplink_nic="lan1", pins=(("lan1", mac),))
        return replace(mesh, nodes=(node, *mesh.nodes[1:]))

    assert faults(pinned(facts.nics["eth3"].mac), facts) == []
    (problem,) = faults(pinned("02:00:00:00:00:77"), facts)
    assert (problem.what, problem.seen) == ("lan1 does not have the configured MAC address", "no NIC with that address")


def test_who_shares_the_lan_with_a_dhcp_server_is_told(facts: HostFacts) -> None:
    home = golden.topology("home-lan")
    bare = with_nic(replace(facts, ours=frozenset()), "eth0", addresses=("172.31.13.11",), static=())
    assert "keep uplink.range (172.31.13.200-172.31.13.239) out" in next(lan.notes(home, home.nodes[0], bare))
    stated = with_nic(bare, "eth0", static=("172.31.13.11/24",))
    assert [*lan.notes(home, home.nodes[0], stated), *lan.notes(home, home.nodes[0], facts)] == []
    named = replace(home.nodes[0], management="node1.example.net")
    assert not lan.in_lan(home, named), "not known before its name is looked up"


def test_management_address_behind_translation(mesh: Topology, facts: HostFacts) -> None:
    hidden = with_nic(facts, "eth0", addresses=("10.0.2.15",))
    assert faults(mesh, hidden) == []
    assert "no NIC has the address 172.31.0.11, so the host appears to be behind NAT" in nics.notes(
        mesh.nodes[0], hidden
    )


def test_management_address_inside_the_mesh(mesh: Topology, facts: HostFacts) -> None:
    inside = replace(mesh.nodes[0], management="10.50.1.200")
    assert [p.what for p in nics.check(mesh, inside, facts)] == ["the management address is inside the mesh"]


def test_a_network_in_use_is_not_taken_over(mesh: Topology, facts: HostFacts) -> None:
    made = with_nic(with_nic(facts, "eth1", static=("10.9.13.2/30",)), "lo", static=("10.9.9.3/32", "10.50.1.1/32"))
    [problem] = faults(mesh, replace(made, ours=frozenset()))
    assert problem.refused
    assert problem.seen == "10.9.9.3/32 on lo, 10.9.13.2/30 on eth1"
    assert "ip addr del 10.9.9.3/32 dev lo; ip addr del 10.9.13.2/30 dev eth1" in problem.advice
    assert faults(mesh, replace(made, ours=frozenset({"10.50.1.1"}))) == []  # a node already


def test_a_lease_is_no_network_in_use() -> None:
    entry = {"local": "192.0.2.7", "prefixlen": 24, "scope": "global"}
    given = [{"ifname": "eth3", "addr_info": [{**entry, "dynamic": True}]}, {"ifname": "eth4", "addr_info": [entry]}]
    found = parsed_nics(json.dumps(given)) or {}
    assert [nic.static for nic in found.values()] == [(), ("192.0.2.7/24",)]


def test_a_host_with_something_under_its_name_is_not_renamed(mesh: Topology, facts: HostFacts) -> None:
    used = replace(facts, hostname="pve1", hostname_paths=("/etc/corosync/corosync.conf",), ours=frozenset())
    [problem] = faults(mesh, used)
    assert (problem.refused, problem.seen) == (True, "/etc/corosync/corosync.conf")
    assert "hostnamectl set-hostname node1" in problem.advice
    [problem] = faults(mesh, replace(used, hostname="node1.example.net"))
    assert problem.advice.startswith("If that data is no longer needed, rename")
    assert faults(mesh, replace(used, hostname="node1")) == []
    node = replace(used, ours=frozenset({"10.50.1.1"}))  # one that DHCP has renamed
    assert faults(mesh, node) == []
    assert faults(mesh, replace(node, hostname_paths=("/var/lib/ceph/mon/ceph-pve1",)))
    assert faults(mesh, replace(facts, hostname="debian")) == []


def test_proxmox_is_recognised(mesh: Topology, facts: HostFacts) -> None:
    [problem] = faults(mesh, replace(facts, proxmox=True))
    assert (problem.refused, problem.what) == (True, "the host runs Proxmox VE")


def test_somebody_else_uses_the_mesh_prefix(mesh: Topology, facts: HostFacts) -> None:
    [problem] = faults(mesh, with_nic(facts, "virbr0", addresses=("192.168.11.254", "fe80::1")))
    assert (problem.what, problem.seen) == (
        "192.168.11.254 on virbr0 conflicts with the mesh",
        "192.168.11.254 on virbr0 (libvirt)",
    )


def test_a_network_around_the_mesh_is_noted(mesh: Topology, facts: HostFacts) -> None:
    """Docker's second pool begins with 192.168.0.0/20."""
    docker = with_nic(facts, "br-0123456789ab", addresses=("192.168.0.1",), static=("192.168.0.1/20",))
    assert faults(mesh, docker) == []
    [note] = overlaps.notes(mesh, mesh.nodes[0], docker.nics or {})
    assert note.startswith("the network 192.168.0.0/20 of br-0123456789ab (Docker) covers mesh.links 192.168.11.0/24, ")
    everything = with_nic(facts, "tunnels", static=("10.9.9.9/0",))
    assert not list(overlaps.notes(mesh, mesh.nodes[0], everything.nics or {}))


def test_a_dns_name_is_the_address_that_it_led_to(mesh: Topology, facts: HostFacts) -> None:
    node = replace(mesh.nodes[0], management="node1.lan")
    assert list(nics.check(mesh, node, replace(facts, reached="172.31.0.11"))) == []
    moved = with_nic(with_nic(facts, "eth0", addresses=()), "eno1", addresses=("172.31.0.11",))
    [problem] = nics.check(mesh, node, replace(moved, reached="172.31.0.11"))
    assert problem.advice == "Set `management_nic: eno1` for node1."
    [problem] = nics.check(mesh, node, replace(facts, reached="10.50.1.1"))
    assert problem.what == "the management address is inside the mesh"
    assert problem.advice.startswith("node1.lan resolves to a mesh address")
    assert list(nics.check(mesh, node, facts)) == []


@pytest.mark.parametrize("ours", [frozenset[str](), frozenset({"10.50.1.2"})])
def test_rules_of_a_vpn_are_seen_before_the_first_bootstrap(
    mesh: Topology, facts: HostFacts, ours: frozenset[str]
) -> None:
    """Afterwards the routes' gate tells where packets go."""
    looks = {node.name: packet_rules.HostRules((), ()) for node in mesh.nodes}
    looks["node2"] = packet_rules.HostRules((), (Detour("10.50.1.1", 5270, "52", "tailscale0"),))
    told = packet_rules.problems(mesh, looks, {node.name: replace(facts, ours=ours) for node in mesh.nodes})
    assert [problem.what for problem in told] == (
        [] if ours else ["a policy routing rule diverts packets for node1 from the mesh"]
    )


@pytest.mark.parametrize(("rule", "stops"), [("net/ipv4/conf/eth1/forwarding = 0", False), ("ip filter FORWARD", True)])
def test_forwarding_that_a_killed_run_left_off_is_for_the_next_to_switch_on(mesh, facts, rule, stops):
    look = packet_rules.HostRules(rulesets(f"now\nlost everything eth1 another\t{rule}\n"), ())
    new = {node.name: replace(facts, ours=frozenset()) for node in mesh.nodes}
    assert bool(list(packet_rules.problems(mesh, dict.fromkeys(new, look), new))) is stops


def test_address_of_a_former_topology_is_for_the_links_role_to_take_back(mesh: Topology, facts: HostFacts) -> None:
    moved = with_nic(facts, "eth7", addresses=("192.168.11.99",))
    assert faults(mesh, replace(moved, ours=moved.ours | {"192.168.11.99"})) == []


@pytest.mark.parametrize(
    ("capture", "seen"),
    [
        ("own-osd", f"an OSD of the Ceph cluster {FSID} (11111111-2222-4333-8444-555555555555)"),
        ("mounted-ext4", "mounted on /mnt; signatures: ext4"),
        ("partitioned", "signatures: dos"),  # As util-linux 2.38 prints a partition table.
    ],
)
def test_disk_with_anything_on_it(mesh: Topology, facts: HostFacts, capture: str, seen: str) -> None:
    [problem] = faults(mesh, replace(facts, disks=host_facts(data(capture)).disks))
    assert problem.seen == seen
    assert re.match(r"/dev/sdb \(unknown model, no serial number, [0-9.]+ GB\) is (not empty|in use)$", problem.what)
    assert problem.refused


def test_own_osd_is_welcome(mesh: Topology, facts: HostFacts) -> None:
    again = replace(facts, disks=host_facts(data("own-osd")).disks, fsid=FSID)
    assert faults(mesh, again) == []
    assert faults(mesh, replace(again, fsid="00000000-0000-0000-0000-000000000000"))


def test_osd_of_a_reinstalled_host_is_found_again_by_the_others_fsid(mesh: Topology, facts: HostFacts) -> None:
    again = replace(facts, disks=host_facts(data("own-osd")).disks)
    assert again.fsid is None
    assert list(disks.check(mesh.nodes[0], again, common([None, FSID, FSID]))) == []
    assert list(disks.check(mesh.nodes[0], again, common([None, FSID, "another"])))


@pytest.mark.parametrize(
    ("changes", "seen"),
    [
        ({"read_only": True}, "read-only"),
        ({"size": 0}, "a size of 0 bytes"),
        ({"readable": False}, "its first bytes can't be read"),
    ],
)
def test_unusable_disk(mesh: Topology, facts: HostFacts, changes: dict[str, object], seen: str) -> None:
    broken = {"/dev/sdb": replace(facts.disks["/dev/sdb"], **changes)}  # type: ignore[arg-type]
    [problem] = faults(mesh, replace(facts, disks=broken))
    assert problem.seen == seen


@pytest.mark.parametrize(("path", "seen"), [("/dev/sdx", "no such file"), ("/etc/fstab", "not a block device")])
def test_disk_that_is_not_there(mesh: Topology, facts: HostFacts, path: str, seen: str) -> None:
    node = replace(mesh.nodes[0], disks=(Disk.model_construct(path=path),))
    [problem] = disks.check(node, facts)
    assert seen in problem.seen


def test_disk_named_twice(mesh: Topology, facts: HostFacts) -> None:
    alias = "/dev/disk/by-id/x"
    both = {**facts.disks, alias: replace(facts.disks["/dev/sdb"], path=alias)}
    node = replace(mesh.nodes[0], disks=(Disk(path="/dev/sdb"), Disk(path=alias)))
    [problem] = disks.check(node, replace(facts, disks=both))
    assert problem.what == f"{alias} is the same disk as /dev/sdb"


def test_data_of_no_known_format_is_refused(mesh: Topology, facts: HostFacts) -> None:
    odd = {"/dev/sdb": replace(facts.disks["/dev/sdb"], unknown_data=True)}
    [problem] = faults(mesh, replace(facts, disks=odd))
    assert problem.refused
    assert problem.seen == "data in an unknown format (possibly an encrypted disk)"


def test_cloned_hosts_and_one_host_twice(facts: HostFacts) -> None:
    clone = {"node1": facts, "node2": replace(facts, boot_id="another")}
    assert ["The system disk was cloned" in p.advice for p in checks.cross_host_problems(clone)] == [True]
    same = {"node1": facts, "node2": facts}
    assert ["the same machine" in p.advice for p in checks.cross_host_problems(same)] == [True]


def test_another_architecture(facts: HostFacts) -> None:
    hosts = {n: replace(facts, machine_id=n) for n in ("node1", "node2", "node3")}
    hosts["node2"] = replace(hosts["node2"], architecture="aarch64")
    assert [(p.host, p.seen) for p in checks.cross_host_problems(hosts)] == [("node2", "aarch64")]


def test_round_trip_is_taken_out_of_the_offset() -> None:
    measured = clocks.offset(sent=100.0, started=110.2, ended=110.3, received=100.5)
    assert measured.seconds == pytest.approx(10.0)
    assert measured.error == pytest.approx(0.2)


@pytest.mark.parametrize(
    ("apart", "refused", "noted"), [(0.0, 0, 0), (0.03, 0, 0), (1.0, 0, 1), (-1.0, 0, 1), (9.0, 1, 0)]
)
def test_clock_of_one_host(apart: float, refused: int, noted: int) -> None:
    offsets = {name: clocks.Offset(100.0, 0.01) for name in ("node1", "node2")}
    offsets["node3"] = clocks.Offset(100.0 + apart, 0.01)
    assert (len(list(clocks.check(offsets))), len(list(clocks.notes(offsets)))) == (refused, noted)


def test_slow_connection_excuses_an_offset() -> None:
    offsets = {"node1": clocks.Offset(0, 0.01), "node2": clocks.Offset(0, 0.01), "node3": clocks.Offset(6.0, 2.0)}
    assert list(clocks.check(offsets)) == []


CPU, KVM = "sh -c *cpuinfo*", "vendor=GenuineIntel\nvmx\nkvm\n"


def host_with(name: str, output: str) -> FakeHost:
    """Return a host on which the script that collects the facts prints `output`."""
    return FakeHost(name).on("sh -s -- 10.*").on(WAYS, status=1).on(CPU, KVM).on("sh -s", output).on(DISK, output)


async def verify(mesh: Topology, hosts: list[FakeHost], **more: object) -> list[Problem]:
    cluster = cluster_of(mesh, {host.name: ReadOnlyHost(host) for host in hosts}, **more)
    return await Preflight(mesh, clock=lambda: 0.0).verify(cluster)


async def look(mesh: Topology, outputs: list[str]) -> tuple[list[Problem], list[str], list[FakeHost]]:
    fakes = [host_with(node.name, output) for node, output in zip(mesh.nodes, outputs, strict=True)]
    notes: list[str] = []
    return await verify(mesh, fakes, note=notes.append), notes, fakes


async def test_all_findings_of_all_hosts_come_at_once(mesh: Topology) -> None:
    problems, notes, fakes = await look(mesh, [data("mounted-ext4"), data("partitioned"), data("empty")])
    found = {(problem.host, problem.what) for problem in problems}
    disk = "/dev/sdb (unknown model, no serial number, {} GB)"
    assert {("node1", f"{disk} is in use".format(8.6)), ("node2", f"{disk} is not empty".format(0.1))} <= found
    assert ("node2", "172.31.0.12 is another node's address") in found
    assert ("node3", "the host has the same machine-id as node1") in found
    assert all(len(fake.queried) == 5 for fake in fakes), "facts, disks, packet filter, rules for routes, KVM"
    assert any(note.startswith("node1, node2, node3: ") for note in notes)


async def test_a_packet_filter_is_refused_before_anything_changes(mesh: Topology) -> None:
    dropped = "now\nlost OSPF eth1\tinet filter input policy drop\nowner /etc/nftables.conf\n"
    fakes = [host_with(node.name, data("empty")).on("sh -s -- 10.*", dropped) for node in mesh.nodes]
    found = [p for p in await verify(mesh, fakes) if "packet filter" in p.what]
    assert [(p.host, p.final) for p in found] == [("node1", True), ("node2", True), ("node3", True)]
    assert found[0].seen == "dropped by inet filter input policy drop (/etc/nftables.conf)"


async def test_a_host_without_kvm_and_another_cpu_vendor_are_notes(mesh: Topology) -> None:
    problems, _, fakes = await look(mesh, [data("empty")] * 3)
    fakes[0].on(CPU, "vendor=GenuineIntel\n")
    fakes[1].on(CPU, "vendor=AuthenticAMD\nsvm\nkvm\n")
    notes: list[str] = []
    found = await verify(mesh, fakes, note=notes.append)
    assert [one.what for one in found] == [one.what for one in problems]
    assert notes[-2].startswith(
        "node1: containers can run, but virtual machines cannot: the host's CPU offers no virtualization"
    )
    assert "AuthenticAMD (node2) and GenuineIntel (node3)" in notes[-1]


async def test_facts_that_can_not_be_read(mesh: Topology) -> None:
    with pytest.raises(HostsError, match=r"node3: .*section"):
        await look(mesh, ["", "", ""])


@pytest.mark.parametrize("shell", ["sh", "dash"])
def test_script_is_plain_shell(shell: str) -> None:
    if shutil.which(shell) is None:
        pytest.skip(f"there is no {shell}")
    subprocess.run([shell, "-n"], input=SCRIPT, check=True)


@pytest.mark.parametrize("address", ["192.0.2.9", "fd00::9"])
def test_a_host_knows_how_it_was_reached_when_sudo_has_taken_the_environment(address: str) -> None:
    sshd = {"SSH_CONNECTION": f"192.0.2.1 50000 {address} 22", "PATH": "/usr/bin:/bin"}
    argv = ["sh", "-c", "env -i PATH=$PATH sh -s; :"]
    assert subprocess.check_output(argv, input=REACHED + b"reached\n", env=sshd).decode().strip() == address


GROUPS = (
    ({"signatures": ("ext4",)}, None),
    ({"signatures": ("LVM2_member",), "volume_groups": ()}, None),
    ({"mounts": ("/",), "parts": (Part("/dev/sdb1", "part", "ext4"),)}, "is the system disk"),
    ({"mounts": ("[SWAP]",), "signatures": ("swap",)}, "swapoff /dev/sdb"),
    ({"mounts": ("/srv",), "signatures": ("xfs",)}, "umount /srv"),
    ({"signatures": ("LVM2_member",), "volume_groups": ("vg0",)}, "vgremove vg0; pvremove /dev/sdb"),
    ({"signatures": ("LVM2_member",)}, "vgremove GROUP"),
    ({"signatures": ("gpt",), "parts": (Part("/dev/sdb1", "part", "LVM2_member"),)}, "belongs to LVM"),
    (
        {"signatures": ("LVM2_member",), "osds": (Label("u", lvm=True),)},
        "ceph-volume lvm zap --destroy /dev/sdb",
    ),
    ({"signatures": ("linux_raid_member",), "parts": (Part("/dev/md0", "raid1"),)}, "mdadm --stop /dev/md0"),
    ({"signatures": ("crypto_LUKS",), "parts": (Part("/dev/mapper/x", "crypt"),)}, "cryptsetup close /dev/mapper/x"),
    ({"osds": (Label("u", "other"),), "users": ("kernel 0", "ceph-osd 77")}, "by the kernel: mounted elsewhere"),
    ({"osds": (Label("u", "other"),), "users": ("ceph-osd 77",)}, "is in use by ceph-osd (process 77)"),
)


@pytest.mark.parametrize(("changes", "said"), GROUPS)
def test_only_what_nothing_uses_may_be_wiped(
    mesh: Topology, facts: HostFacts, changes: dict[str, object], said: str | None
) -> None:
    full = {"/dev/sdb": replace(facts.disks["/dev/sdb"], **changes)}  # type: ignore[arg-type]
    found = list(disks.check(mesh.nodes[0], replace(facts, disks=full), wipe=("/dev/sdb",)))
    told = [f"{p.what}: {p.seen}: {p.advice}" for p in found]
    assert all(p.refused and p.final and "so it will not be wiped" in p.what for p in found)
    assert (told == []) if said is None else (said in told[0]), told


async def test_users_are_looked_for_only_on_disks_that_are_to_be_wiped(mesh: Topology) -> None:
    users = "\n@@ users /dev/sdb\nceph-osd 77\n"
    text = data("own-osd").replace(f"fsid = {FSID}", "")
    fakes = [host_with(node.name, text).on(DISK, data("empty")) for node in mesh.nodes]
    fakes[0].on(DISK, text.replace("@@ clock.end", f"{users}\n@@ clock.end"))
    problems = await verify(mesh, fakes, wipe=frozenset({("node1", "/dev/sdb")}))
    assert [host.queried.count(DISK) for host in fakes] == [2, 1, 1]
    assert [p.what for p in problems if p.refused] == [
        "/dev/sdb (unknown model, no serial number, 8.6 GB) is in use by ceph-osd (process 77), so it will not be wiped"
    ]


@pytest.mark.parametrize(
    ("versions", "members", "refused"),
    [
        ("12 12 13", 0, ["node1", "node2"]),
        ("13 13 12", 0, ["node3"]),
        ("12 12 12", 0, []),
        ("13 13 11", 0, []),  # An unsupported release has its own message.
        ("13 13 12", 2, ["node3"]),
        ("12 12 13", 2, []),
        ("13 12 12", 2, []),
        ("13 13 12", 3, []),
    ],
)
def test_releases_that_crash_a_new_monitor_are_refused(facts, versions, members, refused):
    hosts = {
        f"node{number}": replace(facts, os_version=version, fsid=FSID if number <= members else None)
        for number, version in enumerate(versions.split(), 1)
    }
    assert [one.host for one in releases.problems(hosts) if one.refused] == refused


async def test_the_gate_refuses_a_first_bootstrap_on_mixed_releases(mesh):
    older = data("empty").replace('VERSION_ID="13"', 'VERSION_ID="12"')
    problems, _, _ = await look(mesh, [data("empty"), data("empty"), older])
    assert [(one.host, one.expected, one.seen) for one in problems if "releases" in one.what] == [
        ("node3", "Debian 13", "Debian 12")
    ]
