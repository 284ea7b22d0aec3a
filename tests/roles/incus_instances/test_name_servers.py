"""The name servers and search domains of instances with a fixed address in the LAN."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from meshctl.errors import RefusedError
from meshctl.roles.incus_instances.definition import wanted_settings
from meshctl.roles.incus_instances.role import IncusInstancesRole
from meshctl.roles.incus_network.definitions import networks
from meshctl.topology import loads
from meshctl.topology.instances import NETWORK_CONFIG, entries
from tests.clusters import cluster_of
from tests.roles.golden import TOPOLOGIES
from tests.roles.incus_instances.instance_server import Incus, instance

FIXED = "{network: home, address: 192.168.1.60}"
WRITTEN_BY_0_4_0 = (
    '{"version": 2, "ethernets": {"eth0": {"dhcp4": false, "addresses": ["192.168.1.60/24"], '
    '"routes": [{"to": "0.0.0.0/0", "via": "192.168.1.1"}], "nameservers": {"addresses": ["192.168.1.1"]}}}}'
)


def topology(keys="", nic=FIXED, kind="lan"):
    home = f"{{type: {kind}, gateway: 192.168.1.1/24, {keys}}}"
    incus = f"incus: {{networks: {{home: {home}}}, instances: {{web: {{networks: {{eth0: {nic}}}}}}}}}"
    return loads((TOPOLOGIES / "triangle.yaml").read_text() + incus, Path("my.yaml"))


def settings(loaded):
    return wanted_settings(loaded, entries(loaded.incus.instances)[0])


def test_without_the_keys_the_configuration_stays_the_same_to_the_byte():
    """After any change, cloud-init would run again and replace the SSH host keys."""
    assert settings(topology())[NETWORK_CONFIG] == WRITTEN_BY_0_4_0


@pytest.mark.parametrize("kind", ["lan", "macvlan"])
@pytest.mark.parametrize(
    ("keys", "expected"),
    [
        ("dns: [192.168.1.53, 'fd00::53']", {"addresses": ["192.168.1.53", "fd00::53"]}),
        ("search: [home.example.net]", {"addresses": ["192.168.1.1"], "search": ["home.example.net"]}),
        ("dns: [192.168.1.60, 192.168.1.53]", {"addresses": ["192.168.1.53"]}),
        ("dns: [192.168.1.60]", {"addresses": ["192.168.1.1"]}),
    ],
    ids=["servers", "search domain", "one of the servers", "the only server"],
)
def test_cloud_init_gets_the_servers_of_the_network(kind, keys, expected):
    config = json.loads(settings(topology(keys, kind=kind))[NETWORK_CONFIG])
    assert config["ethernets"]["eth0"]["nameservers"] == expected


@pytest.mark.parametrize("kind", ["lan", "macvlan"])
def test_neither_the_network_nor_an_instance_with_dhcp_changes(kind):
    before, after = (topology(keys, "home", kind) for keys in ("", "dns: [192.168.1.53], search: [example.net]"))
    assert (settings(after), networks(after)) == (settings(before), networks(before))


async def test_a_running_instance_gets_new_servers_only_with_the_accepted_risk_and_at_its_restart():
    nic = {key.removeprefix("eth0:"): value for key, value in settings(topology()).items() if key.startswith("eth0:")}
    host, edited = Incus(instance({NETWORK_CONFIG: WRITTEN_BY_0_4_0}, {"eth0": nic})), topology("dns: [192.168.1.53]")
    with pytest.raises(RefusedError, match="repeat the first boot of web"):
        await IncusInstancesRole(edited).apply(edited.nodes[0], host, cluster_of(edited, [host]))
    edited = replace(edited, accept=("repeated-first-boot",))
    await IncusInstancesRole(edited).apply(edited.nodes[0], host, cluster_of(edited, [host], note=host.notes.append))
    assert host.ran == []
    assert host.notes[0].startswith(f"web needs a restart for {NETWORK_CONFIG}")
