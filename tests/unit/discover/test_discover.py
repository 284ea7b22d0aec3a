"""From what hosts say to the file: three hosts of a lab (bare image), with other addresses each."""

import json
import re
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import yaml

from meshctl.cli.commands import discover as command
from meshctl.cli.main import run
from meshctl.discover.disks import unfit
from meshctl.discover.parse import FoundDisk, HostFacts, Nic, Stacked, _stacked, host_facts, stable_path
from meshctl.discover.speeds import with_speeds
from meshctl.discover.survey import Found, Survey, names_for, survey
from meshctl.discover.write import Frame, preserved_sections, topology_text
from meshctl.errors import ConnectionLost
from meshctl.host.fake import FakeHost
from meshctl.services.disks import DiskFacts
from meshctl.services.disks.measuring import Speed
from meshctl.services.network.probing import LinkProbe, end
from meshctl.services.network.segments import segments
from meshctl.topology import End, Topology, load, loads
from meshctl.topology.settings import Ssh
from tests.fakes.disk_facts import told
from tests.unit.cli.schemas import validator

DATA = Path(__file__).with_name("data")
TRIANGLE = Path(__file__).parents[3] / "topologies/triangle.yaml"
CABLES = ["node1:eth1 node2:eth2", "node2:eth1 node3:eth2", "node3:eth1 node1:eth2"]
UPLINK = "node1:eth3 node2:eth3 node3:eth3"


@pytest.fixture
def facts() -> HostFacts:
    return host_facts((DATA / "lab.txt").read_text())


@pytest.fixture
def found(facts: HostFacts) -> Survey:
    hosts = tuple(_host(facts, i) for i in (1, 2, 3))
    probes = _probes(*CABLES, UPLINK)
    return Survey(hosts, probes, tuple(segments(probes)))


def _host(facts: HostFacts, i: int) -> Found:
    nics = tuple(replace(nic, addresses=tuple(f"172.31.0.1{i}" for _ in nic.addresses)) for nic in facts.nics)
    return Found(f"node{i}", f"172.31.0.1{i}", replace(facts, nics=nics))


def _probes(*together: str) -> dict[End, LinkProbe]:
    probes: dict[End, LinkProbe] = {}
    for i, cable in enumerate(together):
        ends = [end(text) for text in cable.split()]
        for j, one in enumerate(ends):
            probes[one] = LinkProbe(f"02:00:00:00:0{i}:0{j}", False, True, 10000, direct=frozenset(ends) - {one})
    return probes


def test_what_a_host_says(facts: HostFacts) -> None:
    assert (facts.hostname, facts.os, facts.cpus) == ("localhost", "Debian GNU/Linux 13 (trixie)", 2)
    assert [nic.name for nic in facts.nics] == ["eth0", "eth2", "eth1", "eth3"]
    [disk] = facts.disks
    assert (disk.stable, disk.facts.size, unfit(disk)) == ("/dev/sdb", 8 << 30, "")


def test_the_file_is_the_topology_that_the_hosts_were_made_from(found: Survey) -> None:
    made, wanted = loads(topology_text(found, Frame("triangle", Ssh())), Path("x")), load(TRIANGLE)
    assert {frozenset((cable.a, cable.b)) for cable in made.cables} == {
        frozenset((cable.a, cable.b)) for cable in wanted.cables
    }
    assert [(n.name, n.management, n.disks, n.loopback) for n in made.nodes] == [
        (n.name, n.management, n.disks, n.loopback) for n in wanted.nodes
    ]


def test_the_file_for_people(found: Survey) -> None:
    text = topology_text(found, Frame("triangle", Ssh(user="admin"), pin_macs=True, today="2026-11-20"))
    assert text.startswith("# Found by `meshctl discover` on 2026-11-20. Review this file, then run:\n")
    assert "10000 Mbit/s  cable to node2:eth2\n" in text
    assert '    macs: {eth1: "02:00:00:00:00:00", eth2: "02:00:00:00:02:01"}\n' in text
    assert 'ssh: {user: "admin"}\n' in text
    assert "# uplink:\n#   nic: eth3    # has this name on all hosts" in text
    made = loads(text, Path("x"))
    assert made.node("node1").ports[0].mac == "02:00:00:00:00:00"


