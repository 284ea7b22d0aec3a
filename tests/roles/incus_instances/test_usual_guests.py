"""Guests with devices, shares, an ISO or the role of a router."""

import json
from pathlib import Path

import pytest

from meshctl.errors import RefusedError
from meshctl.host.fake import FakeHost
from meshctl.roles.incus_images.servers import require_oci
from meshctl.roles.incus_instances.definition import wanted_settings
from meshctl.roles.incus_instances.role import IncusInstancesRole
from meshctl.roles.instances import cpu_model
from meshctl.topology import load, loads
from meshctl.topology.errors import TopologyError
from meshctl.topology.instances import entries
from meshctl.topology.lans import known_neighbours, lan_attachments
from tests.clusters import cluster_of
from tests.roles.golden import TOPOLOGIES
from tests.roles.incus_instances.instance_server import Incus, instance, topology

VM = "type: virtual-machine, image: a"
FOLDER = "devices: {d: {type: disk, source: /mnt/meshctl/films/new, path: /a%s}}"
VOLUME = "devices: {d: {type: disk, pool: remote, source: both%s}}"


async def preview(text, host=None):
    cluster = (host or Incus()).cluster(text)
    return await IncusInstancesRole(cluster.topology).list_creations(cluster)


@pytest.mark.parametrize(
    ("device", "stateful"),
    [
        ("type: usb", "false"),
        ("type: gpu", "false"),
        ("type: nic, nictype: physical", "false"),
        ("type: disk, pool: remote, source: a, path: /a", "false"),
        ("type: disk, source: /dev/sdc", "false"),
        ("type: disk, pool: local, source: a", "false"),
        ("type: disk, pool: remote, source: a", None),
        ("type: disk, source: 'cloud-init:config'", None),
    ],
)
async def test_only_devices_that_incus_rejects_cost_live_migration(device, stateful):
    host = await Incus().apply(f"web: {{{VM}, devices: {{d: {{{device}}}}}}}")
    assert host.bodies[0]["config"].get("migration.stateful") == stateful


async def test_an_existing_machine_without_live_migration_needs_no_restart():
    host = Incus(instance(devices={"d": {"type": "usb"}}, type="virtual-machine"))
    await host.apply(f"web: {{{VM}, devices: {{d: {{type: usb}}}}}}")
    assert (host.ran, host.notes) == ([], [])


@pytest.mark.parametrize(
    ("settings", "ending"),
    [
        (f"{VM}, devices: {{d: {{type: usb}}}}", "because its device d belongs to this host"),
        (f"image: a, {FOLDER % ''}", "writes to the share films, and lacks cluster.evacuate=migrate"),
        (f"image: a, {FOLDER % ', readonly: true'}", "from a"),
        (f"image: a, {FOLDER % ''}, config: {{cluster.evacuate: migrate}}", "from a"),
        (f"image: a, {VOLUME % ', path: /a'}", "shares the RBD volume both with another instance"),
        (f"{VM}, {VOLUME % ''}", "from a"),
    ],
)
async def test_the_preview_says_what_maintenance_and_a_lost_host_mean(settings, ending):
    first, _ = await preview(f"a: {{{settings}}}, b: {{{settings}}}")
    assert first.endswith(ending)


@pytest.mark.parametrize("lacks_certificates", [True, False])
async def test_windows_gets_its_hardware_and_a_word_about_old_firmware(lacks_certificates):
    host, entry = Incus().on("grep *2023*", status=int(lacks_certificates)), f"w: {{{VM}, windows: true, cpu: 4}}"
    assert ("security.secureboot=false" in (await preview(entry, host))[0]) == lacks_certificates
    body = (await host.apply(entry)).bodies[0]
    assert [body["config"][key] for key in ("image.os", "limits.cpu", "limits.memory")] == ["Windows", "4", "4GiB"]
    assert (body["devices"]["tpm"], body["devices"]["root"]["size"]) == ({"type": "tpm"}, "64GiB")


async def test_the_iso_file_is_needed_only_until_it_is_copied():
    entry = "w: {type: virtual-machine, iso: missing.iso}"
    with pytest.raises(RefusedError, match=r"missing\.iso cannot be read"):
        await Incus().apply(entry)
    devices = (await Incus().with_volume("w_iso").apply(entry)).bodies[0]["devices"]
    assert devices["root"]["boot.priority"] > devices["iso"]["boot.priority"] > "0"


