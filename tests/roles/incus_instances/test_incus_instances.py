"""The instances in the topology, against a fake Incus."""

import json

import pytest
import yaml

from meshctl.agent.database import INVENTORY
from meshctl.engine.discovery import roles_of
from meshctl.engine.limits import INFRASTRUCTURE
from meshctl.engine.plan import bootstrap_plan
from meshctl.errors import HostError, RefusedError
from meshctl.operations.gates import Gates
from meshctl.operations.instance import configured_entry, delete_instance, restart_instance
from meshctl.roles.incus_instances.definition import wanted_settings
from meshctl.roles.incus_instances.differences import differences
from meshctl.roles.incus_instances.importing import importable_instances
from meshctl.roles.incus_instances.role import IncusInstancesRole
from meshctl.roles.incus_instances.status import condition
from meshctl.roles.incus_instances.survey import Survey
from meshctl.topology import load, loads
from meshctl.topology.errors import TopologyError
from tests.clusters import cluster_of
from tests.fakes.incus_daemons import IncusDaemons
from tests.roles.golden import TOPOLOGIES
from tests.roles.incus_instances.instance_server import PROFILE, Incus, instance, topology

FIRST_BOOT = ("repeated-first-boot",)
VM = "virtual-machine"


async def test_a_fixed_address_keeps_the_acls_of_the_profile():
    host = await Incus().apply("web: {image: a, networks: {eth0: {network: overlay, address: 10.158.0.9}}}")
    assert host.bodies[0]["devices"] == {"eth0": PROFILE["eth0"] | {"ipv4.address": "10.158.0.9"}}


async def test_a_failed_instance_does_not_hold_up_the_others():
    host = Incus().on("incus create -q missing *", status=1, stderr="Error: Image not found")
    with pytest.raises(HostError, match="Image not found"):
        await host.apply("c: {image: a}, b: {image: a, boot_order: 2}, a: {image: missing, boot_order: 1}")
    assert [line for line in host.ran if "start" in line] == ["incus start -q b", "incus start -q c"]


async def test_an_instance_that_attaches_the_volume_of_another_follows_it_to_its_host():
    host = Incus().on("incus query */instances/owner?*", json.dumps({"location": "node2"}))
    await host.apply(
        "reader: {image: a, devices: {srv: {type: disk, pool: remote, source: owner_data, path: /srv}}}, "
        "owner: {image: a, disks: {data: {size: 1GiB, path: /srv}}}"
    )
    created = [line.split()[4:] for line in host.ran if line.startswith("incus create")]
    assert created == [["owner", "--profile=default"], ["reader", "--profile=default", "--target=node2"]]


async def test_an_update_keeps_what_the_owner_set():
    host = Incus(instance({"limits.cpu": "1", "limits.processes": "9"}))
    (body,) = (await host.apply("web: {memory: 1GiB}", "web: {cpu: 1}")).bodies
    limits = {key: value for key, value in body["config"].items() if key.startswith("limits.")}
    assert (limits, body["description"]) == ({"limits.processes": "9", "limits.memory": "1GiB"}, "mine")


async def test_a_running_machine_is_not_touched_and_its_user_data_is_not_shown():
    host = await Incus(instance(type=VM)).apply(
        f"web: {{type: {VM}, cpu: 2, cloud_init: '#!hunter2'}}", accept=FIRST_BOOT
    )
    assert host.ran == []
    assert "restart for cloud-init.user-data (not shown), limits.cpu unset -> 2" in host.notes[0]


async def test_a_deleted_device_is_remembered_until_the_restart():
    devices = {"gpu": {"type": "gpu"}}
    (first,) = (await Incus(instance({}, devices)).apply("web: {}", "web: {devices: {gpu: {type: gpu}}}")).bodies
    assert first["devices"] == devices
    host = await Incus(instance(first["config"], devices)).apply("web: {}")
    assert (host.ran, host.notes[0].split(".")[0]) == ([], "web needs a restart for the removed device gpu")
    (second,) = (await Incus(instance(first["config"], devices, status="Stopped")).apply("web: {}")).bodies
    assert second["devices"] == {}


async def test_user_data_is_kept_if_this_machine_lacks_its_file():
    config = {"cloud-init.user-data": "#!x", "user.meshctl.keys": "cloud-init.user-data"}
    host = await Incus(instance(config, status="Stopped")).apply("web: {cloud_init_file: missing}")
    assert host.ran == ["incus start -q web"]


