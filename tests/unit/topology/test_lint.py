import json
import re
from pathlib import Path

import pytest
import yaml
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from meshctl.topology import Finding, TopologyError, load, loads, warnings
from meshctl.topology.lint import RULES, Severity
from tests import uplink6
from tests.unit.topology.certificates import PEM

TOPOLOGIES = Path(__file__).parents[3] / "topologies"
TRIANGLE = (TOPOLOGIES / "triangle.yaml").read_text()


def findings(text: str, tmp_path: Path) -> list[Finding]:
    """Errors if there are any, warnings otherwise."""
    file = tmp_path / "t.yaml"
    file.write_text(text)
    (tmp_path / "token").touch(0o600)
    try:
        load(file)
    except TopologyError as error:
        return error.findings
    return warnings(file)


def mesh(nodes: int, *pairs: tuple[int, int]) -> str:
    document = yaml.safe_load(TRIANGLE)
    document["nodes"] = {f"node{n}": {"address": f"172.31.0.{n}", "disks": ["/dev/sdb"]} for n in range(1, nodes + 1)}
    document["cables"] = [f"node{i}:p{j} <-> node{j}:p{i}" for i, j in pairs]
    return yaml.safe_dump(document)


def bonded(
    settings: str = "", cable: str = "node1:bond0 <-> node2:bond0", strands: str = "eth1 <-> eth2, eth7 <-> eth7"
) -> str:
    """The triangle with a bond instead of its first cable."""
    bond = f"{{strands: [{strands}]{settings}}}"
    return TRIANGLE.replace("- node1:eth1 <-> node2:eth2", f"- {{cable: '{cable}', bond: {bond}}}")


def tagged(one: str, two: str) -> str:
    """The triangle with one NIC per host in a switch, and a VLAN for each pair; settings of the first two cables."""
    cables = (
        f"  - {{cable: 'node1:eth1 <-> node2:eth1', vlan: 12, switch: true{one}}}",
        f"  - {{cable: 'node1:eth1 <-> node3:eth1', vlan: 13, switch: true{two}}}",
        "  - {cable: 'node2:eth1 <-> node3:eth1', vlan: 23, switch: true}",
    )
    return re.sub(r"  - node1:eth1.*\n.*\n.*\n", "\n".join(cables) + "\n", TRIANGLE)


TWO_IN_BOND = ", bond: {strands: [eth1 <-> eth1, eth2 <-> eth2]}"

SWITCHED = (TOPOLOGIES / "switched.yaml").read_text()
ONLY_SIX = (TOPOLOGIES / "ipv6-only.yaml").read_text()

UPLINK = (TOPOLOGIES / "uplink.yaml").read_text()


def tenant(project: str, certificate: str = "") -> str:
    """The triangle with a project, and a certificate for it."""
    return f"{TRIANGLE}incus:\n  projects: {{{project}}}\n  certificates: {{{certificate}}}\n"


def in_lan(address: str, networks: str = "", sections: str = "") -> str:
    """Return the example whose `uplink.range` starts at .200, with an instance that has this address in the LAN."""
    head = (TOPOLOGIES / "small-pcs.yaml").read_text().partition("\nincus:")[0]
    home = "home: {type: lan, nic: lan, gateway: 172.31.11.1/24}"
    web = f"web: {{networks: {{eth0: {{network: home, address: 172.31.11.{address}}}}}}}"
    return f"{head}\n{sections}\nincus: {{networks: {{{home}, {networks}}}, instances: {{{web}}}}}\n"


def with_image(image: str, instance: str = "web", shop: str = "") -> str:
    project = f"projects: {{shop: {{pools: {{remote: 1TiB}}, {shop}}}}}"
    instances = f"instances: {{{instance}: {{image: '{image}'}}}}"
    return f"{TRIANGLE}incus: {{{project}, images: {{debian: debian/13}}, {instances}}}"