def _at_home(found: Survey, lan: str, **facts: object) -> str:
    """The file for hosts whose management NICs hear each other, with these NICs beside them."""
    probes = _probes(*CABLES, lan)
    hosts = tuple(
        replace(host, facts=replace(host.facts, networks=("172.31.0.0/24",), gateway="172.31.0.1", **facts))  # type: ignore[arg-type]
        for host in found.hosts
    )
    return topology_text(Survey(hosts, probes, tuple(segments(probes))), Frame("home", Ssh()))


ONE = "node1:eth0 node2:eth0 node3:eth0"
SHARED = "#   gateway: 172.31.0.1/24\n#   range: 172.31.0.200-172.31.0.239    # must be outside the LAN's DHCP pool\n"


def _uncommented(text: str) -> Topology:
    """Load a generated file after enabling the `uplink` and `incus` sections that it proposes."""
    head, _, offered = text.partition("# uplink:")
    return loads(f"{head}uplink:" + offered.replace("\n#  ", "\n ").replace("# incus:", "incus:"), Path("x"))


def _with_lan_port(host: Found, name: str) -> Found:
    nics = tuple(replace(nic, name=name) if nic.name == "eth0" else nic for nic in host.facts.nics)
    return replace(host, facts=replace(host.facts, nics=nics))


def test_the_proposal_bridges_lan_ports_with_different_names(found: Survey) -> None:
    ports = ["eno1", "enp3s0", "enp0s31f6"]
    unequal = replace(found, hosts=tuple(map(_with_lan_port, found.hosts, ports)))
    made = _uncommented(_at_home(unequal, "node1:eno1 node2:enp3s0 node3:enp0s31f6"))
    assert [(node.uplink_plug, node.management_bridge) for node in made.nodes] == [(port, "lan") for port in ports]


def test_instances_can_be_in_the_only_lan(found: Survey) -> None:
    alone = _at_home(found, ONE)
    assert "# uplink:\n#   bridge: lan    # created by meshctl on each host's LAN port;" in alone
    assert f"the host's address moves to it\n{SHARED}" in alone
    assert f"# uplink:\n#   nic: eth3\n{SHARED}" in _at_home(found, f"{ONE} {UPLINK}")
    made = _uncommented(alone)
    assert made.incus.networks[made.default_network].type == "lan"
    assert made.uplink
    assert made.nodes[0].lan_bridge == "lan"


def test_a_bridge_that_is_there_is_used(found: Survey) -> None:
    hosts = tuple(
        replace(host, facts=replace(host.facts, nics=tuple(replace(nic, addresses=()) for nic in host.facts.nics),
                stacked=(Stacked("vmbr0", (host.address,), frozenset({"eth0"}), bridge=True),)))
        for host in found.hosts
    )  # fmt: skip
    text = _at_home(replace(found, hosts=hosts), ONE)
    assert f"# uplink:\n{SHARED}" in text
    assert {(node.uplink_nic, node.management_bridge) for node in _uncommented(text).nodes} == {("vmbr0", None)}
    mixed = replace(found, hosts=(hosts[0], *found.hosts[1:]))
    assert "Uncomment and complete this section" in _at_home(mixed, ONE)


def test_nics_are_pinned_where_the_kernel_gives_their_names_to_no_other(found: Survey) -> None:
    probes = {End(end.node, end.nic.replace("eth1", "enp1s0f1")): one for end, one in found.probes.items()}
    named = replace(found, probes=probes, segments=tuple(segments(_renamed(probes))))
    pinned = topology_text(named, Frame("triangle", Ssh(), pin_macs=None))
    assert '    macs: {enp1s0f1: "02:00:00:00:00:00"}\n' in pinned
    assert "macs" not in topology_text(named, Frame("triangle", Ssh(), pin_macs=False))


