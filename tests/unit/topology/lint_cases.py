"""For each lint rule, a topology that breaks it and no other."""

import json
import re
from pathlib import Path

import yaml

from meshctl.topology import Finding, TopologyError, load, warnings
from tests import uplink6
from tests.unit.topology.certificates import PEM

TOPOLOGIES = Path(__file__).parents[3] / "topologies"
TRIANGLE = (TOPOLOGIES / "triangle.yaml").read_text()


def findings(text: str, tmp_path: Path) -> list[Finding]:
    """Errors if there are any, warnings otherwise."""
    file = tmp_path / "t.yaml"
    file.write_text(text)
    (tmp_path / "token").touch(0o600)
    (tmp_path / "sftp.conf").touch(0o600)
    (tmp_path / "sftp.conf").write_text("[nas]\ntype = sftp\nhost = nas\n")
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


def lan_bonded(settings: str) -> str:
    """The triangle with more settings for its first host."""
    return TRIANGLE.replace("address: 172.31.0.11", f"address: 172.31.0.11, {settings}")


def tagged(one: str, two: str) -> str:
    """The triangle with one NIC per host in a switch, and a VLAN for each pair; settings of the first two cables."""
    cables = (
        f"  - {{cable: 'node1:eth1 <-> node2:eth1', vlan: 12, switch: true{one}}}",
        f"  - {{cable: 'node1:eth1 <-> node3:eth1', vlan: 13, switch: true{two}}}",
        "  - {cable: 'node2:eth1 <-> node3:eth1', vlan: 23, switch: true}",
    )
    return re.sub(r"  - node1:eth1.*\n.*\n.*\n", "\n".join(cables) + "\n", TRIANGLE)


TWO_IN_BOND = ", bond: {strands: [eth1 <-> eth1, eth2 <-> eth2]}"

WITH_LAN = TRIANGLE + "segment: {nic: eth0}\n"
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


def with_balancer(section: str, instances: str = "") -> str:
    shop = f"shop: {{address: 10.20.1.1/24, load_balancers: {{203.0.113.60: {section}}}}}"
    return f"{TRIANGLE}incus: {{networks: {{{shop}}}, instances: {{{instances}}}}}\n"


def with_image(image: str, instance: str = "web", shop: str = "") -> str:
    project = f"projects: {{shop: {{pools: {{remote: 1TiB}}, {shop}}}}}"
    instances = f"instances: {{{instance}: {{image: '{image}'}}}}"
    return f"{TRIANGLE}incus: {{{project}, images: {{debian: debian/13}}, {instances}}}"


HEARD = "monitoring: {ntfy: {url: 'https://a.example/b'}}\n"
AGE = "age1jysr4nsa8x6u38yzfs97dul0kmrc98ud9keu8gtv0s0x4j82rp7q9l4dr6"


def filtered(acl: str, network: str = "type: lan", names: str = "web") -> str:
    """Return a topology with the ACL `web`, and an instance whose interface in the network `home` has ACLs."""
    nic = f"eth0: {{network: home, acls: [{names}]}}"
    sections = f"acls: {{web: {{{acl}}}}}, networks: {{home: {{{network}}}}}, instances: {{a: {{networks: {{{nic}}}}}}}"
    return f"{TRIANGLE}incus: {{{sections}}}\n"


def router_pair(nic: str, network: str = "type: lan, gateway: 192.168.2.1/24", apart: str = "[[a, b]]") -> str:
    """Return a topology with two instances that have the same second interface in the network `home`."""
    entry = f"{{networks: {{eth0: overlay, eth1: {{network: home, {nic}}}}}}}"
    sections = f"networks: {{home: {{{network}}}}}, keep_apart: {apart}, instances: {{a: {entry}, b: {entry}}}"
    return f"{TRIANGLE}incus: {{{sections}}}\n"


