"""The ceph_osd role against fake hosts with fake disks."""

import hashlib
from dataclasses import replace

import pytest

from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandError, HostError, RefusedError
from meshctl.host.base import text
from meshctl.host.fake import FakeHost
from meshctl.roles.ceph_osd.purge import ENV_DIRECTORY
from meshctl.roles.ceph_osd.role import UNIT, VOLUME, CephOsdRole
from meshctl.roles.ceph_osd.starting import converge, resume
from meshctl.services.disks import Label, uuid_mark
from meshctl.topology import Disk, Topology
from tests.clusters import cluster_of
from tests.fakes.ceph import FSID, UUID, World, changes
from tests.fakes.disk_host import READY, DiskHost
from tests.roles import golden
from tests.roles.applying import changes_of_next_run
from tests.roles.ceph_osd.osd_hosts import bootstrap, with_disks

EMPTY_TABLE = (bytes(510) + b"\x55\xaa").ljust(4096, b"\0")
TABLE_WITH_PARTITION = (bytes(450) + b"\x83" + bytes(59) + b"\x55\xaa").ljust(4096, b"\0")


@pytest.fixture
def hosts(mesh: Topology) -> list[DiskHost]:
    world = World()
    return [DiskHost(name=node.name, world=world) for node in mesh.nodes]


def disk_commands(host: DiskHost) -> list[str]:
    return [line for line in host.ran if "/dev/sd" in line]


def test_files_are_as_reviewed() -> None:
    golden.check(__file__, CephOsdRole, ["triangle", "five"])


async def test_every_disk_becomes_an_osd_once_and_starts_at_boot(cluster: Cluster, hosts: list[DiskHost]) -> None:
    role = await bootstrap(hosts)
    world = hosts[0].world
    assert [osd["up"] for osd in world.osds.values()] == [1, 1, 1]
    assert hosts[1].files[f"{ENV_DIRECTORY}/1.env"].content == f"OSD_UUID={UUID.format(1)}\n".encode()
    assert UNIT in hosts[1].files
    mark = uuid_mark(FSID, "node2", "/dev/sdb")
    assert (
        hosts[1]
        .ran[0]
        .endswith(f"sh /dev/sdb env MESHCTL_UUID_MARK={mark} {VOLUME} raw prepare --bluestore --data /dev/sdb")
    )
    assert hosts[1].ran[1:] == [
        "systemctl enable -- ceph-osd@1.service meshctl-osd@1.service",
        "systemctl start ceph-osd@1.service",
    ]
    assert world.config == {(f"osd/host:node{n}", "osd_memory_target"): "4966055936" for n in (1, 2, 3)}
    assert await role.verify(cluster) == []
    assert await CephOsdRole(cluster.topology).verify(cluster) == []
    assert await changes_of_next_run(CephOsdRole, cluster) == []


async def test_killed_between_making_and_starting(cluster: Cluster, hosts: list[DiskHost]) -> None:
    hosts[1].put_osd("/dev/sdb", 5)
    role = await bootstrap(hosts)
    assert not [line for line in hosts[1].ran if "ceph-volume" in line]
    assert await role.verify(cluster) == []


async def test_killed_while_making(cluster: Cluster, hosts: list[DiskHost]) -> None:
    uuid = hosts[1].world.add_osd(5, up=False, new=True)
    hosts[1].labels["/dev/sdb"] = {"osd_uuid": uuid}
    role = await bootstrap(hosts)
    assert "/var/lib/ceph/osd/ceph-5" in hosts[1].ran[1]
    assert {"prefix": "osd purge-new", "id": 5, "yes_i_really_mean_it": True} in hosts[1].world.told
    assert await role.verify(cluster) == []


async def test_the_interrupted_command_ends_well_by_itself(cluster: Cluster, hosts: list[DiskHost]) -> None:
    uuid = hosts[1].world.add_osd(5, up=False, new=True)
    hosts[1].labels["/dev/sdb"] = {"osd_uuid": uuid}
    role = CephOsdRole(cluster.topology)
    await role.prepare(cluster)
    hosts[1].labels["/dev/sdb"] = {"osd_uuid": uuid, "whoami": "5", **READY}
    await role.apply(cluster.topology.nodes[1], hosts[1], cluster)
    assert uuid in hosts[1].world.osds
    assert "ceph-osd@5.service" in hosts[1].active