async def test_a_removed_entry_is_only_reported():
    host = await Incus(instance()).apply("", "web: {}, gone: {}")
    assert (host.ran, ["instance delete my.yaml web" in note for note in host.notes]) == ([], [True])


@pytest.mark.parametrize(
    ("entry", "message"),
    [
        (f"web: {{type: {VM}}}", "does not rebuild"),
        ("web: {disks: {root: 5GiB}}", "would shrink"),
        ("web: {disks: {root: {pool: local}}}", "does not move its data"),
        ("web: {disks: {data: {path: /srv}}}", "is already mine"),
        ("new: {}", "has no image"),
        ("new: {image: a, cloud_init_file: missing}", "is missing"),
        ("new: {image: a, networks: {eth0: {network: overlay, address: 10.158.0.2}}}", "web uses it"),
    ],
)
async def test_refusals_come_before_any_change(entry, message):
    devices = {"data": {"type": "disk", "pool": "remote", "source": "mine", "path": "/srv"}}
    host = Incus(instance({"volatile.eth0.last_state.ip_addresses": "10.158.0.2"}, devices))
    with pytest.raises(RefusedError, match=message):
        await host.apply(f"first: {{image: a}}, {entry}")
    assert host.ran == []


async def test_an_instance_starts_again_if_its_change_is_rejected():
    host = Incus(instance()).on("incus config edit *", status=1, stderr="Error: Unknown key")
    cluster = host.cluster("web: {config: {typo: 1}}")
    with pytest.raises(HostError, match="Unknown key"):
        await restart_instance(configured_entry(cluster.topology, "web"), cluster)
    assert host.ran[-1] == "incus start -q web"


@pytest.mark.parametrize(
    ("step", "found"),
    [
        (restart_instance, instance(ephemeral=True)),
        (delete_instance, instance({"security.protection.delete": "true"})),
        (delete_instance, instance({"user.meshctl": "true"})),
    ],
)
async def test_protected_instances_are_not_stopped(step, found):
    cluster = (host := Incus(found)).cluster("web: {}")
    with pytest.raises(HostError):
        await step(configured_entry(cluster.topology, "web"), cluster)
    assert host.ran == []


async def test_maintenance_ignores_a_stopped_instance():
    cluster = Incus(instance(status="Stopped")).cluster("web: {}")
    role = IncusInstancesRole(cluster.topology)
    assert [one.what for one in await role.verify(cluster)] == ["the instance web is stopped"]
    assert await Gates([role]).look(cluster) == []
    plan = bootstrap_plan(cluster.topology, roles_of(cluster.topology), INFRASTRUCTURE)
    assert {step.role for step in plan.order()} & {"smoke", role.name} == {"smoke"}


async def test_an_imported_entry_changes_nothing():
    config = {"limits.cpu": "0-1", "limits.memory": "50%", "user.password": "hunter2", "volatile.uuid": "1"}
    host = Incus(instance(config, PROFILE, status="Stopped", profiles=[]))
    (entry,) = map(json.dumps, (await importable_instances(host.cluster(""))).keys.values())
    assert "hunter2" not in entry
    assert (await host.apply(f"web: {entry}")).ran == []


async def test_an_import_does_not_drop_the_user_data_of_a_removed_entry():
    host = Incus(instance({"cloud-init.user-data": "#!x", "user.meshctl.keys": "cloud-init.user-data"}))
    found = await importable_instances(host.cluster(""))
    assert (found.keys, [one.what for one in found.omitted]) == ({}, ["the instance web"])


def test_the_zabbix_entry_has_its_address_and_the_template_of_the_manual():
    example = load(TOPOLOGIES / "small-pcs.yaml")
    settings = wanted_settings(example, configured_entry(example, "zabbix"))
    ethernet = json.loads(settings["cloud-init.network-config"])["ethernets"]["eth0"]
    assert ethernet["addresses"] == ["172.31.11.20/24"]
    template = yaml.safe_load(settings["cloud-init.user-data"])["write_files"][-1]["content"]
    assert template == (TOPOLOGIES.parent / "docs/how-to/zabbix/template.yaml").read_text()


