"""Wait until Ceph is healthy, and remove the temporary settings that were used to create the cluster."""

import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import ClassVar

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role, Scope
from meshctl.errors import HostError
from meshctl.host.base import Host
from meshctl.services.ceph import (
    CONFIG_DUMP,
    FOUNDING_KEY,
    FOUNDING_NOTE,
    MIN_SIZE_KEY,
    MIN_SIZE_NOTE,
    OSD_DUMP,
    OSD_TREE,
    STATUS,
    Answer,
    Command,
    Setting,
    ask,
    purge_new,
    read_lease,
    survey,
    tell,
)
from meshctl.services.ceph.osdmap import buckets
from meshctl.services.together import together
from meshctl.topology import Node, Topology

from . import parse
from .checks import NON_BLOCKING

_ENOENT = -2

BACKFILL_SECONDS = 24 * 3600.0
"""The timeout in seconds for Ceph to backfill the data of entire hosts."""

_LIST_EXISTING = 'for folder; do [ ! -d "$folder" ] || echo "$folder"; done'
_REMOVE = (
    'for folder; do ! mountpoint -q "$folder" || umount "$folder"; rmdir --ignore-fail-on-non-empty -- "$folder"; done'
)

_FLUSH_INTERVAL = 2.0
"""The minimum interval between calls of `flush_pg_stats`, in seconds.

More frequent calls would not help, because the manager sends statistics to the monitors only every two seconds.
"""


class CephHealthRole(Role):
    """The role that waits for clean placement groups and then removes temporary settings."""

    name: ClassVar[str] = "ceph_health"
    summary: ClassVar[str] = "all placement groups active+clean; Ceph is HEALTH_OK"
    needs: ClassVar[frozenset[str]] = frozenset({"ceph_mgr", "ceph_osd", "ceph_pool"})
    scope: ClassVar[Scope] = Scope.CLUSTER
    poll: ClassVar[float] = 0.1

    def __init__(self, topology: Topology) -> None:
        super().__init__(topology)
        self._flushed_at = -_FLUSH_INTERVAL

    def further_needs(self) -> frozenset[str]:
        """Return the roles `ceph_fs` and `ceph_vm` as additional dependencies if the topology uses them.

        Ceph is not healthy until every file system has a metadata server and the OSDs in virtual machines are up.
        """
        needed = {"ceph_fs": self.topology.ceph.filesystems, "ceph_vm": self.topology.vm_disks}
        return frozenset(name for name, used in needed.items() if used)

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Remove the temporary settings of a new cluster once all placement groups are clean.

        In a new cluster, also purge any OSD that an interrupted bootstrap registered but never created. In an
        established cluster such OSDs are kept, because the operator may have registered them.

        If `meshctl recover` lowered the `min_size` of any pools, restore the original values. The read lease depends on
        them, so it is set afterwards.
        """
        lowered, founding = await survey(host, MIN_SIZE_NOTE, FOUNDING_NOTE, ok=(0, _ENOENT))
        if lowered.status != _ENOENT:
            await self._restore_min_sizes(host, lowered)
        await read_lease.configure(host, short=self.topology.fails_over_fast)
        if founding.status == _ENOENT:
            return
        settings, ghosts = await _leftovers(host, founding)
        await host.until("clean placement groups", lambda: _unclean(host), timeout=self.gate_timeout(), every=0.1)
        if ghosts:  # remove the directories first: after the purge, no record of these OSDs remains
            await together(*(_remove_directories(member, ghosts) for member in cluster.hosts.values()))
        forget: Command = {"prefix": "config-key rm", "key": FOUNDING_KEY}
        purges = [purge_new(ghost) for ghost in ghosts]
        await tell(
            host,
            [*settings, *purges],
            [forget],
            reason="the cluster has been created, so its temporary settings are no longer needed",
        )

    async def _restore_min_sizes(self, host: Host, note: Answer) -> None:
        await host.until("clean placement groups", lambda: _unclean(host), timeout=BACKFILL_SECONDS, every=0.5)
        pools = note.read(parse.min_sizes)
        wanted: list[Command] = [
            {"prefix": "osd pool set", "pool": name, "var": "min_size", "val": str(value)}
            for name, value in pools.items()
        ]
        forget: Command = {"prefix": "config-key rm", "key": MIN_SIZE_KEY}
        await tell(
            host, wanted, [forget], reason="restoring the pools' min_size, because there are enough copies again"
        )

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that all placement groups are active+clean, and that no health check reports a current problem."""
        leader = cluster.leader
        answer, dump, tree = await survey(leader, STATUS, OSD_DUMP, OSD_TREE)
        status = answer.read(parse.status)
        behind = answer.read(parse.reported_pools) < dump.read(parse.pool_count)
        unreported = "the placement groups of a new pool are not reported yet" if behind else ""
        if (
            (unreported or status.new)
            and not status.standing
            and time.monotonic() >= self._flushed_at + _FLUSH_INTERVAL
        ):
            await _flush_pg_stats(cluster, tree.read(buckets))
            self._flushed_at = time.monotonic()
        problems = []
        if self.topology.osd_count and (seen := status.unclean or unreported):
            what, expected = "placement groups are not active+clean", f"{status.pg_count} {parse.CLEAN}"
            advice = (
                "Run ceph osd tree to see which OSDs are down. "
                "If Ceph is still copying data, wait, and follow the progress with ceph -w."
            )
            problems.append(Problem(leader.name, what, expected, seen, "ceph pg dump_stuck", advice))
        for check, summary in status.checks.items():
            if check in NON_BLOCKING:
                cluster.note(f"Ceph: {summary} ({check}); this does not stop the run; see `meshctl doctor` for advice")
        if status.standing:
            seen = "; ".join(f"{name}: {summary}" for name, summary in status.standing.items())
            advice = f"Run meshctl doctor {self.topology.source} for common causes and their fixes."
            problems.append(
                Problem(leader.name, f"Ceph is {status.health}", "HEALTH_OK", seen, "ceph health detail", advice)
            )
        return problems


