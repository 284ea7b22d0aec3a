"""The files and directories that `destroy` keeps, and the steps that it leaves out."""

import pytest

from meshctl.contract.removal import Removal
from meshctl.engine.abilities import offered
from meshctl.engine.discovery import roles_of
from meshctl.host.fake import FakeHost
from meshctl.host.originals import COPIES, FOLDERS
from meshctl.operations.destroy import clear, destroy_steps, remove_role_action
from meshctl.services.systemd.removal import Fates, fates
from tests.clusters import cluster_of
from tests.roles import golden
from tests.unit.operations.sessions import ids

TRIANGLE = golden.topology("triangle")
NODE = TRIANGLE.nodes[0]
ROLES = {role.name: role for role in roles_of(TRIANGLE)}
FATES, PRESENT = "sh -s -- fates *", "sh -c for pattern; do*"


def test_only_a_role_with_users_has_a_step_that_stops_them():
    steps = ids(destroy_steps([ROLES["system"]], [NODE]))
    assert offered("system", Removal).stop_users is None
    assert steps == ["system.remove@node1", "traces@node1", "traces.verify"]


async def test_a_role_removes_its_service_and_its_files_but_the_host_keeps_its_name():
    removed = []

    async def remove(node, _host, _cluster):
        removed.append(node.name)

    host, system = FakeHost().on(FATES), ROLES["system"]
    await remove_role_action(system, Removal(remove=remove))(NODE, host, cluster_of(TRIANGLE, [host]))
    (asked,) = host.queried
    assert removed == ["node1"]
    assert [path for path in system.render(NODE) if path not in asked.split()] == ["/etc/hostname"]


@pytest.mark.parametrize(
    ("present", "ran", "note_count"),
    [(FOLDERS[-1], ["sh -s -- forget", "systemctl daemon-reload"], 0), (COPIES, [], 1)],
)
async def test_the_directories_of_meshctl_are_removed_but_the_saved_originals_stay(present, ran, note_count):
    host = FakeHost().on("sh -s -- *").on("systemctl daemon-reload").on(PRESENT).on(f"{PRESENT} {present}", present)
    notes = []
    await clear(NODE, host, cluster_of(TRIANGLE, [host], note=notes.append))
    assert (host.ran, len(notes)) == (ran, note_count)


async def test_the_name_of_a_file_may_have_a_space():
    host = FakeHost().on(FATES, "gone /etc/a b\nback /etc/c\n")
    assert await fates(host, ["/etc/a b", "/etc/c"]) == Fates(gone=("/etc/a b",), back=("/etc/c",))