async def test_a_restart_stops_nothing_if_a_copy_has_the_fixed_address():
    daemons, host = IncusDaemons(), Incus(instance(name="app"))
    nic = {"eth0": {"type": "nic", "network": "overlay", "ipv4.address": "10.20.1.201"}}
    daemons.add("app", "node1", devices=nic)
    daemons.add("app-test", "node1", running=False, devices=nic)
    host.on("*volatile.uuid*/internal/sql", daemons.internal_sql(json.dumps({"query": ";".join(INVENTORY)})))
    cluster = host.cluster("app: {}")
    with pytest.raises(RefusedError, match="app cannot start, because app-test also has its fixed address") as raised:
        await restart_instance(configured_entry(cluster.topology, "app"), cluster)
    assert (host.ran, raised.value.advice.split("`")[1]) == ([], "incus config device set app-test eth0 ipv4.address=")


@pytest.mark.parametrize("kind", ["container", VM])
def test_only_a_virtual_machine_matches_its_interface_by_mac_address(kind):
    text = (TOPOLOGIES / "small-pcs.yaml").read_text().replace("cpu: 2", f"type: {kind}")
    example = loads(text, TOPOLOGIES / "small-pcs.yaml")
    settings = wanted_settings(example, configured_entry(example, "zabbix"))
    ethernet = json.loads(settings["cloud-init.network-config"])["ethernets"][settings["eth0:name"]]
    expected = ({"macaddress": settings["eth0:hwaddr"]}, "eth0") if kind == VM else (None, None)
    assert (ethernet.get("match"), ethernet.get("set-name")) == expected


AGENT_DISK = "incus config device add web agent disk source=agent:config"


@pytest.mark.parametrize("exists", [False, True])
@pytest.mark.parametrize(
    ("required", "devices", "added"),
    [("true\n", {}, True), ("\n", {}, False), ("true\n", {"cd": {"type": "disk", "source": "agent:config"}}, False)],
)
async def test_the_agent_disk_is_added_before_the_start_if_the_image_requires_it(exists, required, devices, added):
    machine = instance({}, devices, type=VM, status="Stopped")
    host = Incus(*[machine] * exists).on("incus config get web image.requirements.cdrom_agent", required)
    await host.on("* /1.0/instances/web?project*", json.dumps(machine)).apply(f"web: {{type: {VM}, image: rocky}}")
    assert [line for line in host.ran if " create " not in line] == [*[AGENT_DISK] * added, "incus start -q web"]


def test_a_container_keeps_the_network_configuration_of_an_earlier_release():
    def example(kind):
        text = (TOPOLOGIES / "small-pcs.yaml").read_text().replace("cpu: 2", f"type: {kind}")
        return loads(text, TOPOLOGIES / "small-pcs.yaml")

    key, entry = "cloud-init.network-config", configured_entry(example("container"), "zabbix")
    earlier = wanted_settings(example(VM), configured_entry(example(VM), "zabbix"))[key]
    for stored, differs in ((earlier, False), (earlier.replace("/24", "/25"), True)):
        survey = Survey({"zabbix": instance({key: stored}, name="zabbix")}, {}, {})
        found = differences(cluster_of(example("container"), [], earlier=()), entry, survey)
        assert (key in {one.key for one in found}) == differs


async def test_a_missing_instance_is_restored_before_it_is_created_again():
    (finding,) = (await condition(Incus().cluster("db: {image: a}"))).findings
    assert finding.fix.split("`")[1] == "meshctl restore-backup my.yaml ARCHIVE --only db"
    assert finding.command == "incus info db"


async def test_the_plan_lists_the_settings_of_a_new_instance_without_its_secrets():
    nic = "networks: {eth0: {network: overlay, address: 10.158.0.9}}"
    host = await Incus().apply(f"db: {{image: a, memory: 1GiB, disks: {{root: 2GiB}}, {nic}, cloud_init: '#!hunter2'}}")
    for setting in ("limits.memory=1GiB", "root:size=2GiB", "eth0:ipv4.address=10.158.0.9", "user-data (not shown)"):
        assert setting in host.explanations[0]
    assert "hunter2" not in str(host.explanations)


