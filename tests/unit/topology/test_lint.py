from pathlib import Path

import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from meshctl.topology import loads, warnings
from meshctl.topology.lint import RULES, Severity
from tests.unit.topology.lint_cases import (
    CASES,
    SWITCHED,
    TOPOLOGIES,
    TRIANGLE,
    UPLINK,
    bonded,
    filtered,
    findings,
    in_lan,
    tagged,
    with_image,
)


def test_every_rule_has_a_case_and_a_reason() -> None:
    assert {rule.id for rule in RULES} == set(CASES)
    assert all(rule.sentence.endswith(".") and len(rule.why) > 40 for rule in RULES)


@pytest.mark.parametrize("rule", RULES, ids=lambda rule: rule.id)
def test_the_rule_is_broken_by_its_case_and_by_nothing_else(rule: object, tmp_path: Path) -> None:
    broken = {finding.rule for finding in findings(CASES[rule.id], tmp_path)}  # type: ignore[attr-defined]
    assert broken == {rule.id}  # type: ignore[attr-defined]


@pytest.mark.parametrize(
    ("text", "rule"),
    [
        (bonded(strands="eth1 <-> eth2, eth2 <-> eth7"), "port-twice"),  # node1:eth2 has a cable to node3
        (bonded(strands="eth1 <-> eth2, eth1 <-> eth7"), "port-twice"),
        (bonded().replace("node3:eth1 <-> node1:eth2", "node3:bond0 <-> node1:bond0"), "port-twice"),
        (bonded(strands="eth1 <-> eth2, eth0 <-> eth7"), "reserved-nic"),
        (bonded(strands="eth1 <-> eth2, eth3 <-> eth7"), "reserved-nic"),
        (bonded(", mode: balance-rr"), "bond-mode-direct"),
        (bonded(), None),
        (bonded(", mode: active-backup"), None),
        (tagged("", ", mtu: 1500").replace("vlan: 13", "vlan: 12"), "port-twice"),
        (tagged("", "").replace("node1:eth1 <-> node2", "node1:eth3 <-> node2"), "reserved-nic"),
        (tagged("", "").replace("nic: eth3", "nic: eth1\n  vlan: 13"), "reserved-nic"),
        (tagged("", "").replace("nic: eth3", "nic: eth1\n  vlan: 99"), None),
        (tagged("", "").replace("nic: eth3", "nic: eth1"), "reserved-nic"),
        (TRIANGLE.replace("172.31.0.11,", "172.31.0.11, management_nic: eth1.7,"), "reserved-nic"),
        (TRIANGLE.replace("nic: eth3", "nic: eth1\n  bridge: br0"), "reserved-nic"),
    ],
)
def test_nics_in_bonds_and_with_vlans(text: str, rule: str | None, tmp_path: Path) -> None:
    found = {finding.rule for finding in findings(text, tmp_path)}
    assert (rule in found) if rule else found == set()


@pytest.mark.parametrize(
    ("old", "new", "rule"),
    [
        ("nic: eth1", "nic: eth2", "reserved-nic"),
        ("segment:", "cables: ['node1:eth1 <-> node2:eth8']\nsegment:\n  prefix: 192.168.18.0/24", "port-twice"),
        ("nic: eth1", "nic: eth1\n  prefix: 203.0.113.0/25", "prefix-overlap"),
        ("nic: eth1", "nic: eth1\n  mtu: 1280", "mtu-too-small"),
        ("mesh:", "mesh:\n  loopbacks6: fd00::/64", "segment-protocol"),
    ],
)
def test_faults_of_a_switch_are_told_once_and_in_its_place(old: str, new: str, rule: str, tmp_path: Path) -> None:
    found = [finding for finding in findings(SWITCHED.replace(old, new), tmp_path) if finding.rule == rule]
    assert found
    assert all(finding.path.startswith(("segment", "cables")) or finding.line > 1 for finding in found)
    assert len({(finding.line, finding.message) for finding in found}) == len(found)