async def test_an_interrupted_osd_is_made_again_with_its_database(hosts: list[DiskHost]) -> None:
    uuid, host = hosts[1].world.add_osd(5, up=False, new=True), hosts[1].on("grep -E *", f"fsid = {FSID}\n")
    host.labels |= {"/dev/sdb": {"osd_uuid": uuid}, "/dev/sdc": {"osd_uuid": uuid, "kind": "bluefs db"}}
    await bootstrap(hosts, with_disks("node2", Disk(path="/dev/sdb", db="/dev/sdc")))
    assert "/dev/sdc" not in host.labels
    assert host.labels["/dev/sdb"]["ready"] == "ready"


async def test_logical_volumes_where_the_host_has_the_device_mapper(cluster: Cluster, hosts: list[DiskHost]) -> None:
    for host in hosts:
        host.lvm = True
    role = await bootstrap(hosts)
    assert "ceph-volume lvm prepare --bluestore --data /dev/sdb" in disk_commands(hosts[0])[0]
    assert f"ceph-volume lvm activate 0 {UUID.format(0)}" in hosts[0].ran
    assert UNIT not in hosts[0].files
    assert f"ceph-volume@lvm-0-{UUID.format(0)}.service" in hosts[0].enabled
    assert await role.verify(cluster) == []
    assert await changes_of_next_run(CephOsdRole, cluster) == []


async def test_an_osd_in_lvm_is_started_by_its_volumes_alone(cluster, hosts):
    """Version 0.1.0 enabled its own unit as well."""
    host, service = hosts[0], "ceph-osd@0.service"
    host.lvm = True
    await bootstrap(hosts)
    assert service not in host.enabled
    host.enabled.add(service)
    assert await changes_of_next_run(CephOsdRole, cluster) == [f"systemctl disable -- {service}"]


async def test_after_maintenance_too():
    volumes = f"ceph-volume@lvm-0-{UUID.format(0)}.service"
    host = FakeHost("node1").on("systemctl *").on("systemctl show *", f"Id={volumes}\nActiveState=activating\n")
    await resume(host, [0])
    assert host.ran == ["systemctl reset-failed ceph-osd@0.service", f"systemctl start --no-block -- {volumes}"]


async def test_an_osd_that_does_not_run_is_down_whatever_ceph_remembers(cluster, hosts):
    role = await bootstrap(hosts)
    hosts[1].active.discard("ceph-osd@1.service")
    (problem,) = await role.verify(cluster)
    assert (problem.host, problem.seen, problem.unit) == ("node2", "down and in", "ceph-osd@1.service")


@pytest.mark.parametrize("foreign", ["/var/lib/ceph/osd/ceph-1/block", ""])
async def test_a_failed_raw_osd_gets_its_disk_back_before_it_starts(foreign):
    host = FakeHost("node2").on("systemctl *").on("chown *").on("find -L /var/lib/ceph/osd/ceph-1/block *", foreign)
    host.on("systemctl show *", "Id=ceph-osd@1.service\nActiveState=failed\nUnitFileState=enabled\n")
    await converge(host, [Label(UUID, FSID, 1)])
    changes = [command for command in host.ran if "enable" not in command]
    assert changes[-1] == "systemctl start ceph-osd@1.service"
    assert changes[:-1] == ([f"chown ceph:ceph {foreign}"] if foreign else [])


async def test_a_logical_volume_that_never_ran_is_made_anew(cluster: Cluster, hosts: list[DiskHost]) -> None:
    hosts[0].lvm = True
    hosts[0].put_osd("/dev/sdb", 5, lvm=True)
    role = await bootstrap(hosts)
    assert disk_commands(hosts[0])[0].endswith("locked /dev/sdb ceph-volume lvm zap --destroy /dev/sdb")
    assert await role.verify(cluster) == []


async def test_mode_and_class_of_the_topology_win(hosts: list[DiskHost]) -> None:
    other = with_disks("node1", Disk(path="/dev/sdb", mode="raw", device_class="ssd"))
    hosts[0].lvm = True
    role = await bootstrap(hosts, other)
    (command,) = disk_commands(hosts[0])
    assert command.endswith("ceph-volume raw prepare --bluestore --data /dev/sdb --crush-device-class ssd")
    (problem,) = await role.verify(cluster_of(other, hosts))
    assert (problem.expected, problem.seen) == ("ssd", "hdd")
    assert (
        problem.advice == "Run bootstrap to change the class. `meshctl plan` shows beforehand how much data will move."
    )


