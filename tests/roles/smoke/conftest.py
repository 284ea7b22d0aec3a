from functools import partial

import pytest

from meshctl.roles.smoke import plan
from meshctl.topology import Topology
from tests.fakes import incus as incusworld
from tests.fakes.incus import IncusHost, World
from tests.roles.incus.running_cluster import NODES, incus, triangle
from tests.roles.smoke.runs import OK, SUM, running

__all__ = ["incus", "triangle"]  # the fixtures


@pytest.fixture
def hosts(triangle: Topology, incus: World) -> dict[str, IncusHost]:
    hosts = incusworld.hosts(triangle, incus)
    for host in hosts.values():
        host.on("sh -c test -d /sys/module/rbd*", status=1)
        host.on("incus launch *").on("incus create *").on("incus start *").on("incus delete *").on(
            "incus exec *", OK
        ).on("sh -c *rbd*export*", SUM)
    lead = hosts["node1"]
    lead.on("ovn-sbctl *").on("sh -c # Builds*").on("sh -c *rbd*import*", SUM).on("rbd *rm incus/meshctl-smoke")
    lead.on("incus project create *", then=lambda: incus.projects.update({"meshctl-smoke": dict(plan.FEATURES)}))
    lead.on("incus project delete *", then=partial(incus.projects.__delitem__, "meshctl-smoke"))
    incus.instances = [running(name, f"10.158.0.{n}") for n, name in enumerate(NODES, 2)]
    return hosts