@pytest.mark.parametrize(
    ("old", "new", "rule"),
    [
        ("203.0.113.2,", "203.0.114.2,", "uplink-addresses"),
        ("203.0.113.2,", "203.0.113.100,", "uplink-addresses"),
        ("203.0.113.2,", "203.0.113.1,", "uplink-addresses"),
        ("203.0.113.2,", "203.0.113.255,", "uplink-addresses"),
        ("203.0.113.8/29", "203.0.113.96/28", None),
        ("203.0.113.8/29", "203.0.113.104/29", "uplink-addresses"),
        ("198.51.100.0/24", "172.31.9.0/24", "announced-prefixes"),
        ("198.51.100.0/24", "203.0.113.0/25", "announced-prefixes"),
        ("[198.51.100.0/24]", "['2001:db8:8::/48']", "uplink-addresses6"),
        ("203.0.113.2,", "203.0.113.2, address6: '2001:db8:7::2',", "uplink-addresses6"),
        ("provider2:", "node2:", "provider-names"),
    ],
)
def test_routers_of_the_uplink(old: str, new: str, rule: str | None, tmp_path: Path) -> None:
    assert {finding.rule for finding in findings(UPLINK.replace(old, new), tmp_path)} == ({rule} if rule else set())


HOME = (TOPOLOGIES / "home-lan.yaml").read_text().partition("\nincus:")[0]
THREE_PORTS = (TOPOLOGIES / "three-ports.yaml").read_text().partition("\nincus:")[0]
BRIDGED = HOME.replace("disks:", "management_nic: br0, disks:").replace("nic: eth3", "nic: br0")


@pytest.mark.parametrize(
    ("text", "rule", "said"),
    [
        (HOME, None, ""),
        (BRIDGED, None, ""),
        (THREE_PORTS, None, ""),
        (
            THREE_PORTS + "incus: {networks: {web: {address: 10.20.0.1/24, forwards: {172.31.14.12: 10.20.0.9}}}}\n",
            "network-listen",
            "172.31.14.12 is the address of node2",
        ),
        (HOME.replace("nic: eth3", "nic: eth0"), "uplink-reserved", "set `bridge: lan` so that meshctl moves"),
        (
            THREE_PORTS.replace("disks:", "management_nic: wlan0, disks:"),
            "uplink-reserved",
            "wireless",
        ),
        (
            BRIDGED.replace("uplink:", "uplink:\n  vlan: 7").replace("br0", "br0.7"),
            "uplink-reserved",
            "management VLAN",
        ),
        (
            HOME.replace("172.31.13.12,", "172.31.13.212,"),
            "uplink-addresses",
            "212 of node2 is in uplink.range",
        ),
        (
            HOME.replace("172.31.13.12,", "172.31.13.1,"),
            "uplink-addresses",
            "13.1 of node2 is already the address of the",
        ),
        (UPLINK.replace("172.31.9.12", "203.0.113.77"), "management-in-mesh", "lies in the uplink's network"),
    ],
)
def test_one_lan_for_hosts_and_instances(text: str, rule: str | None, said: str, tmp_path: Path) -> None:
    found = findings(text, tmp_path)
    assert {finding.rule for finding in found} == ({rule} if rule else set())
    assert all(said in finding.message for finding in found)


def test_every_router_has_an_address_on_the_uplink(tmp_path: Path) -> None:
    (finding, *_) = findings(UPLINK.replace("203.0.113.8/29", "203.0.114.8/29"), tmp_path)
    assert finding.path == "uplink.bgp.hosts"
    assert "203.0.114.8/29 has no address in 203.0.113.0/24 for node1, whose id is 1" in finding.message


def test_findings_point_at_their_line(tmp_path: Path) -> None:
    (finding,) = findings(CASES["disk-twice"], tmp_path)
    assert (finding.line, finding.path) == (12, "nodes.node1.disks")
    assert "/dev/sdb is listed 2 times [disk-twice]" in finding.at(Path("t.yaml"))