async def _leftovers(host: Host, note: Answer) -> tuple[list[Command], list[int]]:
    """Return the commands that remove the temporary settings, and the OSDs that were registered but never created."""
    config, osds = await survey(host, CONFIG_DUMP, OSD_DUMP)
    present = config.read(parse.present)
    settings = [Setting(who, name, "") for who, name in note.read(parse.founding) if (who, name) in present]
    return [setting.remove for setting in settings], osds.read(parse.ghosts)


async def _remove_directories(host: Host, ghosts: Sequence[int]) -> None:
    """Remove the OSD directories that an interrupted ceph-volume left behind. After a power loss they are empty."""
    directories = [f"/var/lib/ceph/osd/ceph-{ghost}" for ghost in ghosts]
    found = (await host.query(["sh", "-c", _LIST_EXISTING, "sh", *directories])).stdout.split()
    if found:
        await host.run(["sh", "-c", _REMOVE, "sh", *found], reason="these OSDs were registered but never created")


async def _unclean(host: Host) -> str:
    (answer,) = await survey(host, STATUS)
    return answer.read(parse.status).unclean


async def _flush_pg_stats(cluster: Cluster, homes: Mapping[int, str]) -> None:
    """Make each OSD report its placement group statistics now.

    The request is sent from the OSD's own host, and does not change the cluster. By default, OSDs report to the manager
    only every five seconds, so meshctl would wait longer to see that a new pool is ready.
    """
    here = {name: [osd for osd, home in homes.items() if home == name] for name in cluster.hosts}
    await together(*(_flush_host(host, here[name]) for name, host in cluster.hosts.items()))


async def _flush_host(host: Host, osds: list[int]) -> None:
    if commands := [{"prefix": "flush_pg_stats", "to": f"/run/ceph/ceph-osd.{osd}.asok"} for osd in osds]:
        with suppress(HostError):  # the OSDs report later anyway, and other gates report host errors
            await ask(host, *commands, ok=None)
