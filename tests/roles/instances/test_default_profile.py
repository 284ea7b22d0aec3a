"""The default profile gives every instance a boot priority, because Incus 7 starts those without one first."""

import json

import pytest

from meshctl.errors import CommandError
from meshctl.host.fake import FakeHost
from meshctl.roles.instances.default_profile import ensure_boot_priority
from tests.fakes import incus as incusworld
from tests.roles import golden

SET = "incus profile set default boot.autostart.priority=0"


async def ensure(config, error=""):
    """Return the commands and the notes for a default profile with this configuration."""
    host, notes = FakeHost("node1"), []
    host.on("incus query */1.0/profiles/default", json.dumps({"config": config}))
    host.on(SET, status=int(bool(error)), stderr=error)
    await ensure_boot_priority(host, incusworld.cluster(golden.topology("triangle"), {"node1": host}, notes))
    return host.ran, notes


async def test_a_profile_without_a_priority_gets_zero():
    assert await ensure({"migration.stateful": "true"}) == ([SET], [])


@pytest.mark.parametrize("priority", ["0", "-5"])
async def test_an_existing_priority_is_kept(priority):
    assert await ensure({"boot.autostart.priority": priority}) == ([], [])


async def test_a_busy_instance_is_only_a_note():
    _, (note,) = await ensure({}, "Error: The following instances failed to update (profile change still saved)")
    assert note.startswith("boot.autostart.priority=0 was set in the default profile, but")


async def test_another_error_fails_the_step():
    with pytest.raises(CommandError, match="no leader"):
        await ensure({}, "Error: no leader")
