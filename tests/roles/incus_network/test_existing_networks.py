"""What Incus has of networks becomes a file that a bootstrap has nothing to do for."""

from meshctl.roles.incus_network.existing import EXISTING
from tests.fakes import incus as incusworld
from tests.roles import golden
from tests.roles.importing import imported, omitted
from tests.roles.incus_network.declared import apply, hosts, topology, verify

__all__ = ["hosts", "topology"]
TRIANGLE = (golden.TOPOLOGIES / "triangle.yaml").read_text()


async def test_what_was_made_is_written_and_nothing_is_to_be_done(topology, hosts, incus):
    await apply(topology, hosts)
    found = await imported(EXISTING, incusworld.cluster(topology, hosts, []), TRIANGLE)
    assert (
        found.text.removeprefix(TRIANGLE)
        == """
incus:
  acls:
    admin: {egress: [{action: drop}]}
    web: {ingress: [{action: allow, destination_port: 443, protocol: tcp}, {action: allow, source: admin}]}
  zones:
    example.net: {records: {www: [A 203.0.113.50]}}
  networks:
    lan: {type: bridge, address: 10.30.0.1/24}
    dmz: {type: physical, nic: eth4, nodes: {node2: eth5}, gateway: 198.51.100.1/24}
    web:
      address: 10.20.1.1/24
      zone: example.net
      acls: [web]
      peers: [db]
      forwards: {203.0.113.50: 10.20.1.10, 203.0.113.51: [tcp 2222 -> 10.20.1.10 port 22]}
      load_balancers: {203.0.113.52: ["tcp 80,443 -> 10.20.1.10,10.20.1.11"]}
    db: {address: 10.20.2.1/24, uplink: none}
"""
    )
    assert omitted(found) == {}
    before = incusworld.changes(hosts)
    await apply(found.topology, hosts)
    assert await verify(found.topology, hosts) == []
    assert incusworld.changes(hosts) == before


async def test_made_by_hand_it_stays_as_it_is(topology, hosts, incus):
    """With settings that meshctl would choose otherwise, and with what no topology can say."""
    await apply(golden.topology("triangle"), hosts)
    config = {
        "network": "UPLINK",
        "ipv4.address": "10.40.0.1/24",
        "ipv6.address": "fd42::1/64",
        "ipv6.nat": "true",
        "bridge.mtu": "1500",
        "dns.domain": "mine.example",
        "bgp.peers.a.password": "secret",
        "volatile.network.ipv4.address": "203.0.113.100",
    }
    one = {"status": "Created", "locations": ["node1"], "managed": True, "used_by": [], "description": "mine"}
    incus.networks["mine"] = {"name": "mine", "type": "ovn", "config": config, **one}
    incus.networks["lan"] = {"name": "lan", "type": "bridge", "config": {}, **one, "description": ""}
    incus.of_members["lan", "node1"] = {"bridge.external_interfaces": "eth5,eth6"}
    incus.networks["fast"] = {"name": "fast", "type": "sriov", "config": {}, **one}
    forward = {"listen_address": "203.0.113.50", "config": {}, "description": ""}
    port = {"protocol": "tcp", "listen_port": "80", "target_address": "10.40.0.2", "target_port": "80"}
    backend = {"name": "www", "target_address": "10.40.0.2", "target_port": ""}
    balanced = {"protocol": "tcp", "listen_port": "80", "target_backend": ["www"]}
    incus.declared["/1.0/networks/mine/forwards"] = {
        "1": {**forward, "ports": [port]},
        "2": {**forward, "listen_address": "203.0.113.150", "config": {"target_address": "10.40.0.3"}, "ports": []},
    }
    incus.declared["/1.0/networks/mine/load-balancers"] = {
        "1": {**forward, "listen_address": "203.0.113.51", "backends": [backend], "ports": [balanced]}
    }
    incus.declared["/1.0/networks/overlay/forwards"] = {"1": {**forward, "ports": []}}
    incus.networks["overlay"]["config"]["dns.search"] = "example.net"
    found = await imported(EXISTING, incusworld.cluster(topology, hosts, []), TRIANGLE)
    added = found.text.removeprefix(TRIANGLE)
    assert (
        added
        == """
incus:
  networks:
    mine:
      address: 10.40.0.1/24
      address6: fd42::1/64
      config: {bridge.mtu: 1500, dns.domain: mine.example, ipv4.nat: false}
      forwards: {203.0.113.50: [tcp 80 -> 10.40.0.2 port 80]}
      load_balancers: {203.0.113.51: [tcp 80 -> 10.40.0.2]}
"""
    )
    no_key = "the topology has no key for it"
    assert omitted(found) == {
        "incus.networks.lan": "a network interface like enp1s0 (15 characters at most) expected; found 'eth5,eth6'",
        "the network fast": "the topology does not support networks of type sriov",
        "the description of the network mine": no_key,
        "bgp.peers.a.password of the network mine": (
            "it may contain a secret, which must not be written to the topology file"
        ),
        "the forward 203.0.113.50 of the network overlay": no_key,
        "dns.search of the network overlay": (
            "the topology does not configure this setting, and bootstrap leaves it unchanged"
        ),
        "incus.networks.mine.forwards.203.0.113.150": (
            "203.0.113.150 is in uplink.range 203.0.113.100-203.0.113.199, which OVN's routers use"
        ),
    }
    assert await apply(found.topology, hosts) == []
