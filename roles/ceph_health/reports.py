"""OSDs tell the manager of their placement groups every five seconds. Who waits for a new pool has them do it now."""

from contextlib import suppress

from meshctl.contract.cluster import Cluster
from meshctl.errors import HostError
from meshctl.host.base import Host
from meshctl.services.ceph import OSD_TREE, ask, survey
from meshctl.services.osdmap import buckets
from meshctl.services.together import together

PAUSE = 1.0
"""Seconds until it is worth asking again: the monitors hear from the manager every other second."""


async def hurry(cluster: Cluster) -> None:
    """Have every OSD on the hosts report. Changes nothing."""
    (tree,) = await survey(cluster.leader, OSD_TREE)
    homes = tree.read(buckets)
    await together(
        *(_flush(host, [osd for osd in homes if homes[osd] == name]) for name, host in cluster.hosts.items())
    )


async def _flush(host: Host, osds: list[int]) -> None:
    if commands := [{"prefix": "flush_pg_stats", "to": f"/run/ceph/ceph-osd.{osd}.asok"} for osd in osds]:
        with suppress(HostError):  # they report by themselves, and other gates say what is wrong with a host
            await ask(host, *commands, ok=None)
