"""Packet filters: the script itself, where this machine can make network namespaces, and what is said of findings."""

import os
import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path

import pytest

from meshctl.services.network import firewall
from meshctl.services.network.firewall import Lost, Ruleset
from tests.roles import golden
from tests.roles.stand_ins import PATH_WITH_SBIN, install_stand_ins

MESH = golden.topology("triangle")
NODE = MESH.node("node3")
ENDS = [
    str(NODE.loopback),
    *(f"{port.nic}={port.ip}={port.peer_ip}={MESH.node(port.peer).loopback}" for port in NODE.ports),
]
ENDS6 = ["fd00:50::3", "eth1=fe80::1=fe80::2=fd00:50::1", "eth2=fe80::1=fe80::2=fd00:50::2"]
FILTER = """\
table inet filter {{
  chain input {{ type filter hook input priority filter; policy drop; {first}
    ct state established,related accept; ct state invalid drop; meta l4proto icmp accept; tcp dport 22 accept; }}
  chain forward {{ type filter hook forward priority filter; policy {forward}; }}
}}
"""
TOLD = """\
now
lost OSPF eth1\tinet filter input policy drop
lost BFD eth1\tinet filter input policy drop
lost Ceph eth1 eth2\tinet filter forward policy drop
owner /etc/nftables.conf
boot
lost OSPF eth1\tinet filter input policy drop
owner /etc/nftables.conf
"""


def reported_rulesets(script: bytes, environment: dict[str, str], ends: Sequence[str]) -> tuple[Ruleset, ...]:
    argv = ["sh", "-s", "--", *ends]
    done = subprocess.run(argv, input=script, env=environment, capture_output=True, check=True, timeout=60)
    return firewall.rulesets(done.stdout.decode())


def tried(rules: str, tmp_path: Path, ends: Sequence[str] = tuple(ENDS)) -> tuple[Ruleset, ...]:
    """What the script tells of a host that has these rules."""
    (tmp_path / "rules").write_text(rules)
    ours = f'[ "$1 $2 $3" != "-s list ruleset" ] || exec cat {tmp_path}/rules'
    nft = f'{ours}\nexec {shutil.which("nft")} "$@"'
    environment = install_stand_ins(tmp_path, {"nft": nft}, PATH_WITH_SBIN)
    return tuple(one for one in reported_rulesets(firewall.SCRIPT, environment, ends) if not one.at_boot)


real = pytest.mark.skipif(
    os.geteuid() != 0 or not shutil.which("nft") or not Path("/dev/net/tun").exists(),
    reason="needs root, nft and /dev/net/tun",
)


@real
@pytest.mark.parametrize("ends", [ENDS, ENDS6], ids=["IPv4", "IPv6"])
def test_rules_are_tried_with_packets(ends: list[str], tmp_path: Path) -> None:
    [ruleset] = tried(FILTER.format(first="", forward="accept"), tmp_path, ends)
    assert not ruleset.untried
    assert {(one.packet, one.nic) for one in ruleset.lost} == {
        (packet, nic) for packet in ("OSPF", "BFD", "Geneve", "Ceph", "OVN", "Incus") for nic in ("eth1", "eth2")
    }
    assert {one.rule for one in ruleset.lost} == {"inet filter input policy drop"}


@real
@pytest.mark.parametrize("ends", [ENDS, ENDS6], ids=["IPv4", "IPv6"])
def test_a_rule_for_the_cables_lets_everything_in_and_nothing_through(ends: list[str], tmp_path: Path) -> None:
    [ruleset] = tried(FILTER.format(first="iifname { eth1, eth2 } accept;", forward="drop"), tmp_path, ends)
    assert {(one.nic, one.on) for one in ruleset.lost} == {("eth1", "eth2"), ("eth2", "eth1")}
    assert (ruleset.blocks, ruleset.closes) == (False, True)


@real
def test_rules_that_spare_the_mesh_are_nothing_to_talk_about(tmp_path: Path) -> None:
    assert tried(FILTER.format(first="iifname { eth1, eth2 } accept;", forward="accept"), tmp_path) == ()


@real
def test_rules_that_can_not_be_loaded_are_no_open_door(tmp_path: Path) -> None:
    [ruleset] = tried("table inet odd {\n  drop nonsense\n}\n", tmp_path)
    assert (ruleset.lost, ruleset.untried) == ((), "some rules can't be loaded: table inet odd")


@real
def test_packets_that_get_another_sender_are_lost_to_who_expects_them(tmp_path: Path) -> None:
    everything = "table ip nat {\n  chain out { type nat hook postrouting priority srcnat; masquerade; }\n}\n"
    [ruleset] = tried(everything, tmp_path)
    assert {one.rule for one in ruleset.lost} == {"sender 192.168.11.18", "sender 192.168.11.34"}
    [problem] = firewall.problems(NODE, [ruleset])
    assert problem.what == "the host's packet filter rewrites the source address of mesh packets"