def _renamed(probes: dict[End, LinkProbe]) -> dict[End, LinkProbe]:
    """The same, heard under the new names."""
    return {
        one: replace(probe, direct=frozenset(End(e.node, e.nic.replace("eth1", "enp1s0f1")) for e in probe.direct))
        for one, probe in probes.items()
    }


def test_settings_of_a_topology_are_taken_over(found: Survey) -> None:
    text = TRIANGLE.read_text()
    frame = Frame("triangle", Ssh(), sections=preserved_sections(text), nodes={"node2": {"loopback": "10.50.1.77"}})
    made, before = loads(topology_text(found, frame), Path("x")), load(TRIANGLE)
    assert (made.uplink, made.loopbacks) == (before.uplink, before.loopbacks)
    assert str(made.node("node2").loopback) == "10.50.1.77"


def test_prefixes_keep_away_from_addresses_that_are_there(found: Survey) -> None:
    nic = Nic("eth9", "02:00:00:00:09:09", "", "", 1500, ("192.168.11.7", "10.50.1.9", "2001:db8::1"))
    first, *others = found.hosts
    first = replace(first, facts=replace(first.facts, nics=(*first.facts.nics, nic)))
    made = loads(topology_text(replace(found, hosts=(first, *others)), Frame("c", Ssh())), Path("x"))
    assert (str(made.loopbacks), str(made.links)) == ("10.51.1.0/24", "192.168.12.0/24")


def test_oddities_are_told_and_no_cables(found: Survey) -> None:
    probes = _probes("node1:eth1 node2:eth2 node3:eth1", "node1:eth2 node1:eth4") | {
        end("node2:eth1"): LinkProbe("02:00:00:00:08:01", False, True),
        end("node3:eth2"): LinkProbe("02:00:00:00:08:02", False, False),
    }
    odd = Survey(found.hosts, probes, tuple(segments(probes)))
    assert list(odd.oddities()) == [
        "node1:eth1, node2:eth2, node3:eth1 are on one switch, so they are not used as mesh cables",
        "node1:eth2 and node1:eth4 form a loop",
        "node2:eth1 has link, but none of these hosts is at the other end",
    ]
    assert "cables: []    # no cables were found\n" in topology_text(odd, Frame("c", Ssh()))


def test_proxmox_is_told_before_anybody_looks_through_the_file(found: Survey) -> None:
    first, *others = found.hosts
    guest = replace(first, facts=replace(first.facts, proxmox=True))
    text = topology_text(replace(found, hosts=(guest, *others)), Frame("c", Ssh()))
    assert "# LOOK: node1 runs Proxmox VE, and bootstrap will refuse it" in text


def test_nothing_that_a_host_says_leaves_its_comment(found: Survey) -> None:
    first, *others = found.hosts
    evil = replace(first, facts=replace(first.facts, cpu="x\x85cluster: y\u2028nodes: {}", os="a\tb"))
    text = topology_text(replace(found, hosts=(evil, *others)), Frame("triangle", Ssh()))
    assert loads(text, Path("x")).cluster == "triangle"


@pytest.mark.parametrize(
    ("disk", "reason"),
    [
        (
            FoundDisk(DiskFacts("/dev/sda", "/dev/sda", "block", 1 << 40, readable=True, mounts=("/",)), "x", False),
            "system",
        ),
        (FoundDisk(DiskFacts("/dev/sda", "/dev/sda", "block", 1 << 40, readable=True), "x", True), "removable"),
        (FoundDisk(DiskFacts("/dev/sda", "/dev/sda", "block", 1 << 40), "x", False), "can't be read"),
        (FoundDisk(DiskFacts("/dev/sda", "/dev/sda", "block", 1 << 30, readable=True), "x", False), "too small"),
    ],
)
def test_disks_that_are_not_for_osds(disk: FoundDisk, reason: str) -> None:
    assert reason in unfit(disk)


