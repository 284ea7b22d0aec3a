"""Pools, networks, ACLs and DNS zones are made from one file and used. `import` then writes them into a shorter file.

The tests share one cluster, and run in this order.
"""

import json
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.lab.conftest import Lab
from tests.lab.guests import wait_for
from tests.lab.load import image
from tests.lab.network.outside_network import page_from_outside
from tests.lab.steps import NODES, TRIANGLE_TEXT, running_cluster
from tests.unit.topology.certificates import certificate

pytestmark = [pytest.mark.lab, pytest.mark.long]

DISKS = "disks: [{path: /dev/sdb, device_class: ssd}, {path: /dev/sdc, device_class: hdd}]"
BEFORE = TRIANGLE_TEXT.replace("disks: [/dev/sdb]", DISKS) + "\nceph: {pool: ssd}    # fast\n"
DECLARED = """
  pools: {ssd: {class: ssd, quota: 500GiB}, hdd: {class: hdd}}
  classes: {hdd: {primary_affinity: 0.25}}
  filesystems: {shared: {metadata: {class: ssd}, data: {class: hdd}}}
  scrub: 22:00-06:00
incus:
  storage:
    fast: {driver: dir, source: /srv/fast}
    scratch: {driver: btrfs, source: /dev/sdd, nodes: {node2: /dev/sde}}
    slow: {ceph: hdd, config: {volume.size: 20GiB}}
  acls:
    web: {ingress: [{action: allow, protocol: tcp, destination_port: 80}], egress: [{action: allow}]}
  zones:
    lab.example.net: {records: {www: [A 203.0.113.50]}}
  networks:
    web:
      address: 10.20.1.1/24
      acls: [web]
      zone: lab.example.net
      peers: [db]
      forwards: {203.0.113.50: 10.20.1.10, 203.0.113.51: ["tcp 8080 -> 10.20.1.10 port 80"]}
      load_balancers: {203.0.113.52: ["tcp 80 -> 10.20.1.10"]}
    db: {address: 10.20.2.1/24, uplink: none}
    lan: {type: bridge, address: 10.30.0.1/24}
    dmz: {type: physical, nic: eth4, gateway: 198.51.100.1/24, range: 198.51.100.50-198.51.100.99}
    shop: {address: 10.20.3.1/24, uplink: dmz}
  projects:
    shop:
      pools: {local: 2GiB}
      networks: [overlay]
      limits: {instances: 3, memory: 1GiB}
      instance: {memory: 64MiB, disk: 100MiB}
      allow: [snapshots]
    bakery: {pools: [local], networks: [overlay]}
  certificates:
    alice: {certificate: alice.crt, projects: [shop]}
"""

OWN_NETWORK = "incus network create mine --type=ovn network=UPLINK ipv4.address=10.40.0.1/24 ipv4.nat=true"
LAUNCH = "incus launch -q load www -s fast -n web -d eth0,ipv4.address=10.20.1.10 --target node2 </dev/null"
# $1: a certificate.
BY_HAND = r"""
set -eu
exec </dev/null
ceph osd pool create mine 8 8 replicated
ceph osd pool application enable mine rbd
ceph osd pool set-quota mine max_bytes 1073741824
incus storage create here dir --target node1
incus storage create here dir --target node2
incus storage create here dir --target node3
incus storage create here dir --description "by hand"
incus network create auto --type=ovn network=UPLINK
incus network forward create mine 203.0.113.60 target_address=10.40.0.5
incus network forward port add mine 203.0.113.60 tcp 22 10.40.0.6
incus network load-balancer create mine 203.0.113.61
incus network load-balancer backend add mine 203.0.113.61 www 10.40.0.5
incus network load-balancer port add mine 203.0.113.61 tcp 80 www
incus network acl create mine
incus network acl rule add mine egress action=drop destination=10.0.0.0/8
incus network zone create mine.example.net dns.nameservers=ns1.example.net peers.ns2.address=203.0.113.2
incus network zone record create mine.example.net mail
incus network zone record entry add mine.example.net mail MX "10 mx.example.net."
incus profile create small
incus profile set small limits.memory=64MiB user.user-data="#cloud-config"
incus profile device add small gpu gpu
incus project create florist -c restricted=true -c limits.disk=1EiB -c restricted.networks.access=mine \
  -c limits.disk.pool.remote=0 -c limits.disk.pool.scratch=0
incus profile device add default root disk path=/ pool=here size=1GiB --project florist
incus profile device add default eth0 nic network=mine --project florist
incus project create playground
incus cluster group create fast
incus cluster group add node2 fast
ceph auth get-or-create client.nightly mon 'profile rbd' >/dev/null
printf '%s' "$1" >/tmp/bob.crt
incus config trust add-certificate /tmp/bob.crt --name bob --restricted --projects florist
"""