def test_a_default_that_collides_points_at_the_top(tmp_path: Path) -> None:
    (finding,) = findings(TRIANGLE.replace("links: 192.168.11.0/24", "links: 10.158.0.0/24"), tmp_path)[:1]
    assert finding.rule == "prefix-overlap"


@pytest.mark.parametrize("name", ["triangle", "five", "dual", "bonded", "vlans", "uplink", "ipv6-only", "small-pcs"])
def test_good_examples_have_no_warning(name: str) -> None:
    assert warnings(TOPOLOGIES / f"{name}.yaml") == []


def test_the_examples_with_certificates_have_only_the_expected_warnings() -> None:
    """A single host has no copies elsewhere, and sample certificates must be replaced."""
    assert {one.rule for one in warnings(TOPOLOGIES / "colo.yaml")} == {"sample-certificate"}
    assert {one.rule for one in warnings(TOPOLOGIES / "homelab-single.yaml")} == {"sample-certificate", "too-few-disks"}


def test_a_password_in_the_address_of_a_proxy(tmp_path: Path) -> None:
    """Settings are arguments of commands, and in the run's log."""
    text = TRIANGLE + "incus: {config: {core.proxy_https: 'http://%s192.0.2.9:3128'}}\n"
    assert findings(text % "", tmp_path) == []
    (found,) = findings(text % "bob:word@", tmp_path)
    assert found.message == "core.proxy_https contains a password; set it in Incus"


def test_only_errors_stop_a_topology() -> None:
    assert loads(CASES["even-voters"], Path("t.yaml")).nodes
    assert {rule.severity for rule in RULES} == {Severity.ERROR, Severity.RISK, Severity.WARNING}


REFERENCE = """
# Three small PCs, as their owner described them (shared with all its mistakes)
cluster: reference
nodes:
  host1: {address: 192.168.0.1, loopback: 10.50.1.1, disks: [/dev/nvme0n1]}
  host2: {address: 192.168.0.2, loopback: 10.50.1.1, disks: [/dev/nvme0n1]}
  host3: {address: 192.168.0.3, loopback: 10.50.1.1, disks: [/dev/nvme0n1]}
cables:
  - {cable: 'host1:p1 <-> host2:p2', addresses: [192.168.11.1/30, 192.168.11.2/24]}
  - {cable: 'host2:p1 <-> host3:p2', prefix: 192.168.22.0/30}
  - {cable: 'host3:p1 <-> host1:p1', prefix: 192.168.33.0/30}
mesh: {loopbacks: 10.50.1.0/24, links: 192.168.44.0/24}
ospf: {redistribute: [10.50.1.1/32]}
"""


def test_every_mistake_of_the_reference_is_named(tmp_path: Path) -> None:
    """All that its owner's description has (three times the loopback of host1, which alone is advertised; /30 and /24
    on one cable; a third cable that contradicts the first) and nothing else."""
    said = {(finding.line, finding.message, finding.rule) for finding in findings(REFERENCE, tmp_path)}
    twice = "host1:p1 is used by 2 cables; a port can have only one cable"
    advertised = (
        "10.50.1.1 is a loopback (host1, host2, host3), which is advertised anyway; list the prefixes of virtual"
    )
    ends = "host1:p1 has 192.168.11.1/30 and host2:p2 has 192.168.11.2/24; both ends must be in the same prefix"
    assert said == {
        (6, "loopback 10.50.1.1 is already used by host1", "duplicate-address"),
        (7, "loopback 10.50.1.1 is already used by host1", "duplicate-address"),
        (9, ends, "cable-prefix"),
        (9, twice, "port-twice"),
        (11, twice, "port-twice"),
        (13, f"{advertised} machines", "redistributed-loopback"),
    }


def test_the_reference_with_a_name_twice(tmp_path: Path) -> None:
    (finding,) = findings(REFERENCE.replace("host3: {", "host2: {"), tmp_path)
    assert "duplicate key 'host2'" in finding.message