def test_hosts_keep_the_names_that_are_theirs() -> None:
    assert names_for([("pve1.example.org", None), ("PVE2", None)]) == ["pve1", "PVE2"]
    assert names_for([("tank", None), ("debian", None), ("Tank", "b")]) == ["tank", "node2", "b"]
    assert names_for([("localhost", None), ("debian", None), ("node1", None)]) == ["node4", "node2", "node1"]
    assert names_for([("ns1.ip-192-0-2.eu", None), ("NS1", None)]) == ["node1", "node2"]
    assert names_for([("pve1", None), ("pve1", None)]) == ["node1", "node2"]
    assert names_for([("localhost", "a"), ("localhost", None)]) == ["a", "node2"]


async def test_a_survey_asks_and_probes_all_hosts() -> None:
    hosts = {}
    for i, heard in ((1, "heard eth1 node2:eth2 direct\n"), (2, "heard eth2 node1:eth1 direct\n")):
        host = FakeHost(f"host{i}")
        host.on("sh -s", (DATA / "lab.txt").read_text())
        nics = "".join(f"nic eth{j} 02:00:00:00:0{i}:0{j} down 1 1000\n" for j in range(4))
        hosts[f"host{i}"] = host.on("perl -*", nics + heard)
    made = await survey(hosts, {"host1": "172.31.0.13", "host2": "172.31.0.14"}, {}, {})
    [cable] = made.cables()
    assert [str(one) for one in cable.ends] == ["node1:eth1", "node2:eth2"]
    assert made.hosts[0].management == "eth0"
    assert not any(host.ran or host.written for host in hosts.values())
    assert hosts["host1"].safeguards[0].split()[3:5] == ["node1", "node1,node2"]


def test_json_is_what_its_schema_says(found: Survey) -> None:
    content = command.as_json(found, "text", [], None)
    shown = json.loads(json.dumps({"schema": "meshctl/discover/1", **content}))
    validator("meshctl/discover/1").validate(shown)
    assert shown["hosts"][0]["nics"][1]["purpose"] == "cable to node3:eth1"


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (["--host", "192.0.2.1", "--out", "/nowhere/t.yaml"], "/nowhere/t.yaml cannot be created: no such directory"),
        (["--host", "192.0.2.1", "--out", str(TRIANGLE)], "already exists and is not overwritten"),
        (["--host", "a=192.0.2.1", "--host", "a=192.0.2.2"], "--host a is given twice"),
        (["--host", "a=192.0.2.1", "--host", "192.0.2.1"], "--host 192.0.2.1 is given twice"),
        (
            ["--host", "a=192.0.2"],
            "nodes.a.address: an address like 192.0.2.1 or a DNS name expected; found '192.0.2'",
        ),
        (["--host", "a_b=192.0.2.1"], "nodes.a_b: a name like 'node1'"),
        (["--host", "192.0.2.1", "--cluster", "My Mesh"], "cluster: a name like"),
        (["--host", "192.0.2.1", "--user", "a b"], "ssh.user: a user name like 'root' expected"),
        ([], "either --host or a topology"),
    ],
)
def test_wrong_words_are_refused_before_any_host_is_asked(
    words: list[str], said: str, capsys: pytest.CaptureFixture[str]
) -> None:
    # Where a guard lets something pass, there is no lab to look into, and no host of anybody's is asked.
    assert run(["--lab=not-there", "discover", *words]) == 1
    assert said in capsys.readouterr().err