@pytest.fixture(scope="module")
def whole(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    """Yield the cluster with the file that has built it. Its owner has added a network by hand."""
    folder = tmp_path_factory.mktemp("import")
    (folder / "alice.crt").write_text(certificate("alice"))
    (folder / "whole.yaml").write_text(BEFORE.replace("ceph: {pool: ssd}    # fast\n", f"ceph:\n  pool: ssd{DECLARED}"))
    for lab in running_cluster("import", topology=str(folder / "whole.yaml")):
        lab.ssh("node1", f"{OWN_NETWORK} ipv6.address=none </dev/null")
        yield lab


def test_the_owners_network_leaves_nothing_to_do(whole: Lab) -> None:
    assert whole.call("plan", whole.topology).returncode == 0
    assert whole.bootstrap()["changed"] == 0


@pytest.fixture
def server(whole: Lab) -> Iterator[None]:
    whole.ssh("node1", "sh", given=image([], 1))
    whole.ssh("node1", LAUNCH)
    yield
    whole.ssh("node1", "incus delete -f www && incus image delete load")


def assert_served(lab: Lab, place: str) -> None:
    assert wait_for(place, lambda: page_from_outside(lab, place), 30) == "served\n"


@pytest.mark.usefixtures("server")
def test_forwards_and_load_balancers_work_and_only_a_changed_setting_is_repaired(whole: Lab) -> None:
    for place in ("203.0.113.50", "203.0.113.51:8080", "203.0.113.52"):
        assert_served(whole, place)
    whole.ssh("node1", "incus network set web dns.domain=own.example bridge.mtu=1300")
    whole.ssh("node1", "incus network forward delete web 203.0.113.51")
    assert whole.call("--output", "json", "plan", whole.topology).stdout.count('"step": "incus_network@node1"') == 2
    assert whole.bootstrap()["ok"]
    settings = whole.ssh("node1", "incus network get web dns.domain; incus network get web bridge.mtu")
    assert settings.split() == ["own.example", "1442"]
    assert_served(whole, "203.0.113.51:8080")
    whole.ssh("node1", "incus network unset web dns.domain")


@pytest.fixture(scope="module")
def lab(whole: Lab) -> Lab:
    """Add more by hand, and return the cluster with a file that says almost nothing of it."""
    whole.ssh("node1", "sh", "-s", "--", f"'{certificate('bob')}'", given=BY_HAND)
    before = Path(whole.topology).with_name("before.yaml")
    before.write_text(BEFORE)
    return Lab(whole.name, str(before))


@pytest.fixture(scope="module")
def imported(lab: Lab) -> dict[str, Any]:
    """What `import` says, with the new file beside the old one."""
    done = lab.report("import", lab.topology, "--out", str(Path(lab.topology).with_name("after.yaml")))
    print(done["topology"], json.dumps(done["omitted"], indent=1), json.dumps(done["changes"], indent=1))
    return done


def kept(planned: dict[str, Any]) -> int:
    """How often a plan says that the cluster keeps another file than this."""
    return sum("this topology replaces the one that" in note for note in planned["notes"])


def test_nothing_is_left_to_do(lab: Lab, imported: dict[str, Any]) -> None:
    """Only the rules for the imported tenant and forwards are new. Storing the file is no change."""
    before, _, after = imported["topology"].partition("ceph: {pool: ssd,\n")
    assert (before, after.count("    # fast\n")) == (BEFORE.partition("ceph:")[0], 1)
    assert "fast: [node2]" in imported["topology"]
    planned = json.loads(lab.call("--output", "json", "plan", imported["file"]).stdout)
    steps = [one["step"] for one in planned["changes"]]
    assert Counter(step for step in steps if step != "smoke@node1") == {
        "incus_projects@node1": 2,  # The tenant gets its own zones, and its row in the scriptlet.
        **{f"observer@{node}": 2 for node in NODES},  # Its network becomes a tenants' network.
        **{f"firewall@{node}": 3 for node in NODES},  # The packet filter admits the forwards.
    }
    assert ([one["step"] for one in imported["changes"]], kept(planned)) == (steps, 1)
    lab.ok("bootstrap", imported["file"], "--yes")
    for _ in range(2):
        assert lab.report("bootstrap", imported["file"], "--yes")["changed"] == 0
        assert lab.report("state", "show", imported["file"])["same_topology"]
    assert kept(lab.report("plan", imported["file"])) == 0
    again = lab.report("import", imported["file"])
    assert (again["added"], again["topology"]) == ([], imported["topology"])


def test_what_no_topology_can_say_is_listed(imported: dict[str, Any]) -> None:
    assert {one["what"] for one in imported["omitted"]} == {
        "Ceph's user client.nightly",
        "the description of the storage pool here",
        "the project playground",
        "user.user-data of the profile small",
    }
    assert "cloud-config" not in imported["topology"]
