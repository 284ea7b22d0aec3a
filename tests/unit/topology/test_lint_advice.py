"""Whoever does what a lint rule says gets a file without errors and warnings."""

import json
from dataclasses import dataclass

import pytest

from meshctl.topology.lint import RULES
from tests.unit.topology.certificates import PEM
from tests.unit.topology.lint_cases import AGE, CASES, HEARD, TRIANGLE, filtered, findings, lan_bonded, router_pair

END = ""
"""The key of an edit that appends its text to the file."""


@dataclass(frozen=True)
class Fix:
    """One way to follow a rule's message."""

    rule: str
    advice: str
    """The words of the message that the edits follow. If it gives no advice, they name the fault."""
    edits: dict[str, str]
    case: str = ""
    """The topology, if it is not the rule's usual case."""
    remains: str = ""
    """A warning about a risk that the advised design has."""


def with_network(network: str, instance: str = "{}") -> str:
    return f"{TRIANGLE}incus: {{networks: {{home: {{{network}}}}}, instances: {{web: {instance}}}}}\n"


FIXED = "{networks: {eth0: {network: home, address: 192.168.1.60}}}"
OWN_NETWORK_CONFIG = with_network(
    "type: lan, gateway: 192.168.1.1/24", FIXED.replace("{", "{config: {cloud-init.network-config: x}, ", 1)
)
SECOND_PROVIDER = "      provider2: {address: 203.0.113.3, asn: 64602}\n"
THIRD_DISK = {"0.12}": "0.12, disks: [/dev/sdb]}", "0.11}": "0.11, disks: [/dev/sdb]}"}
ONE_DISK = TRIANGLE.replace(", disks: [/dev/sdb]", "", 2)
VM_ROUTES = {END: "ospf: {redistribute: [10.50.1.8/29]}\n"}
NVME = "'/dev/disk/by-path/pci-0000:03:00.0-nvme-1'"
BOND0 = "management_nic: bond0, bond: "