def test_a_router_has_no_route_through_itself():
    home = load(TOPOLOGIES / "home.yaml")
    config = json.loads(wanted_settings(home, entries(home.incus.instances)[0])["cloud-init.network-config"])
    assert [route["via"] for nic in config["ethernets"].values() for route in nic["routes"]] == ["172.31.0.1"]


def test_600_instances_pass_and_too_many_get_a_clear_refusal():
    assert len(topology(",".join(f"i{n}: {{}}" for n in range(600))).incus.instances) == 600
    with pytest.raises(TopologyError, match="at most 2000 entries are supported here; found 2001"):
        topology(",".join(f"i{n}: {{}}" for n in range(2001)))


def test_names_may_begin_with_a_number_but_mistyped_addresses_are_refused():
    text = (TOPOLOGIES / "triangle.yaml").read_text() + "ntp: [%s]"
    assert loads(text % "0.debian.pool.ntp.org, 1-a.example.net", Path("t")).ntp[0] == "0.debian.pool.ntp.org"
    for wrong in ("192.0.2.300", "192.0.2.l1"):
        with pytest.raises(TopologyError):
            loads(text % wrong, Path("t"))


def hosts_with_incus(mesh, installed, debian=13):
    hosts = [FakeHost(node.name).on("apt-cache policy incus", f"  Installed: {installed}\n") for node in mesh.nodes]
    hosts[0].on("cat /etc/os-release", f"ID=debian\nVERSION_ID={debian}\n").on("dpkg-query *").on("test -e *")
    return hosts


async def test_an_oci_image_needs_an_installed_incus_7():
    mesh = load(TOPOLOGIES / "triangle.yaml")

    def cluster(installed):
        return cluster_of(mesh, hosts_with_incus(mesh, installed))

    await require_oci(cluster("(none)"), "web")
    await require_oci(cluster("1:7.0.1-2"), "web")
    with pytest.raises(RefusedError, match=r"web needs Incus 7, and the hosts have 6\.0\.4"):
        await require_oci(cluster("6.0.4-2"), "web")


async def test_an_oci_image_is_accepted_before_the_first_bootstrap_if_that_installs_incus_7():
    mesh = load(TOPOLOGIES / "triangle.yaml")
    hosts = hosts_with_incus(mesh, "(none)", debian=12)
    await require_oci(cluster_of(load(TOPOLOGIES / "three-pcs.yaml"), hosts), "web")
    with pytest.raises(RefusedError) as refusal:
        await require_oci(cluster_of(mesh, hosts), "web")
    assert refusal.value.advice.startswith("Set `incus_series`")


def test_the_cpu_baseline_follows_the_hosts_unless_the_owner_has_chosen():
    ours = cpu_model.changes({}, identical=True)
    assert ours[cpu_model.BASELINE] == "host"
    assert cpu_model.changes(ours, identical=True) == {}
    assert cpu_model.changes(ours, identical=False) == dict.fromkeys(ours, "")
    assert cpu_model.changes({cpu_model.BASELINE: "kvm64"}, identical=True) == {}
    assert cpu_model.changes({cpu_model.BASELINE: "host"}, identical=False) == {}


PAIR = """
incus:
  networks:
    home: {type: lan, gateway: 172.31.0.1/24}
    inside: {type: lan, vlan: 2, gateway: 192.168.2.1/24, dns: [192.168.2.53]}
  instances:
    fw1:
      networks:
        eth0: {network: home, address: 172.31.0.50}
        eth1: {network: inside, address: 192.168.2.2, router: true}
"""


def test_a_router_of_a_pair_gets_only_its_own_address_and_no_route_through_the_shared_one():
    pair = loads((TOPOLOGIES / "triangle.yaml").read_text() + PAIR, Path("t"))
    config = json.loads(wanted_settings(pair, entries(pair.incus.instances)[0])["cloud-init.network-config"])
    outside, inside = config["ethernets"].values()
    assert (inside["addresses"], inside["routes"]) == (["192.168.2.2/24"], [])
    assert [route["via"] for route in outside["routes"]] == ["172.31.0.1"]


def test_the_hosts_probe_each_other_instead_of_a_shared_gateway():
    pair = loads((TOPOLOGIES / "triangle.yaml").read_text() + PAIR, Path("t"))
    node, *others = pair.nodes
    probed = {one.network: known_neighbours(pair, node, one) for one in lan_attachments(pair, node)}
    assert probed == {"home": ["172.31.0.1"], "inside": [str(other.loopback) for other in others]}
