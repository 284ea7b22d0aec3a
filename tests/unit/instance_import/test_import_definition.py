"""The instance that an import creates, and the cleanup when it fails."""

import io
import json
from dataclasses import replace

import pytest

from meshctl.cli.commands.instance_import import _hardware
from meshctl.errors import HostError, RefusedError, UsageError
from meshctl.host.fake import FakeHost
from meshctl.operations.instance_import import receiver
from meshctl.operations.instance_import.definition import Choices, check_choices, instance_request
from meshctl.operations.instance_import.guest import Guest, Nic
from meshctl.operations.instance_import.planning import import_notes, plan_import
from meshctl.operations.instance_import.transfer import transfer

MAC = "00:50:56:00:00:01"
GUEST = Guest(disks=(1 << 30, 512), blocks=list, cpus=2, firmware="bios", nics=(Nic("eth0"), Nic("eth1", MAC)))
CREATED = {"status": "Created", "locations": [], "used_by": [], "config": {"ceph.osd.pool_name": "incus"}}
ANSWERS = {
    "projects": [{"name": "default", "config": {}}, {"name": "shared", "config": {}}],
    "storage-pools": [{**CREATED, "name": "remote", "driver": "ceph"}, {**CREATED, "name": "local", "driver": "dir"}],
    "storage-pools/remote/volumes": ["/1.0/storage-pools/remote/volumes/custom/old-disk1"],
    "networks": [{**CREATED, "name": "lan", "type": "bridge", "managed": True}],
    "profiles": {"devices": {"sys": {"type": "disk", "path": "/", "pool": "local"}, "eth0": {"type": "nic"}}},
    "instances": ["/1.0/instances/db", "/1.0/instances/importing-half"],
}


async def plan(addresses=(), guest=GUEST, version="6.0.4", **chosen):
    host = FakeHost("node1").on("*/internal/sql", json.dumps({"Results": [{"rows": addresses}]}))
    host.on("incus query */1.0", json.dumps({"environment": {"server_version": version}}))
    for path, answer in ANSWERS.items():
        host.on(f"incus query */1.0/{path}*", json.dumps(answer))
    choices = Choices(**{"name": "web", "pool": "remote", "networks": ("none", "lan"), **chosen})
    check_choices(guest, choices)
    return await plan_import(host, guest, choices)


async def test_the_guest_overrides_the_devices_of_the_profile():
    job = await plan(project="shared")
    assert job.instance["config"] == {"limits.cpu": "2", "security.csm": "true", "security.secureboot": "false"}
    assert job.instance["devices"] == {
        "sys": {"type": "disk", "path": "/", "pool": "remote", "size": "1GiB"},
        "disk1": {"type": "disk", "pool": "remote", "source": "web-disk1"},
        "eth0": {"type": "none"},
        "eth1": {"type": "nic", "network": "lan", "name": "eth1", "hwaddr": MAC},
    }
    assert job.volumes == {"web-disk1": "1MiB"}
    assert job.images == ["virtual-machine_shared_importing-web.block", "custom_default_web-disk1.block"]


@pytest.mark.parametrize(
    ("chosen", "error", "message"),
    [
        ({"name": "db"}, RefusedError, "db already exists"),
        ({"name": "half"}, RefusedError, "another import"),
        ({"name": "old"}, RefusedError, "old-disk1 already exists"),
        ({"addresses": [[MAC, "other/db"]]}, RefusedError, "other/db already has"),
        ({"name": "-f"}, UsageError, "not a valid instance name"),
        ({"pool": "local"}, UsageError, "no Ceph storage pool"),
        ({"project": "x"}, UsageError, "no project"),
        ({"networks": ("x", "lan")}, UsageError, "no network"),
        ({"networks": ()}, UsageError, "each NIC"),
    ],
)
async def test_conflicts_are_found_before_any_change(chosen, error, message):
    with pytest.raises(error, match=message):
        await plan(**chosen)


@pytest.mark.parametrize(
    ("version", "stateful"),
    [("6.0.5", None), ("6.0.6", "false"), ("6.19", None), ("6.20", "false"), ("7.0.0", "false"), ("7.0.1", None)],
)
async def test_windows_is_marked_and_gets_a_tpm_with_which_it_can_start(version, stateful):
    guest = replace(GUEST, windows=True, tpm=True)
    job = await plan(guest=guest, version=version)
    assert (job.instance["config"]["image.os"], job.instance["devices"]["tpm"]) == ("Windows", {"type": "tpm"})
    assert job.instance["config"].get("migration.stateful") == stateful
    assert ("live migration is off" in "".join(import_notes(guest, job))) == bool(stateful)
    assert dict(_hardware(job, "", guest))["tpm"] == "new and empty"


def test_a_tpm_of_the_profile_is_not_doubled():
    choices = Choices(name="web", pool="remote", networks=("lan", "lan"))
    assert "tpm" not in instance_request(replace(GUEST, tpm=True), choices, {"vtpm": {"type": "tpm"}})["devices"]


async def test_a_guest_from_a_vlan_needs_a_chosen_network():
    guest = replace(GUEST, nics=(Nic("eth0", MAC, "vmbr0\x1b", "60"),))
    with pytest.raises(UsageError, match=f"eth0 {MAC} on vmbr0  with VLAN 60"):
        await plan(guest=guest, networks=())
    job = await plan(guest=guest, networks=("lan",))
    assert dict(_hardware(job, "", guest))["eth0"] == f"{MAC} on lan (was on vmbr0  with VLAN 60)"


async def test_an_untagged_nic_joins_the_network_of_the_profile():
    job = await plan(guest=replace(GUEST, nics=(Nic("eth0", MAC, "vmbr0"),)), networks=())
    assert job.instance["devices"]["eth0"] == {"type": "nic", "name": "eth0", "hwaddr": MAC}


async def test_a_stream_without_its_end_marker_is_undone():
    ran, frames = [], receiver.read_frames(io.BytesIO(receiver.FRAME.pack(0, 0, 1) + b"x"))
    with pytest.raises(SystemExit, match="interrupted"):
        receiver.receive(await plan(), lambda: list(frames), lambda *argv: ran.append(" ".join(argv[3:])))
    assert ran[2:] == ["delete --force importing-web", "storage volume delete remote web-disk1"]


async def test_a_nearly_full_pool_stops_the_import():
    usage = json.dumps({"pools": [{"name": "incus", "stats": {"percent_used": 0.9}}]})
    host = FakeHost("node1").on("*", json.dumps([{"status": 0, "output": usage, "error": ""}]))
    with pytest.raises(HostError, match="reached 90%"):
        await transfer(host, GUEST, await plan())
    assert host.ran == []
