"""The configuration that `access --s3` prints works over TLS, by a shared name on every host and by an address."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from meshctl.lab.names import lab_namespace
from tests.lab.conftest import ROOT, TRIANGLE, running_lab
from tests.unit.cli.schemas import check

pytestmark = [pytest.mark.lab, pytest.mark.long]

TEXT = (ROOT / TRIANGLE).read_text() + "ceph: {gateway: {users: [backup]NAMES}}\naccept: []\n"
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
def lab(tmp_path_factory):
    topology = tmp_path_factory.mktemp("s3") / "my.yaml"
    topology.write_text(TEXT.replace("NAMES", ""))
    for lab in running_lab(f"s3{os.getpid()}", topology=str(topology)):
        assert lab.bootstrap()["ok"]
        yield lab


def stores(lab, name, address):
    told = check(lab.ok("-o", "json", "access", lab.topology, "--s3", "backup"), "meshctl/access-s3/1")
    assert told["endpoint"] == f"https://{name}:7480"
    ca = Path(lab.topology).with_name("ca.pem")
    ca.write_text(told["ca"])
    client = [sys.executable, "-c", CLIENT, name, address, str(ca), told["access_key"], told["secret_key"]]
    argv = ["ip", "netns", "exec", lab_namespace(lab.name), *client]
    return subprocess.run(argv, stdout=subprocess.PIPE, text=True, timeout=120, check=True).stdout == "200 200 b'x'\n"


def test_the_management_address_is_in_the_certificate(lab):
    assert stores(lab, "172.31.0.11", "172.31.0.11")
    assert lab.call("access", lab.topology, "--s3", "nobody").returncode == 1


def test_a_name_that_is_added_later_works_on_every_host(lab):
    Path(lab.topology).write_text(TEXT.replace("NAMES", ", names: [s3.example.net]"))
    refused = lab.call("bootstrap", lab.topology, "--yes")
    assert (refused.returncode, "`new-https-ca`" in refused.stdout + refused.stderr) == (6, True)
    Path(lab.topology).write_text(Path(lab.topology).read_text().replace("accept: []", "accept: [new-https-ca]"))
    assert lab.bootstrap()["ok"]
    assert all(stores(lab, "s3.example.net", f"172.31.0.1{number}") for number in (1, 2, 3))
    assert lab.bootstrap()["changed"] == 0