def test_management_by_a_bridge_on_a_vlan_on_a_bond(facts: HostFacts) -> None:
    """As on Proxmox VE: none of the NICs below is for cables, and the topology names the bridge."""
    links: list[dict[str, Any]] = [
        {"ifname": "eth0", "master": "bond0"},
        {"ifname": "eth9", "master": "bond0"},
        {"ifname": "bond0"},
        {"ifname": "bond0.10", "link": "bond0", "master": "vmbr0", "linkinfo": {"info_kind": "vlan"}},
        {"ifname": "vmbr0", "addr_info": [{"local": "172.31.0.11", "scope": "global"}]},
        {"ifname": "br-none"},
    ]
    stacked = tuple(_stacked(links))
    assert stacked == (Stacked("vmbr0", ("172.31.0.11",), frozenset({"eth0", "eth9"})),)
    nics = tuple(replace(nic, addresses=()) for nic in facts.nics)
    host = Found("node1", "172.31.0.11", replace(facts, nics=nics, stacked=stacked))
    assert (host.management, set(host.management_nics)) == ("vmbr0", {"eth0", "eth9"})
    others = tuple(_host(facts, i) for i in (2, 3))
    probes = _probes(*CABLES[1:], "node1:eth0 node2:eth2")
    text = topology_text(Survey((host, *others), probes, tuple(segments(probes))), Frame("x", Ssh()))
    assert "    management_nic: vmbr0\n" in text
    assert "management, 172.31.0.11 on vmbr0" in text
    assert "  - node1:eth0" not in text


class Lost(FakeHost):
    """Its connection breaks as soon as something is written."""

    async def run(self, argv, **_):
        raise ConnectionLost(self.name, f"the connection was lost during {argv[0]}")


async def test_a_host_that_is_lost_while_disks_are_measured_costs_no_other_its_figures(found: Survey) -> None:
    hosts = {host.address: FakeHost(host.name).on("sh -s -- /dev/sdb", told("/dev/sdb")) for host in found.hosts}
    for host in hosts.values():
        host.on("sh -c * measure *", "writes 310\nmedian 3.1\np99 5.25\nsequential 412000000\n")
    first = found.hosts[0]
    hosts[first.address] = Lost(first.name).on("sh -s -- /dev/sdb", told("/dev/sdb"))
    made = await with_speeds(found, hosts, lambda _: None)
    assert [any(disk.speed for disk in host.facts.disks) for host in made.hosts] == [False, True, True]


async def test_speeds_of_empty_disks_are_noted_beside_them(found: Survey) -> None:
    hosts = {host.address: FakeHost(host.name).on("sh -s -- /dev/sdb", told("/dev/sdb")) for host in found.hosts}
    first, second, third = hosts.values()
    first.on("sh -c * measure *", "writes 310\nmedian 3.1\np99 5.25\nsequential 412000000\n")
    second.on("sh -c * measure *", status=5, stderr="/dev/sdb: Input/output error")
    third.on("sh -s -- /dev/sdb", told("/dev/sdb") + "\n@@ users /dev/sdb\nqemu 4711\n")
    said: list[str] = []
    made = await with_speeds(found, hosts, said.append)
    text = topology_text(made, Frame("triangle", Ssh()))
    assert text.count("synchronous writes/s") == 1
    assert "      - /dev/sdb    # 8.6 GB; very small for Ceph; 310 synchronous writes/s: slow for Ceph\n" in text
    assert any("node2: /dev/sdb could not be measured" in line for line in said)
    assert "node3: /dev/sdb is not measured: is in use by qemu (process 4711)" in said
    assert third.ran == []
    disks = [host["disks"][0] for host in command.as_json(made, text, [], None)["hosts"]]
    assert [disk["writes"] for disk in disks] == [310, None, None]


@pytest.mark.parametrize(
    ("node", "said", "pins"),
    [("", None, None), ("macs: {eth1: '02:00:00:00:00:01'}, ", None, True), ("", False, False)],
)
def test_a_topology_with_pinned_nics_keeps_them_pinned(node: str, said: object, pins: object, tmp_path: Path) -> None:
    file = tmp_path / "t.yaml"
    file.write_text(TRIANGLE.read_text().replace("node1: {", f"node1: {{{node}", 1))
    wanted = command._from_topology(file, {"pin_macs": said, "disks": False}, accept_new=False)
    assert wanted.frame.pin_macs is pins


