"""Fake hosts for the networks in a topology."""

import json
from functools import partial

import pytest

from meshctl.roles.incus_network.role import IncusNetworkRole
from meshctl.topology import load
from tests.roles import golden
from tests.roles.incus.running_cluster import apply_role, verify_role
from tests.roles.incus_network.northbound import NORTHBOUND

NETWORKS = """
incus:
  acls:
    web: {ingress: [{action: allow, protocol: tcp, destination_port: 443}, {action: allow, source: admin}]}
    admin: {egress: [{action: drop}]}
  zones:
    example.net: {records: {www: [A 203.0.113.50]}}
  networks:
    web:
      address: 10.20.1.1/24
      acls: [web]
      zone: example.net
      peers: [db]
      forwards: {203.0.113.50: 10.20.1.10, 203.0.113.51: ["tcp 2222 -> 10.20.1.10 port 22"]}
      load_balancers: {203.0.113.52: ["tcp 80,443 -> 10.20.1.10,10.20.1.11"]}
    db: {address: 10.20.2.1/24, uplink: none}
    lan: {type: bridge, address: 10.30.0.1/24}
    dmz: {type: physical, nic: eth4, nodes: {node2: eth5}, gateway: 198.51.100.1/24}
"""


@pytest.fixture
def topology(tmp_path):
    file = tmp_path / "nets.yaml"
    file.write_text((golden.TOPOLOGIES / "triangle.yaml").read_text() + NETWORKS)
    return load(file)


def northbound(without: str = "") -> tuple[str, str]:
    """What OVN has for `overlay` (number 2), `web` (3) and `db` (4)."""
    ports, groups, chassis = NORTHBOUND.splitlines()
    one = '["incus-net{0}-lr-lrp-int","{1}"],["incus-net{0}-lr-lrp-peer-net{2}","10.0.0.1/32"],["incus-net2-lr-lrp-ext"'
    for number, address, peer in ((3, "10.20.1.1/24", 4), (4, "10.20.2.1/24", 3)):
        ports = ports.replace('["incus-net2-lr-lrp-ext"', one.format(number, address, peer))
    group = next(row for row in json.loads(groups)["data"] if row[0] == "incus-net2")
    groups = json.dumps({**json.loads(groups), "data": [group, ["incus-net3", group[1]]]})
    names = [f"incus-net3-lb-203.0.113.{one}-tcp" for one in (50, 51, 52)]
    listed = [
        json.dumps({"headings": ["name"], "data": [[name] for name in some]}) for some in (names, ["incus_acl1_net3"])
    ]
    told = f"{ports}\n{groups}\n{chassis}", "\n".join(listed)
    return told[0].replace(without, "gone") if without else told[0], told[1].replace(
        without, "gone"
    ) if without else told[1]


@pytest.fixture
def hosts(hosts):
    for host in hosts.values():
        answer(host)
    return hosts


def answer(host, without: str = "") -> None:
    routers, objects = northbound(without)
    host.on("ovn-nbctl *", routers).on("ovn-nbctl *Load_Balancer*", objects)


apply = partial(apply_role, IncusNetworkRole)
verify = partial(verify_role, IncusNetworkRole)