async def test_a_slower_disk_answers_fewer_reads(hosts: list[DiskHost]) -> None:
    """New OSDs get it at once; a value that somebody changed is a problem until the next run."""
    cluster = cluster_of(with_disks("node2", Disk(path="/dev/sdb", primary_affinity=0.5)), hosts)
    world = hosts[0].world
    role = await bootstrap(hosts, cluster.topology)
    assert world.affinities == {1: 0.5}
    assert await role.verify(cluster) == []
    world.affinities[1] = 0.25
    (problem,) = await role.verify(cluster)
    assert (problem.host, problem.expected, problem.seen) == ("node2", "0.5", "0.25")
    assert len(await changes_of_next_run(CephOsdRole, cluster)) == 1
    assert world.affinities == {1: 0.5}
    assert await changes_of_next_run(CephOsdRole, cluster) == []


async def test_several_disks_of_a_host_at_once(hosts: list[DiskHost]) -> None:
    other = with_disks("node1", *(Disk(path=f"/dev/sd{letter}") for letter in "bcd"))
    role = await bootstrap(hosts, other)
    assert len(hosts[0].world.osds) == 5
    assert hosts[0].ran[-1] == "systemctl start ceph-osd@0.service ceph-osd@1.service ceph-osd@2.service"
    assert hosts[0].world.config["osd/host:node1", "osd_memory_target"] == str(2 << 30)
    assert await role.verify(cluster_of(other, hosts)) == []


async def test_a_stated_memory_target_wins(mesh: Topology, hosts: list[DiskHost]) -> None:
    stated = replace(mesh, ceph=mesh.ceph.model_copy(update={"osd_memory_target": 2 << 30}))
    await bootstrap(hosts, stated)
    assert set(hosts[0].world.config.values()) == {str(2 << 30)}


async def test_little_memory_is_a_note(hosts: list[DiskHost]) -> None:
    notes: list[str] = []
    for host in hosts:
        host.files["/proc/meminfo"] = text("MemTotal: 4000000 kB\n")
    await bootstrap(hosts, note=notes.append)
    assert notes[0].startswith("node1: only 0.9 GiB of memory for each OSD")


async def test_a_disk_in_use_stops_all_before_any_change(hosts: list[DiskHost]) -> None:
    hosts[2].signatures["/dev/sdb"] = "ext4"
    with pytest.raises(RefusedError, match=r"/dev/sdb .*8\.6 GB.* is not empty: signatures: ext4"):
        await bootstrap(hosts)
    assert changes(hosts) == []


async def test_an_osd_of_another_cluster_is_refused(hosts: list[DiskHost]) -> None:
    hosts[0].put_osd("/dev/sdb", 5, ceph_fsid="another")
    with pytest.raises(RefusedError, match="another Ceph cluster: an OSD of the Ceph cluster another"):
        await bootstrap(hosts)


@pytest.mark.parametrize("runs", [True, False])
async def test_an_empty_disk_with_the_name_of_one_that_moved_is_not_taken(hosts: list[DiskHost], *, runs: bool) -> None:
    await bootstrap(hosts)
    hosts[1].labels["/dev/sdc"] = hosts[1].labels.pop("/dev/sdb")
    del hosts[1].signatures["/dev/sdb"]
    if not runs:
        hosts[0].world.osds[UUID.format(1)]["up"] = 0
    where = (
        "runs on a disk that is not in the topology"
        if runs
        else "which is down, is on /dev/sdc, which is not in the topology"
    )
    with pytest.raises(RefusedError, match=rf"/dev/sdb .* is empty, and osd\.1,? {where}"):
        await bootstrap(hosts)


@pytest.mark.parametrize("lvm", [False, True])
async def test_an_osd_on_a_new_disk_takes_the_place_of_a_dead_one(
    cluster: Cluster, hosts: list[DiskHost], *, lvm: bool
) -> None:
    for host in hosts:
        host.lvm = lvm
    await bootstrap(hosts)
    hosts[1].die(1)
    hosts[1].forget()
    role = await bootstrap(hosts)
    world = hosts[0].world
    assert [command["prefix"] for command in world.told] == ["config rm", "osd destroy-actual"]
    former = f"ceph-volume@lvm-1-{UUID.format(1)}.service" if lvm else "meshctl-osd@1.service"
    assert any(line.startswith("systemctl disable") and line.endswith(former) for line in hosts[1].ran)
    assert "/var/lib/ceph/osd/ceph-1" in hosts[1].ran[2]
    assert sorted(osd["osd"] for osd in world.osds.values()) == [0, 1, 2]
    assert hosts[1].labels["/dev/sdb"]["whoami"] == "1"
    assert await role.verify(cluster) == []