def test_the_settings_of_a_disk_are_kept_and_it_is_listed_once(found):
    disk = {"path": found.hosts[0].usable[0].stable, "class": "hdd"}
    text = topology_text(found, Frame("triangle", Ssh(), nodes={"node1": {"disks": [disk]}}))
    assert yaml.safe_load(text)["nodes"]["node1"]["disks"] == [disk]


def test_the_disk_of_a_storage_pool_is_not_proposed_for_ceph(found, tmp_path):
    file = tmp_path / "t.yaml"
    file.write_text(TRIANGLE.read_text() + "incus: {storage: {scratch: {driver: btrfs, source: /dev/sda}}}\n")
    wanted = command._from_topology(file, {"pin_macs": None, "disks": False}, accept_new=False)
    made = loads(topology_text(_with_disks(found, SSD), wanted.frame), file)
    assert [[disk.path for disk in node.disks] for node in made.nodes] == [["/dev/sdb"]] * 3


def test_the_speed_of_a_database_device_is_noted(found):
    measured = replace(OPTANE, speed=Speed(9000, 0.1, 0.2, 1e9))
    frame = Frame("c", Ssh(), nodes={"node1": {"disks": [{"path": SSD.stable, "db": OPTANE.stable}]}})
    assert "# 500.0 GB; db: 9000 synchronous writes/s" in topology_text(_with_disks(found, SSD, measured), frame)


def test_no_bridge_and_no_mesh_is_proposed_on_wifi(found: Survey) -> None:
    text = _at_home(found, ONE, wireless=frozenset({"eth0"}))
    assert "LOOK: node1 is reached by Wi-Fi (eth0)" in text
    assert not any(proposal in text for proposal in ("bridge: lan", "type: lan"))
    assert f"# uplink:\n#   nic: eth3\n{SHARED}" in _at_home(found, f"{ONE} {UPLINK}", wireless=frozenset({"eth0"}))
    assert "bridge: lan" in _at_home(found, f"{ONE} {UPLINK}", wireless=frozenset({"eth3"}))
    hosts = tuple(replace(host, facts=replace(host.facts, wireless=frozenset({"eth0"}))) for host in found.hosts)
    assert "segment:" not in topology_text(Survey(hosts, {}, ()), Frame("home", Ssh()))


def test_wifi_and_the_bus_of_a_disk_are_read() -> None:
    sysfs = "/sys/devices/pci0000:00/0000:00:14.0/usb2/2-1/2-1:1.0/host4/target4:0:0/4:0:0:0/block/sdb"
    facts = host_facts((DATA / "lab.txt").read_text() + f"\n@@ wireless\neth0\n@@ sysfs /dev/sdb\n{sysfs}\n")
    assert (facts.wireless, facts.disks[0].sysfs) == ({"eth0"}, sysfs)


def _empty_disk(path: str, gigabytes: int, sysfs: str = "") -> FoundDisk:
    return FoundDisk(DiskFacts(path, path, "block", gigabytes * 10**9, readable=True), path, False, sysfs=sysfs)


SSD, OPTANE = _empty_disk("/dev/sda", 500), _empty_disk("/dev/nvme0n1", 14)
USB = _empty_disk("/dev/sdc", 2000, "/sys/devices/pci0000:00/0000:00:14.0/usb2/2-1/2-1:1.0/host4/block/sdc")


def _with_disks(found: Survey, *disks: FoundDisk) -> Survey:
    return replace(found, hosts=tuple(replace(host, facts=replace(host.facts, disks=disks)) for host in found.hosts))


@pytest.mark.parametrize(
    ("disk", "reason"), [(USB, "connected by USB"), (_empty_disk("/dev/mmcblk0", 64), "eMMC"), (OPTANE, "much smaller")]
)
def test_an_unsuitable_empty_disk_is_named_but_not_proposed(found: Survey, disk: FoundDisk, reason: str) -> None:
    text = topology_text(_with_disks(found, SSD, disk), Frame("c", Ssh()))
    assert [one.path for one in loads(text, Path("x")).nodes[0].disks] == ["/dev/sda"]
    assert f"LOOK: node1: the empty disk {disk.stable} is {reason}" in text