CASES = {
    "accepted-risk": f"{TRIANGLE}accept: [no-backups]\n",
    "instance-router": router_pair("router: true", "type: lan"),
    "routers-apart": router_pair("router: true", apart="[]"),
    "instance-acls": filtered("", names="wbe"),
    "acl-on-bridge": filtered("ingress: [{action: allow, source: '@external'}]"),
    "acl-source": filtered("ingress: [{action: allow, source: '@internal'}]", "address: 10.20.1.1/24"),
    "acl-egress": filtered("egress: [{action: allow, destination: 0.0.0.0/0}]", "type: ovn"),
    "acl-option": filtered("", "type: lan, config: {security.acls: web}"),
    "acl-names": filtered("ingress: [{action: allow, source: wbe}]", "type: ovn"),
    "acl-dhcp": filtered("").replace(
        "networks: {eth0: {network: home, acls: [web]}}",
        "devices: {eth0: {type: nic, network: home, security.acls: web}}",
    ),
    "ceph-source": TRIANGLE
    + "packages: {security_mirror: 'http://a.example/b', ceph: {url: 'http://a.example:81/c', key: /etc/passwd}}\n",
    "incus-option-names": TRIANGLE + "incus: {instances: {a: {config: {limit.cpu: 2}}}}\n",
    "incus-moves-instances": TRIANGLE + "incus: {config: {cluster.healing_threshold: 30}}\n",
    "incus-acme": TRIANGLE + "incus: {config: {acme.domain: example.net}}\n",
    "zone-peer": TRIANGLE + "incus: {zone_transfers: 8853, networks: {a: {address: 10.9.0.1/24}},"
    " zones: {a.example: {config: {peers.ns.address: 10.9.0.53}}}}\n",
    "bond-under-bridge": lan_bonded("management_nic: bond0, bond: {nics: [eth0, eth7], mode: balance-alb}")
    + "incus: {networks: {home: {type: lan, nic: eth0, nodes: {node1: bond0}}}}\n",
    "share-login": TRIANGLE + "shares: {films: {source: //nas/films, user: me}}\n",
    "share-or-all-paths": tenant("shop: {pools: [remote], shares: [nas], allow: [devices.disk]}")
    + "shares: {nas: 'nas:/a'}\n",
    "share-holds-backups": tenant("shop: {pools: [remote], shares: [nas]}")
    + "shares: {nas: 'nas:/a', films: 'nas:/b'}\nbackup: {to: 'restic:/mnt/meshctl/nas/home'}\n"
    + f"{HEARD}secrets: {{age_recipients: [{AGE}]}}\n",
    "share-exists": TRIANGLE + "incus: {instances: {a: {devices: {d: {type: disk, source: /mnt/meshctl/a}}}}}\n",
    "instance-gateway": TRIANGLE
    + "incus: {networks: {n: {type: lan}}, instances: {a: {networks: {eth0: {network: n, address: 192.0.2.9}}}}}\n",
    "pool-place": TRIANGLE + "incus: {storage: {fast: {driver: dir, source: /dev/sdc}}}\n",
    "pool-on-ceph": TRIANGLE + "incus: {storage: {ssd: {ceph: ssd}}}\n",
    "pool-names": TRIANGLE + "incus: {storage: {ssd: {ceph: incus}}}\n",
    "gateway-port": TRIANGLE + "ceph: {gateway: {port: 3300}}\n",
    "healing-impossible": TRIANGLE + "ceph: {replicas: 1}\nincus: {healing: on}\naccept: [single-copy]\n",
    "secret-in-clear": TRIANGLE + "monitoring: {ntfy: {url: 'http://a.example/b', secret: token}}\n",
    "floating-address": TRIANGLE + "floating: 10.50.1.200\n",
    "floating-api": TRIANGLE + "floating: 172.31.0.10\nincus: {api: mesh}\n",
    "ntp-server": TRIANGLE + "ntp: [node1]\n",
    "ups-host-unknown": TRIANGLE + "ups: {host: node9}\n",
    "named-file": TRIANGLE + "monitoring: {ntfy: {url_file: missing}}\n",
    "project-shares-network": tenant("shop: {pools: [remote], networks: [overlay]}"),
    "short-window": TRIANGLE + "reboot: {window: 02:00-02:10}\n" + HEARD,
    "reboot-without-quorum": "cluster: a\nnodes: {a: {address: 192.0.2.1, disks: [/dev/sdb, /dev/sdc]}}\nreboot: {}\n"
    "mesh: {loopbacks: 10.50.1.0/24, links: 192.168.11.0/24}\n",
    "backup-without-recipient": TRIANGLE + "backup: {to: /mnt}\n" + HEARD,
    "backup-remote": TRIANGLE + f"backup: {{to: 'rclone:nas:a'}}\n{HEARD}secrets: {{age_recipients: [{AGE}]}}\n",
    "backup-destination": TRIANGLE
    + f"backup: {{to: /mnt, limit: 1Mbit}}\n{HEARD}secrets: {{age_recipients: [{AGE}]}}\n",
    "sftp-host-key": TRIANGLE
    + f"backup: {{to: 'rclone:nas:a', rclone_config: sftp.conf}}\n{HEARD}secrets: {{age_recipients: [{AGE}]}}\n",
    "timer-unheard": TRIANGLE + "reboot: {}\n",
    "page-port": TRIANGLE + "monitoring: {page: {secret: token, port: 8443}}\n",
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
    "authorization-scriptlet": TRIANGLE + "incus: {authorization: certificates, users: {ben: {}}}\n",
    "oidc-without-scriptlet": TRIANGLE
    + "incus: {authorization: certificates, oidc: {issuer: 'https://login.example.net', client: incus}}\n",
    "sample-certificate": tenant("shop: {pools: [remote]}", f"anna: {{certificate: {TOPOLOGIES / 'anna.crt'}}}"),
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
    "unsigned-ospf": WITH_LAN + "ospf: {authentication: none}\n",
    "unencrypted-ceph": WITH_LAN + "ceph: {encryption: false}\n",
    "tenant-in-mesh": WITH_LAN
    + "incus: {networks: {home: {type: lan, nic: eth0}}, projects: {shop: {pools: [remote], networks: [home]}}}\n",
    "unfiltered-name": lan_bonded("bmc: {url: 'https://bmc1.example.net', user: admin, secret: token}"),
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
    "lan-bond": lan_bonded("bond: [eth0, eth7]"),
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
    "instance-anycast": UPLINK + "incus: {instances: {a: {networks: {e: {network: overlay, anycast: [192.0.2.7]}}}}}\n",
    "backend-names": with_balancer("[tcp 80 -> web]"),
    "balancer-options": with_balancer("{ports: [tcp 80 -> 10.20.1.9], config: {healthcheck.intervall: 1}}"),
    "instance-image": with_image("debain"),
    "instance-config": TRIANGLE + "incus: {instances: {web: {cloud_init: 'packages: [nginx]'}}}\n",
    "voter-count": TRIANGLE + "voters: [node1]\n",
    "witness-only-votes": TRIANGLE.replace("disks: [/dev/sdb]", "disks: [/dev/sdb], witness: true", 1)
    + "accept: [writes-on-one-copy]\n",
    "hosts-for-instances": TRIANGLE.replace("disks: [/dev/sdb]", "disks: [/dev/sdb], instances: false"),
    "too-few-disks": TRIANGLE.replace(", disks: [/dev/sdb]", "", 2).replace("[/dev/sdb]", "[/dev/sdb, /dev/sdc]"),
    "single-copy": TRIANGLE + "ceph: {replicas: 1}\n",
    "writes-on-one-copy": TRIANGLE + "ceph: {replicas: 2}\n",
}
