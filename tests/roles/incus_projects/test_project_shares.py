"""A project may attach its own shares, and no other path of a host."""

import pytest

from meshctl.roles.incus_projects.existing import EXISTING
from tests.clusters import cluster_of
from tests.fakes.incus_tenancy import Tenancy, allows_host_path
from tests.roles import golden
from tests.roles.importing import imported, omitted
from tests.roles.incus_projects.tenants import SHOP, apply, edit, topology

FILMS, MUSIC = "/mnt/meshctl/films", "/mnt/meshctl/music"
PATHS = (FILMS, MUSIC, f"{FILMS}2", "/etc")


def allowed_paths(host):
    return [path for path in PATHS if allows_host_path(host.projects["shop"]["config"], path)]


def with_default_disk(share):
    disk = {"type": "disk", "source": f"/mnt/meshctl/{share}", "path": "/nas"}
    return SHOP | {"shares": [share], "profiles": {"default": {"devices": {"nas": disk}}}}


@pytest.mark.parametrize(
    ("before", "after", "paths"),
    [
        (SHOP, SHOP | {"shares": ["films", "music"]}, [FILMS, MUSIC]),
        (SHOP | {"shares": ["films", "music"]}, SHOP | {"shares": ["music"]}, [MUSIC]),
        (SHOP | {"shares": ["films"]}, SHOP, []),
        (SHOP | {"allow": ["devices.disk"]}, SHOP | {"shares": ["films"]}, [FILMS]),
        (SHOP | {"shares": ["films"]}, SHOP | {"allow": ["devices.disk"]}, list(PATHS)),
        (SHOP, with_default_disk("films"), [FILMS]),
        (with_default_disk("films"), with_default_disk("music"), [MUSIC]),
        (with_default_disk("films"), SHOP, []),
    ],
)
async def test_an_edit_leaves_exactly_the_configured_paths(before, after, paths):
    host = Tenancy()
    await apply(topology(before), host)
    await edit(host, topology(before), topology(after))
    assert allowed_paths(host) == paths


async def test_paths_that_were_limited_by_hand_stay_limited():
    host, mesh = Tenancy(), topology(SHOP | {"allow": ["devices.disk"]})
    await apply(mesh, host)
    host.projects["shop"]["config"]["restricted.devices.disk.paths"] = MUSIC
    assert await apply(mesh, host) == []
    assert allowed_paths(host) == [MUSIC]


@pytest.mark.parametrize(
    ("paths", "shares", "allow"),
    [(f"{FILMS},{MUSIC}", ["films", "music"], []), (f"{FILMS},/srv", [], ["devices.disk"])],
)
async def test_import_names_the_shares_if_there_is_no_other_path(paths, shares, allow):
    host, mesh = Tenancy(), topology({"pools": ["local"], "allow": ["devices.disk"]})
    await apply(mesh, host)
    host.projects["shop"]["config"]["restricted.devices.disk.paths"] = paths
    cluster = cluster_of(mesh, {node.name: host for node in mesh.nodes})
    found = await imported(EXISTING, cluster, (golden.TOPOLOGIES / "triangle.yaml").read_text())
    project = found.topology.incus.projects["shop"]
    assert (project.shares, project.allow) == (shares, allow)
    assert bool(omitted(found)) == (not shares)
    assert await apply(found.topology, host) == []
