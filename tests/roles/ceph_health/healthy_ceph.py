"""The state of a healthy Ceph."""

from dataclasses import replace
from pathlib import Path

from meshctl.roles.ceph_health import parse
from meshctl.roles.ceph_health.state import CephState, Osds, groups, osds, utilization
from meshctl.services.ceph.osdmap import buckets
from tests.roles import golden

DATA = Path(__file__).parent / "data"
MESH = golden.topology("triangle")


def data(name: str) -> str:
    return (DATA / f"{name}.json").read_text()


def map_of(osd_dump: str) -> Osds:
    return replace(osds(osd_dump), hosts=buckets(data("osd_tree")))


def healthy() -> CephState:
    return CephState(
        "node1",
        parse.status(data("status")),
        2**30,
        24 * 2**30,
        map_of(data("osd_dump")),
        utilization(data("osd_df")),
        groups(data("pgs")),
        "node1",
    )
