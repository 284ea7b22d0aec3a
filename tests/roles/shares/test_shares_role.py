"""A share is mounted again only if its files are newer than the mount."""

import pytest

from meshctl.agent.shares import mount_unit
from meshctl.host.fake import FakeHost
from meshctl.roles.shares.removal import UNIT
from meshctl.roles.shares.role import SharesRole
from meshctl.topology import load
from tests.clusters import cluster_of
from tests.roles.golden import TOPOLOGIES

MOUNT = mount_unit("films")


@pytest.mark.parametrize(
    ("stale", "newer", "commands"),
    [
        ("no", True, ["systemctl daemon-reload", f"systemctl restart --no-block {MOUNT}"]),
        ("yes", False, []),
    ],
    ids=["an interrupted run has written the files", "another role is enabling a unit"],
)
async def test_the_time_of_the_mount_decides(stale, newer, commands):
    topology = load(TOPOLOGIES / "home.yaml")
    role, node, host = SharesRole(topology), topology.nodes[0], FakeHost(topology.nodes[0].name)
    host.files.update(role.render(node))
    service = f"Id={UNIT}\nActiveState=active\nUnitFileState=enabled\n"
    host.on("systemctl *").on(
        "systemctl show *", f"{service}\nId={MOUNT}\nActiveState=active\nNeedDaemonReload={stale}\n"
    )
    host.on("sh -c *").on("test -L *").on("sh -c * /sbin/mount.nfs", "/sbin/mount.nfs\n")
    host.on(f"sh -c *-newerct* {MOUNT} *", f"/etc/systemd/system/{MOUNT}\n" * newer)
    await role.apply(node, host, cluster_of(topology, {node.name: host}))
    assert host.ran == commands
