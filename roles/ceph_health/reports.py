"""OSDs tell the manager of their placement groups every five seconds. Who waits for a new pool has them do it now."""

from collections.abc import Mapping
from contextlib import suppress

from meshctl.contract.cluster import Cluster
from meshctl.errors import HostError
from meshctl.host.base import Host
from meshctl.services.ceph import ask
from meshctl.services.together import together

PAUSE = 2.0
"""Seconds until it is worth asking again: the monitors hear from the manager every other second."""


async def hurry(cluster: Cluster, homes: Mapping[int, str]) -> None:
    """Have these OSDs report, each asked on its host. Changes nothing."""
    here = {name: [osd for osd, home in homes.items() if home == name] for name in cluster.hosts}
    await together(*(_flush(host, here[name]) for name, host in cluster.hosts.items()))


async def _flush(host: Host, osds: list[int]) -> None:
    if commands := [{"prefix": "flush_pg_stats", "to": f"/run/ceph/ceph-osd.{osd}.asok"} for osd in osds]:
        with suppress(HostError):  # they report by themselves, and other gates say what is wrong with a host
            await ask(host, *commands, ok=None)
