"""cloud-init gets its data in a virtual machine whose image was not made for Incus."""

import json

import pytest

from meshctl.roles.incus_instances.generated_disks import MAY_SEED
from tests.roles.incus_instances.instance_server import Incus, instance

ENTRY = "web: {type: virtual-machine, image: debian}"
DATA, NEW = {"cloud-init.user-data": "#cloud-config"}, {MAY_SEED: "true"}
TEMPLATES = {"/var/lib/cloud/seed/nocloud-net/user-data": {}}


async def test_a_new_machine_is_marked_so_that_a_resumed_run_adds_the_disk():
    assert MAY_SEED in (await Incus().apply(ENTRY)).bodies[0]["config"]


@pytest.mark.parametrize(
    ("config", "templates", "added"),
    [
        (NEW | DATA, None, True),
        (NEW | {"cloud-init.network-config": "{}"}, {"/etc/hostname": {}}, True),
        (NEW | {"image.requirements.cdrom_cloud_init": "true"}, TEMPLATES, True),
        (NEW | DATA, TEMPLATES, False),
        (NEW | DATA | {"volatile.last_state.power": "STOPPED"}, None, False),
        (NEW, None, False),
        (DATA, None, False),
    ],
)
async def test_only_a_new_machine_without_another_source_gets_the_disk(config, templates, added):
    host = Incus(instance(config, type="virtual-machine", status="Stopped"))
    host.on(f"incus config get web {MAY_SEED}", config.get(MAY_SEED, ""))
    await host.on("*/web/metadata*", json.dumps({"templates": templates})).apply(ENTRY)
    disk = "incus config device add web seed disk source=cloud-init:config"
    assert host.ran == [*[disk] * added, "incus start -q web"]
