"""A run omits the layers that have nothing to do, and keeps the order of the others."""

from dataclasses import replace

import pytest

from meshctl.engine.discovery import roles_of
from meshctl.engine.plan import bootstrap_plan
from meshctl.engine.unused import unused_roles, used_by
from meshctl.host import text
from meshctl.host.managed import HEADER
from tests.clusters import cluster_of
from tests.roles import golden

TRIANGLE = golden.topology("triangle")
ROLES = roles_of(TRIANGLE)
ABSENT = {role.name for role in ROLES if not role.is_in_topology()}


def clean_cluster(**more):
    cluster = cluster_of(TRIANGLE, **more)
    for host in cluster.hosts.values():
        host.on("sh -c * sh /*")
    return cluster


async def test_the_plain_triangle_omits_its_optional_layers():
    assert await unused_roles(ROLES, clean_cluster()) == ABSENT >= {"ups", "floating", "ceph_gateway", "wipe"}


@pytest.mark.parametrize("name", ["colo", "small-pcs", "uplink", "witness", "homelab-single", "triangle"])
def test_a_role_that_renders_a_file_is_never_omitted(name):
    topology = golden.topology(name)
    absent = [role for role in roles_of(topology) if not role.is_in_topology()]
    assert not [role.name for role in absent for node in topology.nodes if role.render(node)]


async def test_a_role_runs_while_one_host_has_something_to_remove():
    cluster = clean_cluster()
    cluster.hosts["node2"].on("sh -c * sh /etc/meshctl-floating.conf", "/etc/meshctl-floating.conf")
    cluster.hosts["node3"].files["/etc/nut/nut.conf"] = text(f"# {HEADER}\n")
    assert ABSENT - await unused_roles(ROLES, cluster) == {"floating", "ups"}


async def test_a_role_runs_if_a_host_cannot_be_asked():
    cluster = clean_cluster()
    cluster.leader.on("sh -c * sh /etc/meshctl-floating.conf", status=1)
    assert ABSENT - await unused_roles(ROLES, cluster) == {"floating"}


async def test_a_deleted_section_and_the_option_wipe_count_as_work():
    earlier = replace(TRIANGLE, incus=TRIANGLE.incus.model_copy(update={"config": {"a": "b"}}))
    cluster = clean_cluster(wipe=frozenset({("node1", "/dev/sdb")}))
    assert ABSENT - await unused_roles(ROLES, cluster) == {"wipe"}
    assert ABSENT & used_by([earlier]) == {"incus_images"}


def test_the_remaining_steps_keep_their_order():
    whole = bootstrap_plan(TRIANGLE, ROLES)
    short = whole.without(ABSENT)
    assert short.steps.keys() == {step.id for step in whole.order() if step.role not in ABSENT}
    assert all(short.ancestors(step) == whole.ancestors(step) & short.steps.keys() for step in short.steps)