@pytest.mark.parametrize(
    ("sections", "place"),
    [
        ("routing: {protocol: openfabric}\nospf: {authentication: hmac-sha-256}", "ospf.authentication"),
        ("routing: {protocol: openfabric}\nospf: {redistribute: [10.100.0.0/24]}", "ospf.redistribute"),
        ("routing: {protocol: openfabric}\nospf: {hello: 700, dead: 2800}", "ospf.hello"),
        ("routing: {protocol: openfabric}\nbfd: {profile: fast}\nDUAL", "bfd"),
    ],
)
def test_settings_that_the_protocol_has_not(sections: str, place: str, tmp_path: Path) -> None:
    text = TRIANGLE.replace("mesh:\n", "mesh:\n  loopbacks6: fd00::/64\n") if "DUAL" in sections else TRIANGLE
    found = findings(text + sections.replace("DUAL", "") + "\n", tmp_path)
    assert [(one.rule, one.path) for one in found] == [("routing-options", place)]


def test_a_secret_that_others_can_read(tmp_path):
    (tmp_path / "password").touch()
    (tmp_path / "password").chmod(0o644)
    (finding,) = findings(TRIANGLE + "ups: {server: nas, secret: password}\n", tmp_path)
    assert (finding.path, "has mode 0644" in finding.message) == ("ups.secret", True)


def test_the_line_of_a_public_ssh_key_is_a_recipient_with_its_comment():
    key = Ed25519PrivateKey.generate().public_key().public_bytes(Encoding.OpenSSH, PublicFormat.OpenSSH).decode()
    topology = loads(f"{TRIANGLE}secrets: {{age_recipients: ['{key} me@laptop']}}\n", Path("t.yaml"))
    assert topology.secrets.age_recipients == [key]


@pytest.mark.parametrize(
    ("text", "rule"),
    [
        (in_lan("199"), None),
        (in_lan("201"), "instance-address-in-range"),
        (in_lan("201", "svc: {address: 10.20.1.1/24}"), "instance-address-taken"),
        (in_lan("201", "svc: {address: 10.20.1.1/24, uplink: none}"), "instance-address-in-range"),
        (in_lan("50", "svc: {address: 10.20.1.1/24, forwards: {172.31.11.50: 10.20.1.9}}"), "instance-address-taken"),
        (in_lan("50", sections="floating: 172.31.11.50"), "instance-address-taken"),
    ],
    ids=["outside", "spare", "second router", "isolated network", "forward", "floating"],
)
def test_a_fixed_address_is_refused_only_if_it_is_in_use(text, rule, tmp_path):
    assert [finding.rule for finding in findings(text, tmp_path)] == ([rule] if rule else [])


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["debain"], "did you mean debian?"),
        (["DEBIAN"], "did you mean debian?"),
        (["debian", "shop/web"], "add it to incus.images.debian.projects"),
        (["debian", "shop/web", "images: shared"], None),
        (["debian"], None),
        (["images:debian"], None),
        (["windows"], None),
    ],
)
def test_a_doubtful_image_alias_is_a_warning(arguments, message, tmp_path):
    (tmp_path / "t.yaml").write_text(with_image(*arguments))
    found = warnings(tmp_path / "t.yaml")
    assert [message in finding.message for finding in found] == ([True] if message else [])


@pytest.mark.parametrize(
    ("series", "source", "is_reported"),
    [
        ("6.0", "@internal", True),
        ("6.0", "web", True),
        ("7.0", "@internal", False),
        ("7.0", "web", False),
    ],
)
def test_incus_7_matches_the_source_of_an_acl_rule_on_all_hosts(series, source, is_reported, tmp_path):
    text = filtered(f"ingress: [{{action: allow, source: '{source}'}}]", "type: ovn")
    found = findings(f"{text}incus_series: {series}\n", tmp_path)
    assert [finding.rule for finding in found] == (["acl-source"] if is_reported else [])