def test_a_small_disk_is_proposed_with_a_remark_if_the_host_has_no_better_one(found: Survey) -> None:
    text = topology_text(_with_disks(found, OPTANE, USB), Frame("c", Ssh()))
    assert "- /dev/nvme0n1    # 14.0 GB; very small for Ceph\n" in text


@pytest.mark.parametrize(
    ("links", "chosen"),
    [
        (["wwn-0x5", "ata-SSD_123_1", "ata-SSD_123"], "/dev/disk/by-id/ata-SSD_123"),
        (["ata-SSD_#123", "wwn-0x5002538e40a1b2c3"], "/dev/disk/by-id/wwn-0x5002538e40a1b2c3"),
        (["ata-SSD_#123", "nvme-Größe=1", r"usb-A\x20B"], ""),
    ],
)
def test_only_an_id_that_a_topology_accepts_is_written(links: list[str], chosen: str) -> None:
    assert stable_path([f"/dev/disk/by-id/{link}" for link in links]) == chosen


@pytest.mark.parametrize("name", ["null", "true", "10", "1.5"])
def test_a_nic_whose_name_yaml_would_misread_is_quoted(found: Survey, name: str) -> None:
    hosts = tuple(_with_lan_port(host, name) for host in found.hosts)
    made = loads(topology_text(replace(found, hosts=hosts), Frame("c", Ssh())), Path("x"))
    assert made.nodes[0].management_nic == name


def test_a_host_whose_name_yaml_would_misread_is_quoted(found: Survey) -> None:
    alone = Survey((replace(found.hosts[0], name="null"),), {}, ())
    assert loads(topology_text(alone, Frame("c", Ssh())), Path("x")).nodes[0].name == "null"


DEBIAN_13, DEBIAN_12, UBUNTU = "ID=debian\nVERSION_ID=13", "ID=debian\nVERSION_ID=12", "ID=ubuntu\nVERSION_ID=24.04"


@pytest.mark.parametrize(
    ("systems", "versions", "series"),
    [
        ([DEBIAN_13] * 3, ["", "", ""], "7.0"),
        ([DEBIAN_13] * 3, ["6.0.4-2", "", ""], "6.0"),
        ([DEBIAN_13] * 3, ["7.0.2-4~bpo13+1"] * 3, "7.0"),
        ([DEBIAN_13] * 3, ["6.0.4-2", "7.0.2-4~bpo13+1", ""], None),
        ([DEBIAN_13] * 3, ["1:6.20-debian13", "", ""], None),
        ([DEBIAN_13, DEBIAN_13, DEBIAN_12], ["", "", ""], "6.0"),
        ([UBUNTU] * 3, ["", "", ""], "6.0"),
        (["ID=fedora"] * 3, ["", "", ""], None),
    ],
)
def test_the_series_of_incus_is_one_that_all_hosts_have_or_can_get(found: Survey, systems, versions, series) -> None:
    hosts = []
    for number, (system, version) in enumerate(zip(systems, versions, strict=True), 1):
        listing = f"installed {version}" if version else ""
        sections = f"\n@@ incus\n{listing}\n@@ os\n{system}\n@@ kernel\n"
        output = re.sub(r"(?s)\n@@ os\n.*?\n@@ kernel\n", sections, (DATA / "lab.txt").read_text())
        hosts.append(_host(host_facts(output), number))
    text = topology_text(replace(found, hosts=tuple(hosts)), Frame("triangle", Ssh()))
    assert loads(text, Path("x")).incus_series == series


@pytest.mark.parametrize(("line", "series"), [("", None), ("incus_series: 6.0\n", "6.0")])
def test_an_existing_topology_keeps_its_series_or_the_lack_of_one(found: Survey, line, series) -> None:
    frame = Frame("triangle", Ssh(), sections=preserved_sections(TRIANGLE.read_text() + line))
    assert loads(topology_text(found, frame), Path("x")).incus_series == series
