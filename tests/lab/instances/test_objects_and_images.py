"""Object storage, images from a server and from a file, and a tenant's own network: made from one file, and used."""

import json
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab import image_server
from tests.lab.conftest import ROOT, Lab
from tests.lab.network.outside_network import outside
from tests.lab.steps import NODES, edit, running_cluster, write_triangle
from tests.unit.cli.schemas import check

pytestmark = [pytest.mark.lab, pytest.mark.long]

STATED = """
ceph:
  gateway: {users: [backup]}
incus:
  config: {images.auto_update_interval: 24}
  images:
    tool: {file: tool.tar.gz, projects: [default, shop]}
  projects:
    shop: {pools: [local], uplinks: [UPLINK], own_networks: {lan: {address: 10.77.0.1/24}}}
"""
SERVED = """
    tool: {image: tiny/1, server: "http://10.50.1.2:8000"}
    tiny: {image: tiny, server: "http://10.50.1.2:8000", projects: [shop]}
"""

# After the gate's own client, and `keys`: access key and secret key.
STORE = """
options = {"port": 7480, "ca": "/etc/ssl/meshctl/ca.crt", "seconds": 20}
one, other = (Client(f"10.50.1.{n}", options, *keys) for n in (1, 2))
print(one.ask("PUT", "/mine")[0], one.ask("PUT", "/mine/file", b"x" * 5_000_000)[0])
print(len(other.ask("GET", "/mine/file")[1]))
print(Client("10.50.1.3", options, keys[0], "another key").ask("GET", "/mine/file")[0])
"""
CLIENT = """
import socket, sys
from meshctl.roles.ceph_gateway.probe import Client
name, address, ca, *keys = sys.argv[1:]
resolve = socket.getaddrinfo
socket.getaddrinfo = lambda _name, *rest: resolve(address, *rest)
client = Client(name, {"port": 7480, "ca": ca, "seconds": 30}, *keys)
print(client.ask("PUT", "/mine")[0], client.ask("PUT", "/mine/a", b"x")[0], client.ask("GET", "/mine/a")[1])
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    """A cluster with an image server on node2."""
    folder = tmp_path_factory.mktemp("objects")
    (folder / "tool.tar.gz").write_bytes(image_server.tarball(7))
    for lab in running_cluster("objects", topology=write_triangle(folder, STATED)):
        lab.ssh("node2", "cat >/root/images.py", given=Path(image_server.__file__).read_text())
        lab.ssh("node2", "systemd-run -q --unit=images python3 /root/images.py")
        yield lab


def changed(lab: Lab) -> set[str]:
    """The steps of a bootstrap that change something, after which nothing is to be done."""
    steps = {step["id"] for step in lab.bootstrap()["steps"] if step["changed"]}
    assert lab.bootstrap()["changed"] == 0
    return steps


def test_a_second_run_changes_nothing_and_an_import_has_nothing_to_add(lab: Lab) -> None:
    assert lab.bootstrap()["changed"] == 0
    assert lab.report("import", lab.topology)["added"] == []


def test_a_user_stores_objects_through_each_host(lab: Lab) -> None:
    user = json.loads(lab.ssh("node3", "radosgw-admin user info --uid=backup"))["keys"][0]
    client = Path(ROOT, "roles/ceph_gateway/probe.py").read_text().partition("if __name__")[0]
    keys = f"keys = {[user['access_key'], user['secret_key']]}\n"
    said = lab.ssh("node1", "python3 -", given=client + keys + STORE)
    assert said.split() == ["200", "200", "5000000", "403"]


def assert_stores(lab: Lab, name: str, address: str) -> None:
    """Use the settings that `access --s3` prints from the management network, where `name` has this address."""
    told = check(lab.ok("-o", "json", "access", lab.topology, "--s3", "backup"), "meshctl/access-s3/1")
    assert told["endpoint"] == f"https://{name}:7480"
    ca = Path(lab.topology).with_name("ca.pem")
    ca.write_text(told["ca"])
    done = outside(lab, sys.executable, "-c", CLIENT, name, address, str(ca), told["access_key"], told["secret_key"])
    assert done.stdout == "200 200 b'x'\n", done.stderr


def test_the_management_address_is_in_the_certificate(lab: Lab) -> None:
    assert_stores(lab, "172.31.0.11", "172.31.0.11")
    assert lab.call("access", lab.topology, "--s3", "nobody").returncode == 1


def test_a_name_that_is_added_later_works_on_every_host(lab: Lab) -> None:
    edit(lab, "users: [backup]", "users: [backup], names: [s3.example.net]")
    assert lab.bootstrap()["ok"]
    for number in (1, 2, 3):
        assert_stores(lab, "s3.example.net", f"172.31.0.1{number}")
    assert lab.bootstrap()["changed"] == 0


def test_a_project_has_its_network_and_the_image(lab: Lab) -> None:
    lab.ssh("node1", "incus launch tool one --project shop </dev/null")
    (one,) = json.loads(lab.ssh("node1", "incus list --project shop --format json"))
    assert one["expanded_devices"]["eth0"]["network"] == "lan"
    assert one["status"] == "Running"
    lab.ssh("node1", "incus delete one --force --project shop </dev/null")


def test_images_come_from_a_server_as_well(lab: Lab) -> None:
    edit(lab, "\n    tool: {file: tool.tar.gz, projects: [default, shop]}\n", SERVED)
    assert changed(lab) == {"incus_images@node1"}


def test_images_come_from_an_incus(lab: Lab) -> None:
    """Here from the cluster itself, whose certificate no public CA has signed."""
    listed = json.loads(lab.ssh("node1", "incus image list tool --format json"))
    public = f"""incus query -X PATCH -d '{{"public": true}}' /1.0/images/{listed[0]["fingerprint"]}"""
    lab.ssh("node1", public)
    source = {"image": "tool", "server": "https://10.50.1.1:8443", "protocol": "incus", "projects": ["shop"]}
    source["certificate"] = lab.ssh("node1", "cat /var/lib/incus/cluster.crt")
    edit(lab, "\n  images:\n", f"\n  images:\n    copied: {json.dumps(source)}\n")
    assert changed(lab) == {"incus_images@node1"}


def test_gateways_restart_for_another_port(lab: Lab) -> None:
    everywhere = {f"ceph_gateway@{node}" for node in NODES}
    edit(lab, "users: [backup]", "users: [backup, media], port: 9443")
    opened = {f"{role}@{node}" for role in ("firewall", "observer") for node in NODES} | {"smoke@node1"}
    assert changed(lab) == everywhere | opened


def test_nothing_is_left_of_them(lab: Lab) -> None:
    lab.ok("destroy", lab.topology, "--yes", "triangle")
    left = "ls -d /run/meshctl-gateway.pem /var/lib/ceph/radosgw/* /etc/systemd/system/*radosgw*; pgrep -x radosgw"
    assert {node: lab.there(node, left).stdout for node in NODES} == dict.fromkeys(NODES, "")
