"""No edit destroys the keys of a TPM, or repeats a first boot unless the topology accepts that."""

import pytest

from meshctl.errors import RefusedError
from tests.roles.incus_instances.instance_server import PROFILE, Incus, instance

TPM = {"tpm": {"type": "tpm"}}
MACHINE = "type: virtual-machine"
BOOTED = {"volatile.last_state.power": "STOPPED"}
DATA = {"cloud-init.user-data": "#!old", "user.meshctl.keys": "cloud-init.user-data"}
SEED = {"seed": {"type": "disk", "source": "cloud-init:config"}}


@pytest.mark.parametrize("deleted", ["windows: true", "devices: {tpm: {type: tpm}}"])
async def test_a_deleted_tpm_is_kept(deleted):
    config = {"image.os": "Windows", "user.meshctl.keys": "image.os tpm:type"}
    host = Incus(instance(config, TPM, type="virtual-machine", status="Stopped"))
    await host.apply(f"web: {{{MACHINE}}}", f"web: {{{MACHINE}, {deleted}}}")
    assert [body["devices"] for body in host.bodies] == [TPM]
    assert "`incus config device remove web tpm` destroys them" in host.notes[0]


async def test_an_instance_keeps_the_tpm_of_a_profile_that_it_leaves():
    host = Incus(instance(status="Stopped", profiles=["default", "secure"], expanded_devices=PROFILE | TPM))
    await host.apply("web: {profiles: [default]}")
    assert [body["devices"] for body in host.bodies] == [TPM]


@pytest.mark.parametrize(
    ("config", "entry", "cause"),
    [
        (DATA, "cloud_init: '#!new'", "cloud-init.user-data"),
        (DATA, "", "cloud-init.user-data"),
        ({}, "config: {user.vendor-data: new}", "user.vendor-data"),
        ({"image.variant": "cloud"}, "networks: {eth1: overlay}", "its set of interfaces"),
    ],
)
@pytest.mark.parametrize("status", ["Running", "Stopped"])
async def test_an_edit_that_repeats_the_first_boot_is_refused(config, entry, cause, status):
    host = Incus(instance(config | BOOTED, status=status))
    with pytest.raises(RefusedError, match=f"a change of {cause} would make cloud-init repeat the first boot of web"):
        await host.apply(f"web: {{{entry}}}")
    assert host.ran == []


async def test_leaving_a_profile_with_user_data_is_refused():
    host = Incus(instance(profiles=["default", "more"], expanded_config=DATA))
    with pytest.raises(RefusedError, match="repeat the first boot"):
        await host.apply("web: {profiles: [default]}")


@pytest.mark.parametrize(
    ("existing", "entry"),
    [
        (instance(DATA, status="Stopped"), "cloud_init: '#!new'"),
        (instance(DATA | BOOTED, SEED, status="Stopped"), "cloud_init: '#!new'"),
        (instance(BOOTED, status="Stopped"), "networks: {eth1: overlay}"),
        (instance(DATA | BOOTED, status="Stopped"), "cloud_init: '#!old', cpu: 2"),
    ],
    ids=["never started", "fixed ID", "no cloud-init", "other key"],
)
async def test_other_edits_are_applied(existing, entry):
    assert (await Incus(existing).apply(f"web: {{{entry}}}")).bodies