@pytest.mark.parametrize(("status", "stop"), [("Running", "incus stop web && "), ("Stopped", "")])
async def test_a_renamed_entry_gets_the_commands_that_keep_its_data(status, stop):
    nic = {"eth0": {"type": "nic", "network": "overlay", "ipv4.address": "10.158.0.9"}}
    host = Incus(instance({"user.meshctl.entry": "web"}, nic, status=status)).with_volume("web_data")
    entry = "{image: a, networks: {eth0: {network: overlay, address: 10.158.0.9}}, disks: {data: {path: /srv}}}"
    with pytest.raises(RefusedError, match="www has the address of web") as raised:
        await host.apply(f"www: {entry}", f"web: {entry}")
    assert raised.value.advice.split("`")[1] == (
        f"{stop}incus storage volume rename remote web_data www_data && incus rename web www"
        " && incus config set www user.meshctl.entry=www"
    )
    assert (host.ran, host.notes) == ([], [])
    assert [one.fix for one in (await condition(host.cluster(f"www: {entry}"))).findings] == [raised.value.advice]
    await host.apply(f"www: {entry.replace('0.9', '0.8')}")
    assert "incus start -q www" in host.ran


SCHEDULED = "web: {image: a, disks: {data: {path: /srv, config: {snapshots.schedule: '@daily'}}}}"
UNSCHEDULED = "web: {image: a, disks: {data: {path: /srv}}}"


async def test_a_new_volume_gets_its_snapshot_schedule():
    assert '"snapshots.schedule": "@daily"' in (await Incus().apply(SCHEDULED)).ran[0].replace('":"', '": "')


@pytest.mark.parametrize(
    ("current", "topologies", "values"),
    [
        ("", [SCHEDULED], ["@daily"]),
        ("@daily", [SCHEDULED], []),
        ("@daily", [UNSCHEDULED, SCHEDULED], [""]),
        ("@daily", [UNSCHEDULED], []),
    ],
)
async def test_only_a_schedule_from_the_topology_is_set_or_unset(current, topologies, values):
    disk = {"data": {"type": "disk", "pool": "remote", "source": "web_data", "path": "/srv"}}
    host = await Incus(instance({}, disk)).with_volume("web_data", {"snapshots.schedule": current}).apply(*topologies)
    command = "incus storage volume set remote web_data snapshots.schedule={} --project default"
    assert host.ran == [command.format(value) for value in values]


@pytest.mark.parametrize(
    ("disk", "message"),
    [
        ("root: {config: {snapshots.expiry: 1d}}", "the instance's `config`"),
        ("root: {config: {io.cache: none}}", "the instance's `devices.root`"),
        ("data: {path: /srv, config: {size: 1GiB}}", "no option size"),
    ],
)
def test_a_misplaced_disk_option_is_refused(disk, message):
    with pytest.raises(TopologyError, match=message):
        topology(f"web: {{disks: {{{disk}}}}}")


@pytest.mark.parametrize(("address", "client"), [("10.50.1.3", "node3 (10.50.1.3)"), ("[fd00::9]", "fd00::9")])
async def test_a_failed_deletion_names_the_host_that_has_the_disk_open(address, client):
    config = {"ceph.cluster_name": "ceph", "ceph.osd.pool_name": "incus"}
    pool = {"name": "remote", "driver": "ceph", "status": "Created", "locations": [], "config": config, "used_by": []}
    host = Incus(instance()).on("incus delete *", status=1, stderr="rbd: error: image still has watchers")
    host.on("*/1.0/storage-pools?*", json.dumps([pool]))
    host.on("rbd status incus/container_web", f"Watchers:\n\twatcher={address}:0/2718 client.4151 cookie=1\n")
    cluster = host.cluster("web: {}")
    with pytest.raises(HostError) as raised:
        await delete_instance(configured_entry(cluster.topology, "web"), cluster)
    assert raised.value.message == f"web is in use: {client} has incus/container_web open"


@pytest.mark.parametrize(
    ("status", "expected"),
    [(0, ["db will be created from b"]), (127, ["web will be created from a", "db will be created from b"])],
)
async def test_only_missing_instances_are_announced(status, expected):
    host = Incus(instance())
    if status:
        host.on("* /1.0/instances?recursion*", status=status, stderr="incus: not found")
    cluster = host.cluster("web: {image: a}, db: {image: b}")
    assert await IncusInstancesRole(cluster.topology).list_creations(cluster) == [
        f"The container {one}" for one in expected
    ]