FIXES = [
    Fix("accepted-risk", "did you mean 'no-backup'?", {"no-backups": "no-backup"}),
    Fix("acl-egress", "delete its destination", {", destination: 0.0.0.0/0": ""}),
    Fix(
        "acl-egress",
        "use a copy of web",
        {"acls: {web:": "acls: {lan: {egress: [{action: allow}]}, web:", "home, acls: [web]": "home, acls: [lan]"},
        filtered("egress: [{action: allow}]").replace("networks: {home:", "networks: {own: {acls: [web]}, home:"),
    ),
    Fix("acl-names", "no ACL wbe; known: web", {"wbe": "10.20.1.9"}),
    Fix("acl-on-bridge", "write addresses or prefixes", {"@external": "192.0.2.0/24,fd00::1,192.0.2.5-192.0.2.9"}),
    Fix("acl-on-bridge", "write `action: allow`", {"-stateless": ""}, filtered("egress: [{action: allow-stateless}]")),
    Fix(
        "acl-dhcp",
        "write `networks: {eth0: {network: home, acls: [web]}}`",
        {"devices: {eth0: {type: nic, ": "networks: {eth0: {", "security.acls: web": "acls: [web]"},
    ),
    Fix(
        "acl-names",
        "no ACL wbe; known: web",
        {"wbe": "web"},
        f"{TRIANGLE}incus: {{acls: {{web: {{}}}}, profiles: {{p: {{devices: {{e: {{security.acls: wbe}}}}}}}}}}\n",
    ),
    Fix(
        "acl-option",
        "filters nothing in the LAN; delete it",
        {", config: {security.acls: web}": ""},
        filtered("", "type: lan, config: {security.acls: web}"),
    ),
    Fix("acl-source", "set `incus_series: 7.0`", {END: "incus_series: 7.0\n"}),
    Fix("acl-source", 'write `source: "10.20.1.0/24"`', {"@internal": "10.20.1.0/24"}),
    Fix(
        "acl-source",
        "write the fixed addresses",
        {"source: web": "source: 10.20.1.9"},
        filtered("ingress: [{action: allow, source: web}]", "type: ovn"),
    ),
    Fix("instance-acls", "no ACL wbe; known: web", {"wbe": "web"}),
    Fix("instance-acls", "give home the type lan", {"macvlan": "lan"}, filtered("", "type: macvlan")),
    Fix(
        "instance-acls",
        "only instances of the project default",
        {", acls: [web]": ""},
        filtered("").replace("instances: {a:", "projects: {p: {pools: [remote], networks: [home]}}, instances: {p/a:"),
    ),
    Fix(
        "network-keys",
        "set `acls` on the instances'",
        {"lan, acls: [web]": "lan"},
        filtered("", "type: lan, acls: [web]"),
    ),
    Fix("affinity-twice", "either the disk or its device class", {", primary_affinity: 0.5": ""}),
    Fix("age-recipient", "not a valid age recipient", {f"age1{'q' * 58}": AGE}),
    Fix("announced-prefixes", "overlaps mesh.loopbacks", {"10.50.9.0/25": "198.51.100.0/24"}),
    Fix("authorization-scriptlet", "delete `authorization: certificates`", {"authorization: certificates, ": ""}),
    Fix("oidc-without-scriptlet", "delete `authorization: certificates`", {"authorization: certificates, ": ""}),
    Fix("sample-certificate", "or delete the entry", {"  certificates:": "  # certificates:"}),
    Fix("backup-destination", "write `to: restic:/mnt`", {"to: /mnt": "to: restic:/mnt"}),
    Fix("backup-remote", "add `rclone_config: rclone.conf`", {"{to:": "{rclone_config: rclone.conf, to:"}),
    Fix("backup-without-recipient", "add the public key", {END: f"secrets: {{age_recipients: [{AGE}]}}\n"}),
    Fix("bfd-missing", "without BFD", {"profile: none": "profile: fast"}),
    Fix("bfd-too-nervous", "after 60 ms", {", interval: 20": ""}),
    Fix("bond-differs", "defined differently", {"eth4 <-> eth2": "eth2 <-> eth2"}),
    Fix("bond-min-links", "only 2 member links", {"min_links: 3": "min_links: 2"}),
    Fix("bond-mode-direct", "use 802.3ad", {"balance-alb": "802.3ad"}),
    Fix("bond-name", "such as bond0", {"node1:lo": "node1:bond0"}),
    Fix("bond-of-one", "only one member link", {"[eth1 <-> eth2]": "[eth1 <-> eth2, eth7 <-> eth7]"}),
    Fix("bond-through-switch", "needs an LACP group", {"{strands": "{mode: active-backup, strands"}),
    Fix("bridge-name", "choose a different name", {"bridge: eth0": "bridge: lan"}),
    Fix("cable-prefix", "the same prefix", {"11.2/24": "11.2/30"}),
    Fix("ceph-source", "use another name", {"a.example:81": "ceph.example:81", "/etc/passwd": "ceph.asc"}),
    Fix("certificate-file", "no certificate in eve.crt", {"eve.crt": "present.crt"}),
    Fix("certificate-projects", "no project shap", {"[shap]": "[shop]"}),
    Fix("certificate-valid", "only the certificate", {"'-----BEGIN PRIVATE KEY-----'": json.dumps(PEM)}),
    Fix("class-without-disks", "`device_class: nvme`", {"[/dev/sdb]": "[{path: /dev/sdb, device_class: nvme}]"}),
    Fix("copies-without-place", "has only 3", {"replicas: 4": "replicas: 3"}),
    Fix("database-twice", "used by another OSD", {"/dev/sdd, db: /dev/sdc1": "/dev/sdd, db: /dev/sdc2"}),
    Fix("default-network", "delete this key", {"b: {default: true}": "b: {}"}),
    Fix(
        "default-network",
        "write `type: lan`",
        {"physical": "lan"},
        with_network("type: physical, nic: eth7, default: true"),
    ),
    Fix("disconnected", "`segment: {nic: eth0}`", {END: "segment: {nic: eth0}\n"}, remains="one-switch"),
    Fix("disk-twice", "listed 2 times", {"/dev/sdb, /dev/sdb": "/dev/sdb"}),
    Fix("disk-without-lvm", "can't use `mode: raw`", {"mode: raw, ": ""}),
    Fix("duplicate-address", "already used by node1", {"node2: {address: 172.31.0.11": "node2: {address: 172.31.0.12"}),
    Fix("duplicate-mac", "already the address", {":01'}": ":02'}"}),
    Fix("even-voters", "`voters: [node1, node2, node3]`", {END: "voters: [node1, node2, node3]\n"}),
    Fix("filesystem-servers", "has only 3", {", c: {}, d: {}": ""}),
    Fix("floating-address", "a free address in the management network", {"10.50.1.200": "172.31.0.10"}),
    Fix("floating-api", "delete either `floating`", {"floating: 172.31.0.10": ""}),
    Fix("floating-api", "or `incus.api`", {"incus: {api: mesh}": ""}),
    Fix("gateway-names", "is reserved", {"[meshctl]": "[backup]"}),
    Fix("gateway-port", "is used by", {"3300": "7480"}),
    Fix("gateway6-scope", "the network's own prefix", {"fe80::1/64": "2001:db8:7::1/64"}),
    Fix("group-hosts", "known: node1, node2", {"node9": "node2"}),
    Fix("healing-impossible", "two replicas", {"replicas: 1": "replicas: 3"}),
    Fix("hosts-for-instances", "`instances: false` from at least one host", {", instances: false": ""}),
    Fix("image-projects", "no project shop", {"{images": "{projects: {shop: {pools: [remote]}}, images"}),
    Fix(
        "image-source", "one of the keys 'image' and 'file'", {"{rootfs": "{file: token, rootfs", "disk.qcow2": "token"}
    ),
    Fix("image-unencrypted", "not encrypted", {"http:": "https:"}),
    Fix("incus-config", "`incus.api`", {"config: {core.https_address: ':8443'}": "api: mesh"}),
    Fix("incus-moves-instances", "use incus.healing", {"config: {cluster.healing_threshold: 30}": "healing: on"}),
    Fix("incus-option-names", "did you mean limits.cpu?", {"limit.cpu": "limits.cpu"}),
    Fix("instance-address-in-range", "change one of the two", {"address: 172.31.11.239": "address: 172.31.11.240"}),
    Fix("instance-address-taken", "outside the range", {"address: 172.31.11.200": "address: 172.31.11.199"}),
    Fix("instance-addresses", "outside 10.158.0.0/24", {"1.0.0.1": "10.158.0.200"}),
    Fix("instance-config", "`#cloud-config`", {"'packages: [nginx]'": '"#cloud-config\\npackages: [nginx]"'}),
    Fix(
        "instance-config",
        "delete it and set `dns` and `search` on the network",
        {"config: {cloud-init.network-config: x}, ": "", "type: lan": "type: lan, dns: [192.168.1.53], search: [lan]"},
        OWN_NETWORK_CONFIG,
    ),
    Fix(
        "instance-config", "delete the instance's fixed addresses", {", address: 192.168.1.60": ""}, OWN_NETWORK_CONFIG
    ),
    Fix("instance-devices", "`{size: 10GiB, path: /srv}`", {"1GiB": "{size: 10GiB, path: /srv}"}),
    Fix("instance-gateway", "set incus.networks.n.gateway", {"type: lan": "type: lan, gateway: 192.0.2.1/24"}),
    Fix(
        "instance-gateway",
        "set incus.networks.home.gateway",
        {"macvlan": "macvlan, gateway: 192.168.1.1/24"},
        with_network("type: macvlan", FIXED),
    ),
    Fix(
        "instance-addresses",
        "write `router: true` in place of the address",
        {"address: 192.168.2.1}": "router: true}"},
        router_pair("address: 192.168.2.1"),
    ),
    Fix("instance-router", "set incus.networks.home.gateway", {"type: lan": "type: lan, gateway: 192.168.2.1/24"}),
    Fix("instance-router", "delete this key", {", router: true": ""}, router_pair("router: true", "type: macvlan")),
    Fix(
        "instance-router",
        "an address of its own, or none",
        {", address: 192.168.2.1}": "}"},
        router_pair("router: true, address: 192.168.2.1"),
    ),
    Fix("routers-apart", "add `[a, b]` to incus.keep_apart", {"keep_apart: []": "keep_apart: [[a, b]]"}),
    Fix("instance-image", "did you mean debian?", {"debain": "debian"}),
    Fix("instance-names", "delete one of them", {", default/web: {}": ""}),
    Fix("instance-uses", "known: overlay", {"overlya": "overlay"}),
    Fix("ipv6-only", "use ospf", {"openfabric": "ospf"}),
    Fix("kernel-name", "a name such as lan1", {"{eth1:": "{lan1:", "node2:eth1": "node2:lan1"}),
    Fix("lan-bond", "write `management_nic: bond0`", {"bond: [": "management_nic: bond0, bond: ["}),
    Fix("lan-bond", "eth7 is listed twice", {"eth7, eth7": "eth7"}, lan_bonded(f"{BOND0}[eth0, eth7, eth7]")),
    Fix("lan-bond", "list only wired NICs", {"wlan0": "eth7"}, lan_bonded(f"{BOND0}[eth0, wlan0]")),
    Fix("lan-bond", "lists only 1", {"[eth0]": "[eth0, eth7]"}, lan_bonded(f"{BOND0}{{nics: [eth0], min_links: 2}}")),
    Fix(
        "lan-bond",
        "write bond0 wherever else",
        {"uplink_nic: eth7": "uplink_nic: bond0", "nic: eth3": "nic: eth3\n  vlan: 9"},
        lan_bonded(f"uplink_nic: eth7, {BOND0}[eth0, eth7]"),
    ),
    Fix("lan-network", "a name like home", {"{eth0:": "{home:"}),
    Fix("local-reads", "with Debian's Ceph", {"local_reads: true": "local_reads: false"}),
    Fix("loopback-outside", "not in mesh.loopbacks", {"10.99.0.1": "10.50.1.99"}),
    Fix("loopbacks6-kind", "from fd00::/8", {"fe80:": "fd00:"}),
    Fix("management-in-mesh", "lies in mesh.loopbacks", {"10.50.1.77": "172.31.0.12"}),
    Fix("min-size-of-pool", "exceeds the pool's 2 replicas", {"replicas: 2": "replicas: 3"}),
    Fix("mixed-pools", "set ceph.pools.incus.class", {"{more": "{incus: {class: hdd}, more"}),
    Fix("page-port", "is used by another service", {"port: 8443": "port: 443"}),
    Fix("monitoring-open", "with `firewall.enabled: false`", {"enabled: false": "enabled: true"}),
    Fix("mtu-too-small", "at least 1338", {"1300": "1338"}),
    Fix("named-file", "No such file", {"missing": "token"}),
    Fix("network-addresses", "overlaps the uplink's network", {"203.0.113.1/25": "10.20.0.1/24"}),
    Fix("network-keys", "delete the key", {", gateway: 10.1.1.1/24": ""}),
    Fix("network-keys", "use the type lan or macvlan", {"bridge": "lan"}),
    Fix("network-keys", "use the type lan or macvlan", {"bridge": "macvlan"}),
    Fix(
        "network-keys",
        "or physical",
        {"bridge": "physical"},
        with_network("type: bridge, nic: eth7, dns: [192.0.2.53]"),
    ),
    Fix("network-listen", "is in uplink.range", {"203.0.113.150": "203.0.113.50"}),
    Fix("network-mtu", "Remove this key", {"bridge.mtu: 1500": ""}),
    Fix(
        "network-names",
        "delete that key, and set `default: true`",
        {"network: own, ": "", "{address: 10.20": "{default: true, address: 10.20"},
    ),
    Fix("network-nic", "use another NIC", {"nic: eth1": "nic: eth7"}),
    Fix("network-nic", "or `vlan`", {"nic: eth1": "nic: eth1, vlan: 7"}),
    Fix(
        "network-nic",
        "write `type: lan`",
        {"physical": "lan"},
        with_network("type: physical, nic: eth0, gateway: 172.31.0.1/24, dns: [172.31.0.53]"),
    ),
    Fix("network-secrets", "set it in Incus", {"peers.ns1.key: x": ""}),
    Fix("network-without-nat", "`uplink.routes`", {"  nic: eth3": "  nic: eth3\n  routes: [198.51.100.0/24]"}),
    Fix("nic-paths", "its own path", {"tb2: pci-1": "tb2: pci-2"}),
    Fix("ntp-server", "name an external server", {"[node1]": "[ntp.example.net]"}),
    Fix("ntp-server", "delete the entry", {"[node1]": "[]"}),
    Fix(
        "one-switch",
        "if the switch fails",
        {
            "segment:": "cables: [node1:a <-> node2:b, node2:a <-> node3:b, node3:a <-> node1:b]\nsegment:",
            "nic: eth1": "nic: eth1\n  prefix: 192.168.18.0/24",
        },
    ),
    Fix("ospf-timers", "must be longer", {"dead: 4": "dead: 16"}),
    Fix("pool-names", "already used", {"{ceph: incus}}}": "{ceph: ssd}}}\nceph: {pools: {ssd: {}}}"}),
    Fix("pool-on-ceph", "ceph.pools has no entry 'ssd'", {END: "ceph: {pools: {ssd: {}}}\n"}),
    Fix("pool-place", "use btrfs", {"driver: dir": "driver: btrfs"}),
    Fix("pool-twice", "already used", {"pool: incus": "pool: files"}),
    Fix("port-twice", "only one cable", {"node3:eth1 <-> node1:eth1": "node3:eth1 <-> node1:eth2"}),
    Fix("prefix-overlap", "overlaps the uplink's network", {"links: 203.0.113.0/24": "links: 192.168.11.0/24"}),
    Fix(
        "profile-host-nic",
        "add `home: {type: lan, nic: b}` to incus.networks, and use `network: home`",
        {
            "{profiles": "{networks: {home: {type: lan, nic: b}}, profiles",
            "nictype: bridged, parent: b": "network: home",
        },
    ),
    Fix("profile-nictype", "known: bridged", {"brdged": "bridged"}),
    Fix("project-default", "in incus.profiles", {"projects: {default: {pools: [remote]}}": "profiles: {default: {}}"}),
    Fix("project-groups", "fewer than two hosts", {"[node1]": "[node1, node2]"}),
    Fix("project-instance", "see `instance`", {"limits:": "instance: {memory: 256MiB}, limits:"}),
    Fix("project-on-host", "with devices.unix-block", {", devices.unix-block": ""}),
    Fix("project-own-networks", "has no `uplinks`", {"own_networks": "uplinks: [UPLINK], own_networks"}),
    Fix("project-pools", "add a pool to `pools`", {"shop: {}": "shop: {pools: [remote]}"}),
    Fix("project-shares-network", "is shared with default", {"[overlay]": "[own]", END: "  networks: {own: {}}\n"}),
    Fix("project-uses", "known: overlay", {"[lan]": "[overlay]"}, remains="project-shares-network"),
    Fix("provider-names", "own AS number", {"0.113.3, asn: 64512": "0.113.3, asn: 64602"}),
    Fix("reboot-without-quorum", "at least three hosts", {"reboot: {}": ""}, remains="too-few-disks"),
    Fix("redistributed-loopback", "the prefixes of virtual machines", {"10.50.1.2/32": "10.50.1.8/29"}),
    Fix("reserved-nic", "a cable can't use it", {"node1:eth3": "node1:eth2"}),
    Fix("routers-protocol", "use ospf", {"protocol: static": "protocol: ospf"}),
    Fix("routers-protocol", "or openfabric", {"protocol: static": "protocol: openfabric"}),
    Fix("routing-options", "use `routing: {protocol: ospf}`", {"openfabric": "ospf"}),
    Fix("secret-in-clear", "without TLS", {"http:": "https:"}),
    Fix("segment-protocol", "requires ospf", {"openfabric": "ospf"}),
    Fix("share-exists", "`shares` has no entry a", {END: "shares: {a: 'nas:/a'}\n"}),
    Fix(
        "share-exists",
        "`shares` has no entry flims; known: films",
        {"[flims]": "[films]"},
        f"{TRIANGLE}shares: {{films: 'nas:/a'}}\nincus: {{projects: {{shop: {{pools: [remote], shares: [flims]}}}}}}\n",
    ),
    Fix("share-holds-backups", "give the project a separate share", {"shares: [nas]": "shares: [films]"}),
    Fix("share-login", "set both `user` and `secret`", {"user: me": "user: me, secret: token"}),
    Fix("share-or-all-paths", "delete one of them", {", allow: [devices.disk]": ""}),
    Fix(
        "shared-wire",
        "share one physical link",
        {"'node2:eth1 <-> node3:eth2', vlan": "'node2:eth7 <-> node3:eth7', vlan"},
    ),
    Fix("short-window", "shorter than 30 minutes", {"02:10": "02:30"}),
    Fix("single-point", "the mesh is split", {"cables:\n": "cables:\n- node1:p3 <-> node3:p1\n"}),
    Fix("single-provider", "only one provider", {"    announce": f"{SECOND_PROVIDER}    announce"}),
    Fix("static-full-mesh", "use `protocol: ospf`", {"static": "ospf"}, remains="even-voters"),
    Fix("static-is-blind", "with static routes", {"protocol: static": "protocol: ospf"}),
    Fix("static-renderer", "use networkd", {"ifupdown": "networkd"}, remains="static-is-blind"),
    Fix("static-renderer", "or netplan", {"ifupdown": "netplan"}, remains="static-is-blind"),
    Fix("static-renderer", "switch to ospf", {"protocol: static": "protocol: ospf"}),
    Fix(
        "timer-unheard",
        "without a receiver in `monitoring`",
        {END: HEARD},
    ),
    Fix("tenant-in-mesh", "give shop an OVN network", {"type: lan, nic: eth0": "address: 10.20.1.1/24"}),
    Fix("tenant-in-mesh", "in another VLAN", {"type: lan": "type: lan, vlan: 20, gateway: 192.168.20.1/24"}),
    Fix("too-few-disks", "give three hosts disks", THIRD_DISK),
    Fix("sftp-host-key", "add `known_hosts: known_hosts`", {"{to:": "{known_hosts: known_hosts, to:"}),
    Fix("single-copy", "set `replicas` to 2 or more", {"replicas: 1": "replicas: 3"}),
    Fix("single-copy", "add a second disk", {"[/dev/sdb]": "[/dev/sdb, /dev/sdc]"}, ONE_DISK, "too-few-disks"),
    Fix("writes-on-one-copy", "set `replicas` to 3", {"replicas: 2": "replicas: 3"}),
    Fix(
        "writes-on-one-copy",
        "delete `min_size`",
        {"min_size: 1": ""},
        TRIANGLE + "ceph: {pools: {incus: {min_size: 1}}}\n",
    ),
    Fix(
        "unequal-lan-ports",
        "delete `nic` to use each host's management NIC",
        {"  nic: eth3\n": ""},
    ),
    Fix("unencrypted-ceph", "delete this key", {"encryption: false": ""}),
    Fix("unfiltered-name", "write its address", {"bmc1.example.net": "172.31.0.51"}),
    Fix(
        "unfiltered-name",
        "instances behind nat0 can reach this host",
        {"node1.example.net": "172.31.0.11"},
        TRIANGLE.replace("172.31.0.11", "node1.example.net") + "incus: {networks: {nat0: {type: bridge}}}\n",
    ),
    Fix("unsigned-ospf", "delete this key", {"authentication: none": ""}),
    Fix("uplink-addresses", "already the address of node1", {"203.0.113.9,": "203.0.113.2,"}),
    Fix("uplink-addresses6", "the network of uplink.gateway6", {"db8:9::10": "db8:7::10"}),
    Fix("uplink-reserved", "set `bridge: lan`", {"nic: eth0": "nic: eth0\n  bridge: lan"}),
    Fix("uplink-reserved", "use a second NIC", {"nic: eth0": "nic: eth3"}),
    Fix("ups-host-unknown", "the nodes are node1", {"node9": "node1"}),
    Fix("vlan-mtu", "has only 1500", {", mtu: 9000": ""}),
    Fix("vm-address", "not covered by ospf.redistribute", VM_ROUTES),
    Fix("vm-disk", "`osds` is not supported", {"path: /dev/sdb, osds: 2": f"path: {NVME}"}),
    Fix("backend-names", "there is no instance web", {"-> web": "-> 10.20.1.9"}),
    Fix("balancer-options", "use one of healthcheck, healthcheck.interval", {"intervall": "interval"}),
    Fix("bond-under-bridge", "use 802.3ad or active-backup", {"balance-alb": "active-backup"}),
    Fix("incus-acme", "delete the key", {"acme.domain: example.net": ""}),
    Fix("instance-anycast", "no prefix of `uplink.bgp.announce`", {"192.0.2.7": "198.51.100.53"}),
    Fix("zone-peer", "put the server in the LAN", {"10.9.0.53": "172.31.0.53"}),
    Fix("voter-count", "write `voters: [node1, node2, node3]`", {"[node1]": "[node1, node2, node3]"}),
    Fix("witness-only-votes", "delete `disks`", {"disks: [/dev/sdb], witness": "witness"}, remains="too-few-disks"),
    Fix("witness-only-votes", "write `instances: false`", {"witness: true": "instances: false"}),
]