AGE = "age1jysr4nsa8x6u38yzfs97dul0kmrc98ud9keu8gtv0s0x4j82rp7q9l4dr6"
CASES = {
    "ceph-source": TRIANGLE
    + "packages: {security_mirror: 'http://a.example/b', ceph: {url: 'http://a.example:81/c', key: /etc/passwd}}\n",
    "incus-option-names": TRIANGLE + "incus: {instances: {a: {config: {limit.cpu: 2}}}}\n",
    "incus-moves-instances": TRIANGLE + "incus: {config: {cluster.healing_threshold: 30}}\n",
    "share-login": TRIANGLE + "shares: {films: {source: //nas/films, user: me}}\n",
    "share-exists": TRIANGLE + "incus: {instances: {a: {devices: {d: {type: disk, source: /mnt/meshctl/a}}}}}\n",
    "instance-gateway": TRIANGLE
    + "incus: {networks: {n: {type: lan}}, instances: {a: {networks: {eth0: {network: n, address: 192.0.2.9}}}}}\n",
    "pool-place": TRIANGLE + "incus: {storage: {fast: {driver: dir, source: /dev/sdc}}}\n",
    "pool-on-ceph": TRIANGLE + "incus: {storage: {ssd: {ceph: ssd}}}\n",
    "pool-names": TRIANGLE + "incus: {storage: {ssd: {ceph: incus}}}\n",
    "gateway-port": TRIANGLE + "ceph: {gateway: {port: 3300}}\n",
    "healing-impossible": TRIANGLE + "ceph: {replicas: 1}\nincus: {healing: on}\n",
    "secret-in-clear": TRIANGLE + "monitoring: {ntfy: {url: 'http://a.example/b', secret: token}}\n",
    "floating-address": TRIANGLE + "floating: 10.50.1.200\n",
    "floating-api": TRIANGLE + "floating: 172.31.0.10\nincus: {api: mesh}\n",
    "ntp-server": TRIANGLE + "ntp: [node1]\n",
    "mirror-without-security": TRIANGLE + "packages: {mirror: 'http://mirror.example/debian'}\n",
    "ups-host-unknown": TRIANGLE + "ups: {host: node9}\n",
    "named-file": TRIANGLE + "monitoring: {ntfy: {url_file: missing}}\n",
    "project-shares-network": tenant("shop: {pools: [remote], networks: [overlay]}"),
    "short-window": TRIANGLE + "reboot: {window: 02:00-02:10}\nmonitoring: {}\n",
    "reboot-without-quorum": "cluster: a\nnodes: {a: {address: 192.0.2.1, disks: [/dev/sdb]}}\nreboot: {}\n"
    "mesh: {loopbacks: 10.50.1.0/24, links: 192.168.11.0/24}\n",
    "backup-without-recipient": TRIANGLE + "backup: {to: /mnt}\nmonitoring: {}\n",
    "backup-remote": TRIANGLE
    + f"backup: {{to: 'rclone:nas:a'}}\nmonitoring: {{}}\nsecrets: {{age_recipients: [{AGE}]}}\n",
    "backup-destination": TRIANGLE
    + f"backup: {{to: /mnt, limit: 1Mbit}}\nmonitoring: {{}}\nsecrets: {{age_recipients: [{AGE}]}}\n",
    "timer-unheard": TRIANGLE + "renewal: {}\n",
    "monitoring-open": TRIANGLE + "monitoring: {}\nfirewall: {enabled: false}\n",
    "gateway-names": TRIANGLE + "ceph: {gateway: {users: [meshctl]}}\n",
    "image-source": TRIANGLE + "incus: {images: {debian: {rootfs: disk.qcow2}}}\n",
    "image-projects": TRIANGLE + "incus: {images: {debian: {image: debian/13, projects: [shop]}}}\n",
    "image-unencrypted": TRIANGLE + "incus: {images: {debian: {image: debian/13, server: 'http://192.0.2.9'}}}\n",
    "incus-config": TRIANGLE + "incus: {config: {core.https_address: ':8443'}}\n",
    "project-own-networks": tenant("shop: {pools: [remote], own_networks: {lan: {}}}"),
    "network-names": TRIANGLE + "incus: {network: own, networks: {own: {address: 10.20.0.1/24}}}\n",
    "nic-paths": TRIANGLE.replace("0.11,", "0.11, paths: {tb1: pci-1, tb2: pci-1},"),
    "lan-network": TRIANGLE + "incus: {networks: {eth0: {type: lan}}}\n",
    "default-network": TRIANGLE + "incus: {networks: {a: {default: true}, b: {default: true}}}\n",
    "profile-nictype": TRIANGLE + "incus: {profiles: {a: {devices: {eth0: {type: nic, nictype: brdged}}}}}\n",
    "profile-host-nic": TRIANGLE + "incus: {profiles: {a: {devices: {e: {type: nic, nictype: bridged, parent: b}}}}}\n",
    "network-keys": TRIANGLE + "incus: {networks: {lan: {type: bridge, gateway: 10.1.1.1/24}}}\n",
    "network-listen": TRIANGLE
    + "incus: {networks: {web: {address: 10.20.0.1/24, forwards: {203.0.113.150: 10.20.0.9}}}}\n",
    "network-mtu": TRIANGLE + "incus: {networks: {web: {address: 10.20.0.1/24, config: {bridge.mtu: 1500}}}}\n",
    "network-nic": TRIANGLE + "incus: {networks: {dmz: {type: physical, nic: eth1}}}\n",
    "network-addresses": TRIANGLE + "incus: {networks: {web: {address: 203.0.113.1/25}}}\n",
    "network-secrets": TRIANGLE + "incus: {zones: {example.net: {config: {peers.ns1.key: x}}}}\n",
    "project-uses": tenant("shop: {pools: [remote], networks: [lan]}"),
    "group-hosts": TRIANGLE + "incus: {groups: {gpu: [node1, node9]}}\n",
    "project-groups": TRIANGLE + "incus: {groups: {gpu: [node1]}, projects: {ai: {pools: [remote], groups: [gpu]}}}\n",
    "project-default": tenant("default: {pools: [remote]}"),
    "project-instance": tenant("shop: {pools: {remote: 1TiB}, limits: {memory: 512MiB}}"),
    "project-on-host": tenant("shop: {pools: [remote], allow: [snapshots, devices.unix-block]}"),
    "project-pools": tenant("shop: {}"),
    "certificate-projects": tenant(
        "shop: {pools: [remote]}", f"eve: {{certificate: {json.dumps(PEM)}, projects: [shap]}}"
    ),
    "authorization-scriptlet": TRIANGLE + "incus: {oidc: {issuer: 'https://login.example.net', client: incus}}\n",
    "certificate-valid": tenant("shop: {pools: [remote]}", "eve: {certificate: '-----BEGIN PRIVATE KEY-----'}"),
    "certificate-file": tenant("shop: {pools: [remote]}", "eve: {certificate: eve.crt, projects: [shop]}"),
    "disk-without-lvm": TRIANGLE.replace("[/dev/sdb]", "[{path: /dev/sdb, mode: raw, encrypted: true}]", 1),
    "vm-disk": TRIANGLE.replace("[/dev/sdb]", "[{path: /dev/sdb, osds: 2, vm: 10.50.1.11}]", 1)
    + "ospf: {redistribute: [10.50.1.8/29]}\n",
    "vm-address": TRIANGLE.replace(
        "[/dev/sdb]", "[{path: '/dev/disk/by-path/pci-0000:03:00.0-nvme-1', vm: 10.50.1.11}]", 1
    ),
    "database-twice": TRIANGLE.replace(
        "[/dev/sdb]", "[{path: /dev/sdb, db: /dev/sdc1}, {path: /dev/sdd, db: /dev/sdc1}]", 1
    ),
    "filesystem-servers": TRIANGLE + "ceph: {filesystems: {a: {}, b: {}, c: {}, d: {}}}\n",
    "pool-twice": TRIANGLE + "ceph: {filesystems: {shared: {data: {pool: incus}}}}\n",
    "class-without-disks": TRIANGLE + "ceph: {pools: {incus: {class: nvme}}}\n",
    "min-size-of-pool": TRIANGLE + "ceph: {pools: {more: {replicas: 2, min_size: 3}}}\n",
    "copies-without-place": TRIANGLE + "ceph: {pools: {more: {replicas: 4, failure_domain: osd}}}\n",
    "local-reads": TRIANGLE + "ceph: {local_reads: true}\n",
    "mixed-pools": TRIANGLE + "ceph: {pools: {more: {class: hdd}}}\n",
    "uplink-addresses": UPLINK.replace("203.0.113.2,", "203.0.113.9,"),
    "uplink-addresses6": uplink6.text().replace("2001:db8:7::10/124", "2001:db8:9::10/124"),
    "announced-prefixes": UPLINK.replace("198.51.100.0/24", "10.50.9.0/25"),
    "provider-names": UPLINK.replace("asn: 64602", "asn: 64512"),
    "routers-protocol": UPLINK + "routing: {protocol: static}\n",
    "single-provider": re.sub("      provider2: .*\n", "", UPLINK),
    "gateway6-scope": TRIANGLE.replace("nic: eth3", "nic: eth3\n  gateway6: fe80::1/64"),
    "network-without-nat": TRIANGLE + "incus: {networks: {web: {address: 198.51.100.1/24, nat: false}}}\n",
    "one-switch": SWITCHED,
    "segment-protocol": SWITCHED.replace(
        "segment:", "cables: ['node1:eth7 <-> node2:eth7', 'node2:eth8 <-> node3:eth7']\n\nsegment:"
    ).replace("nic: eth1", "nic: eth1\n  prefix: 192.168.18.0/24")
    + "routing: {protocol: openfabric}\n",
    "vlan-mtu": TRIANGLE.replace(
        "- node2:eth1 <-> node3:eth2",
        "- node2:eth1 <-> node3:eth2\n  - {cable: 'node1:eth1 <-> node3:eth7', vlan: 5, mtu: 9000}",
    ),
    "bond-differs": tagged(TWO_IN_BOND, TWO_IN_BOND.replace("eth2 <-> eth2", "eth4 <-> eth2"))
    .replace("node1:eth1 <-> node", "node1:bond0 <-> node")
    .replace("bond0 <-> node2:eth1", "bond0 <-> node2:bond0")
    .replace("bond0 <-> node3:eth1", "bond0 <-> node3:bond0")
    .replace("node2:eth1 <-> node3:eth1", "node2:eth8 <-> node3:eth8")
    .replace("{strands", "{mode: active-backup, strands"),
    "shared-wire": TRIANGLE.replace(
        "- node2:eth1 <-> node3:eth2",
        "- node2:eth1 <-> node3:eth2\n  - {cable: 'node2:eth1 <-> node3:eth2', vlan: 5}",
    ),
    "unequal-lan-ports": TRIANGLE.replace("172.31.0.11,", "172.31.0.11, management_nic: eth3,").replace(
        "nic: eth3\n", "nic: eth3\n  bridge: lan\n"
    ),
    "uplink-reserved": TRIANGLE.replace("nic: eth3", "nic: eth0"),
    "bridge-name": TRIANGLE.replace("nic: eth3", "nic: eth3\n  bridge: eth0"),
    "bond-name": bonded(cable="node1:lo <-> node2:bond0"),
    "bond-min-links": bonded(", min_links: 3"),
    "bond-of-one": bonded(strands="eth1 <-> eth2"),
    "bond-mode-direct": bonded(", mode: balance-alb"),
    "bond-through-switch": bonded().replace("bond: {", "switch: true, bond: {"),
    "redistributed-loopback": TRIANGLE + "ospf: {redistribute: [10.50.1.2/32]}\n",
    "age-recipient": TRIANGLE + f"secrets: {{age_recipients: [age1{'q' * 58}]}}\n",
    "port-twice": TRIANGLE.replace("node1:eth2", "node1:eth1"),
    "reserved-nic": TRIANGLE.replace("node1:eth2", "node1:eth3"),
    "cable-prefix": TRIANGLE.replace(
        "- node1:eth1 <-> node2:eth2",
        "- {cable: 'node1:eth1 <-> node2:eth2', addresses: [192.168.11.1/30, 192.168.11.2/24]}",
    ),
    "prefix-overlap": TRIANGLE.replace("links: 192.168.11.0/24", "links: 203.0.113.0/24"),
    "management-in-mesh": TRIANGLE.replace("172.31.0.12", "10.50.1.77"),
    "duplicate-address": TRIANGLE.replace("node2: {address: 172.31.0.12", "node2: {address: 172.31.0.11"),
    "loopback-outside": TRIANGLE.replace("172.31.0.12,", "172.31.0.12, loopback: 10.99.0.1,"),
    "duplicate-mac": TRIANGLE.replace(
        "172.31.0.12,", "172.31.0.12, macs: {lan1: '02:00:00:00:00:01', lan2: '02:00:00:00:00:01'},"
    ).replace("node2:eth", "node2:lan"),
    "kernel-name": TRIANGLE.replace("172.31.0.12,", "172.31.0.12, macs: {eth1: '02:00:00:00:00:01'},"),
    "affinity-twice": TRIANGLE.replace("[/dev/sdb]", "[{path: /dev/sdb, primary_affinity: 0.5}]", 1)
    + "ceph: {classes: {hdd: {primary_affinity: 0.25}}}\n",
    "disk-twice": TRIANGLE.replace("disks: [/dev/sdb]", "disks: [/dev/sdb, /dev/sdb]", 1),
    "mtu-too-small": TRIANGLE.replace("links: 192", "mtu: 1300\n  links: 192"),
    "ospf-timers": TRIANGLE + "ospf: {hello: 4, dead: 4}\n",
    "bfd-too-nervous": TRIANGLE + "bfd: {profile: fast, interval: 20}\n",
    "bfd-missing": TRIANGLE + "bfd: {profile: none}\n",
    "routing-options": TRIANGLE + "routing: {protocol: openfabric}\nospf: {authentication: hmac-sha-256}\n",
    "loopbacks6-kind": TRIANGLE.replace("mesh:", "mesh:\n  loopbacks6: fe80:0:0:7::/64"),
    "ipv6-only": ONLY_SIX + "routing: {protocol: openfabric}\n",
    "static-full-mesh": mesh(4, (1, 2), (2, 3), (3, 4), (4, 1)) + "routing: {protocol: static}\n",
    "static-renderer": TRIANGLE.replace("mesh:", "mesh:\n  renderer: ifupdown") + "routing: {protocol: static}\n",
    "static-is-blind": TRIANGLE + "routing: {protocol: static}\n",
    "disconnected": mesh(5, (1, 2), (2, 3), (4, 5)),
    "single-point": mesh(3, (1, 2), (2, 3)),
    "even-voters": mesh(4, (1, 2), (2, 3), (3, 4), (4, 1)),
    "instance-names": TRIANGLE + "incus: {instances: {web: {}, default/web: {}}}\n",
    "instance-uses": TRIANGLE + "incus: {instances: {web: {networks: {eth0: overlya}}}}\n",
    "instance-devices": TRIANGLE + "incus: {instances: {web: {disks: {data: 1GiB}}}}\n",
    "instance-addresses": TRIANGLE + "incus: {instances: {a: {networks: {e: {network: overlay, address: 1.0.0.1}}}}}\n",
    "instance-address-taken": in_lan("200"),
    "instance-address-in-range": in_lan("239"),
    "instance-image": with_image("debain"),
    "instance-config": TRIANGLE + "incus: {instances: {web: {cloud_init: 'packages: [nginx]'}}}\n",
    "voter-count": TRIANGLE + "voters: [node1]\n",
    "witness-only-votes": TRIANGLE.replace("disks: [/dev/sdb]", "disks: [/dev/sdb], witness: true", 1),
    "hosts-for-instances": TRIANGLE.replace("disks: [/dev/sdb]", "disks: [/dev/sdb], instances: false"),
    "too-few-disks": TRIANGLE.replace(", disks: [/dev/sdb]", "", 2),
}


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
    ],
)
def test_strands_are_wires_like_others(text: str, rule: str, tmp_path: Path) -> None:
    assert rule in {finding.rule for finding in findings(text, tmp_path)}