def test_what_the_next_boot_brings_is_said_only_if_it_is_more() -> None:
    found = firewall.rulesets(TOLD)
    assert [(one.at_boot, one.blocks, one.closes) for one in found] == [(False, True, True), (True, True, False)]
    assert [one.what for one in firewall.problems(NODE, found)] == [
        "its packet filter drops the mesh's packets",
        "its packet filter blocks forwarding between the mesh cables",
    ]
    [later] = firewall.problems(NODE, found[1:])
    assert later.what == "after the next boot its packet filter drops the mesh's packets"


@pytest.mark.parametrize(
    ("owner", "passing", "fix"),
    [
        ("ufw", False, "`ufw allow in on eth1; ufw allow in on eth2`"),
        ("ufw", True, "`ufw route allow in on eth1; ufw route allow in on eth2`"),
        ("docker", True, "`iptables -I DOCKER-USER -i eth1 -j ACCEPT; iptables -I DOCKER-USER -i eth2 -j ACCEPT`"),
        ("firewalld", False, "--zone=trusted --add-interface=eth1 --add-interface=eth2 && firewall-cmd --reload`"),
        ("/etc/nftables.conf", False, "`nft 'insert rule inet filter input iifname { eth1, eth2 } accept'` now"),
    ],
)
def test_the_fix_is_for_the_program_that_keeps_the_rules(owner: str, passing: bool, fix: str) -> None:  # noqa: FBT001
    family = "ip" if owner in {"ufw", "docker"} else "inet"
    lost = Lost("Ceph", "eth1", "eth2" if passing else "", f"{family} filter input policy drop")
    [problem] = firewall.problems(NODE, [Ruleset(at_boot=False, lost=(lost,), owner=owner)])
    assert fix in problem.advice
    assert problem.final


def test_rules_of_ones_own_beside_dockers_are_opened_where_they_are():
    lost = Lost("Ceph", "eth1", "", "inet filter input policy drop")
    [problem] = firewall.problems(NODE, [Ruleset(at_boot=False, lost=(lost,), owner="docker")])
    assert "as the first rule of chain input in /etc/nftables.conf" in problem.advice


def test_a_firewalld_that_sleeps_until_the_next_boot_is_told_offline() -> None:
    told = "boot\nlost everything eth1\tzone public\nlost everything eth2\tzone public\nowner firewalld\n"
    [problem] = firewall.problems(NODE, firewall.rulesets(told))
    assert problem.what == "after the next boot its packet filter drops the mesh's packets"
    assert problem.advice == "`firewall-offline-cmd --zone=trusted --add-interface=eth1 --add-interface=eth2`"


def test_rules_that_could_not_be_tried_are_noted() -> None:
    [ruleset] = firewall.rulesets("now\nuntried tun: No such file or directory\nowner ufw\n")
    assert list(firewall.notes([ruleset])) == [
        "the effect of the host's packet filter on mesh traffic could not be tested: tun: No such file or directory"
    ]
    assert not list(firewall.problems(NODE, [ruleset]))


@pytest.mark.parametrize(("value", "closes"), [("0", True), ("1", False)])
def test_forwarding_that_is_off_now(value: str, closes: bool, tmp_path: Path) -> None:  # noqa: FBT001
    """A host that is a node already; before that `system` has yet to switch it on."""
    for nic in ("eth1", "eth2"):
        (tmp_path / "net/ipv4/conf" / nic).mkdir(parents=True)
        (tmp_path / "net/ipv4/conf" / nic / "forwarding").write_text(f"{value}\n")
    script = firewall.SCRIPT.replace(b"/proc/sys/$setting", f"{tmp_path}/$setting".encode())
    node = script.replace(b"/etc/sysctl.d/90-meshctl.conf", str(tmp_path).encode())
    environment = install_stand_ins(tmp_path, dict.fromkeys(("nft", "ls", "systemd-analyze"), ""))
    for text, expected in ((node, closes), (script, False)):
        found = reported_rulesets(text, environment, ENDS)
        assert any(one.closes for one in found) is expected
        assert [one.seen for one in firewall.problems(NODE, found)] == [
            "net/ipv4/conf/eth2/forwarding = 0, net/ipv4/conf/eth1/forwarding = 0"
        ] * expected


@pytest.mark.parametrize(("hardened", "count"), [("net.ipv4.ip_forward = 0", 1), ("net/ipv4/ip_forward=1", 0), ("", 0)])
def test_forwarding_that_another_file_switches_off_at_boot(hardened: str, count: int, tmp_path: Path) -> None:
    """Hardening guides have such a file, which comes after ours."""
    ours = tmp_path / "90-meshctl.conf"
    ours.write_text("net.ipv4.ip_forward = 1\n")
    shown = f"# /etc/sysctl.d/90-meshctl.conf\n{ours.read_text()}\n# /etc/sysctl.d/99-cis.conf\n{hardened}\n"
    environment = install_stand_ins(tmp_path, {"systemd-analyze": f"cat <<'END'\n{shown}END", "nft": "", "ls": ""})
    script = firewall.SCRIPT.replace(b"/etc/sysctl.d/90-meshctl.conf", str(ours).encode())
    found = list(firewall.problems(NODE, reported_rulesets(script, environment, ENDS)))
    assert [problem.advice for problem in found] == [
        "Remove the setting with `sed -i '/ip_forward/d' /etc/sysctl.d/99-cis.conf`"
    ] * count