def edited(text: str, edits: dict[str, str]) -> str:
    for old, new in edits.items():
        assert old in text, f"the case lacks {old!r}"
        text = text + new if old == END else text.replace(old, new)
    return text


@pytest.fixture
def directory(tmp_path):
    """A directory with the files that the corrected topologies name."""
    (tmp_path / "rclone.conf").touch(0o600)
    (tmp_path / "known_hosts").touch()
    (tmp_path / "present.crt").write_text(PEM)
    (tmp_path / "ceph.asc").write_text("-----BEGIN PGP PUBLIC KEY BLOCK-----\n")
    return tmp_path


def test_every_rule_has_a_fix():
    assert {fix.rule for fix in FIXES} == {rule.id for rule in RULES}


@pytest.mark.parametrize("fix", FIXES, ids=lambda fix: f"{fix.rule}: {fix.advice}")
def test_the_advice_leads_to_a_file_that_passes(fix, directory):
    case = fix.case or CASES[fix.rule]
    messages = [one.message for one in findings(case, directory) if one.rule == fix.rule]
    assert any(fix.advice in message for message in messages), messages
    left = findings(edited(case, fix.edits), directory)
    assert {one.rule for one in left} == ({fix.remains} if fix.remains else set()), left


@pytest.mark.parametrize("key", ["range: 172.31.0.200-172.31.0.239", "routes: [198.51.100.0/24]", "peers: []"])
def test_a_network_in_the_lan_is_not_sent_to_a_type_that_sends_it_back(key, directory):
    (finding,) = findings(with_network(f"type: lan, nic: eth0, {key}"), directory)
    assert finding.message.endswith("; delete the key")