@pytest.mark.parametrize(
    ("text", "rule"),
    [
        (tagged("", ", mtu: 1500").replace("vlan: 13", "vlan: 12"), "port-twice"),
        (tagged("", "").replace("node1:eth1 <-> node2", "node1:eth3 <-> node2"), "reserved-nic"),
        (tagged("", "").replace("nic: eth3", "nic: eth1\n  vlan: 13"), "reserved-nic"),
        (tagged("", "").replace("nic: eth3", "nic: eth1\n  vlan: 99"), None),
        (tagged("", "").replace("nic: eth3", "nic: eth1"), "reserved-nic"),
        (TRIANGLE.replace("172.31.0.11,", "172.31.0.11, management_nic: eth1.7,"), "reserved-nic"),
        (TRIANGLE.replace("nic: eth3", "nic: eth1\n  bridge: br0"), "reserved-nic"),
    ],
)
def test_nics_with_vlans(text: str, rule: str | None, tmp_path: Path) -> None:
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


def test_bond_as_it_should_be(tmp_path: Path) -> None:
    assert findings(bonded(), tmp_path) == []
    assert findings(bonded(", mode: active-backup"), tmp_path) == []


def test_findings_point_at_their_line(tmp_path: Path) -> None:
    (finding,) = findings(CASES["disk-twice"], tmp_path)
    assert (finding.line, finding.path) == (12, "nodes.node1.disks")
    assert "/dev/sdb is listed 2 times [disk-twice]" in finding.at(Path("t.yaml"))


def test_a_default_that_collides_points_at_the_top(tmp_path: Path) -> None:
    (finding,) = findings(TRIANGLE.replace("links: 192.168.11.0/24", "links: 10.158.0.0/24"), tmp_path)[:1]
    assert finding.rule == "prefix-overlap"


@pytest.mark.parametrize("name", ["triangle", "five", "dual", "bonded", "vlans", "uplink", "ipv6-only"])
def test_good_examples_have_no_warning(name: str) -> None:
    assert warnings(TOPOLOGIES / f"{name}.yaml") == []


def test_a_password_in_the_address_of_a_proxy(tmp_path: Path) -> None:
    """Settings are arguments of commands, and in the run's log."""
    text = TRIANGLE + "incus: {config: {core.proxy_https: 'http://%s192.0.2.9:3128'}}\n"
    assert findings(text % "", tmp_path) == []
    (found,) = findings(text % "bob:word@", tmp_path)
    assert found.message == "core.proxy_https contains a password; set it in Incus"


def test_only_errors_stop_a_topology() -> None:
    assert loads(CASES["even-voters"], Path("t.yaml")).nodes
    assert {rule.severity for rule in RULES} == {Severity.ERROR, Severity.WARNING}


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