async def test_killed_after_the_dead_was_purged(hosts: list[DiskHost]) -> None:
    await bootstrap(hosts)
    hosts[1].die(1)
    del hosts[0].world.osds[UUID.format(1)], hosts[0].world.hosts[1]
    hosts[1].forget()
    await bootstrap(hosts)
    assert hosts[1].ran[0] == "systemctl disable -- ceph-osd@1.service meshctl-osd@1.service"
    assert hosts[1].labels["/dev/sdb"]["whoami"] == "1"


async def test_a_dead_osd_that_may_have_the_last_copy_is_kept(hosts: list[DiskHost]) -> None:
    await bootstrap(hosts)
    hosts[1].die(1)
    hosts[0].world.serving = "down"
    for host in hosts:
        host.forget()
    with pytest.raises(
        RefusedError, match=r"some data is unavailable without it: 1 of 1 placement groups are not ready; 1\.0 is down"
    ):
        await bootstrap(hosts)
    assert changes(hosts) == []


async def test_an_osd_that_started_under_another_name_is_put_back(cluster: Cluster, hosts: list[DiskHost]) -> None:
    """`hostname x; systemctl restart ceph-osd@1`: it counts for a host x from then on."""
    role = await bootstrap(hosts)
    world = hosts[0].world
    world.crush[1] = world.started_as[1] = "x"
    (problem,) = await role.verify(cluster)
    assert (problem.what, problem.expected, problem.seen) == ("CRUSH lists osd.1 under the host x", "node2", "x")
    hosts[0].forget()
    await bootstrap(hosts)
    assert [command["prefix"] for command in world.told] == ["osd crush move", "osd crush rm"]
    assert world.crush == {1: "node2"}
    assert await role.verify(cluster) == []


async def test_an_owners_own_crush_map_is_left_alone(cluster: Cluster, hosts: list[DiskHost]) -> None:
    role = await bootstrap(hosts)
    hosts[0].world.crush[1] = "node2-ssd"
    assert await changes_of_next_run(CephOsdRole, cluster) == []
    assert await role.verify(cluster) == []


async def test_a_failing_ceph_volume_is_an_error_and_the_other_steps_end(hosts: list[DiskHost]) -> None:
    hosts[0].broken = True
    with pytest.raises(CommandError, match="no such luck"):
        await bootstrap(hosts)
    assert hosts[0].world.config, "the memory targets were set nevertheless"


async def test_verify_names_what_is_down_out_or_missing(cluster: Cluster, hosts: list[DiskHost]) -> None:
    role = await bootstrap(hosts)
    world = hosts[0].world
    world.osds[UUID.format(0)]["up"] = 0
    world.osds[UUID.format(1)]["in"] = 0
    del world.osds[UUID.format(2)]
    down, out, missing = await role.verify(cluster)
    assert (down.host, down.seen) == ("node1", "down and in")
    assert (out.host, out.seen) == ("node2", "up and out")
    assert missing.what == "/dev/sdb (unknown model, no serial number, 8.6 GB) has no OSD of this cluster"


async def test_an_empty_partition_table_goes_by_itself(hosts: list[DiskHost]) -> None:
    hosts[0].signatures["/dev/sdb"], hosts[0].heads["/dev/sdb"] = "dos", EMPTY_TABLE
    await bootstrap(hosts)
    assert disk_commands(hosts[0])[0].endswith(f"wipe /dev/sdb {hashlib.sha256(EMPTY_TABLE).hexdigest()}")
    assert "/dev/sdb" in hosts[0].labels


@pytest.mark.parametrize(
    ("table", "behind"),
    [(EMPTY_TABLE, {"/dev/sdb"}), (TABLE_WITH_PARTITION, set())],
    ids=["an empty table before data", "a table with a partition"],
)
async def test_a_partition_table_of_a_used_disk_is_refused(hosts: list[DiskHost], table, behind) -> None:
    hosts[0].signatures["/dev/sdb"], hosts[0].heads["/dev/sdb"], hosts[0].behind = "dos", table, behind
    with pytest.raises(RefusedError, match="is not empty: signatures: dos"):
        await bootstrap(hosts)


async def test_a_disk_that_is_yet_to_be_wiped_is_no_refusal(hosts: list[DiskHost]) -> None:
    hosts[0].signatures["/dev/sdb"] = "ext4"
    with pytest.raises(HostError, match="--wipe has not erased /dev/sdb yet") as caught:
        await bootstrap(hosts, wipe=frozenset({("node1", "/dev/sdb")}))
    assert not isinstance(caught.value, RefusedError)


async def test_verify_of_an_empty_disk(cluster: Cluster) -> None:
    problems = await CephOsdRole(cluster.topology).verify(cluster)
    assert [p.seen for p in problems] == ["nothing"] * 3
