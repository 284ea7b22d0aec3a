"""The filter is written only where it takes nothing from the owner."""

import pytest

from meshctl.host.base import text
from meshctl.roles.lvm_filter.role import PATH, RULE_PATH, LvmFilterRole
from tests.clusters import cluster_of
from tests.roles import golden

TRIANGLE = golden.topology("triangle")
PACKAGED = '# system_id = ""\nlocal {\n}\n'


@pytest.mark.parametrize(
    ("content", "active", "written", "noted"),
    [
        (PACKAGED, "", [PATH], 0),
        (PACKAGED, 'global_filter="r|/dev/zd|"', [], 1),
        (PACKAGED, 'global_filter="r|/dev/rbd.*|"', [], 0),
        ('local { system_id = "a" }\n', "", [], 1),
    ],
)
async def test_settings_of_the_owner_stay(content, active, written, noted):
    notes = []
    cluster = cluster_of(TRIANGLE, note=notes.append)
    cluster.leader.on("lvmconfig *", active).files[PATH] = text(content)
    await LvmFilterRole(TRIANGLE).apply(TRIANGLE.nodes[0], cluster.leader, cluster)
    assert (cluster.leader.written, len(notes)) == ([*written, RULE_PATH], noted)


async def test_the_gate_fails_where_lvm_does_not_use_the_filter():
    cluster, role = cluster_of(TRIANGLE), LvmFilterRole(TRIANGLE)
    for name, host in cluster.hosts.items():
        host.on("lvmconfig *", "" if name == "node2" else 'global_filter="r|^/dev/rbd|"')
        host.files |= role.render(TRIANGLE.node(name))
    assert [one.host for one in await role.verify(cluster)] == ["node2"]
