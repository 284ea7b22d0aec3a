"""The role `agent` updates an installed observer, whose program and settings must be of one version."""

from meshctl.agent.observer.record import UNIT
from meshctl.host.base import text
from meshctl.roles.agent.role import UNIT as STRAYS
from meshctl.roles.agent.role import AgentRole
from meshctl.roles.observer.role import ObserverRole
from meshctl.services.observer.files import SETTINGS
from meshctl.services.systemd import agent
from meshctl.services.systemd.resident import unit_file
from tests.clusters import cluster_of
from tests.roles import golden

TRIANGLE = golden.topology("triangle")
NODE = TRIANGLE.nodes[0]
FILES = ObserverRole(TRIANGLE).render(NODE)
OTHER_SETTINGS = {SETTINGS: text('{"name": "node1", "lans": []}\n')}


async def apply_agent(installed):
    """Apply the role `agent` to a host that has these files, and return the host."""
    cluster = cluster_of(TRIANGLE)
    host = cluster.host(NODE).on("systemctl *").on("sh -c *")
    for unit in (UNIT, STRAYS):
        host.on(f"systemctl show *{unit}*", f"Id={unit}\nActiveState=active\nUnitFileState=enabled\n")
    await host.put(installed)
    await AgentRole(TRIANGLE).apply(NODE, host, cluster)
    return host


async def test_an_observer_of_another_version_gets_the_settings_with_the_program():
    unit = text(f"[Service]\nExecStart=/usr/bin/python3 -BS {agent.DIRECTORY}/0123456789ab.pyz observe 1 {SETTINGS}\n")
    host = await apply_agent({unit_file(UNIT): unit, **OTHER_SETTINGS})
    assert {path: host.files[path] for path in FILES} == FILES
    assert f"systemctl restart {UNIT}" in host.ran


async def test_an_edit_of_the_settings_waits_for_the_role_of_the_observer():
    host = await apply_agent({**FILES, **OTHER_SETTINGS})
    assert host.files[SETTINGS] == OTHER_SETTINGS[SETTINGS]
    assert f"systemctl restart {UNIT}" not in host.ran


async def test_a_new_host_gets_no_observer_before_its_storage():
    host = await apply_agent({})
    assert not FILES.keys() & host.files.keys()
