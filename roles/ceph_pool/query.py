"""Query Ceph's pools, CRUSH rules and OSDs in a single request."""

from dataclasses import replace

from meshctl.host.base import Host
from meshctl.services.ceph import MIN_SIZE_NOTE, OSD_DUMP, OSD_TREE, RULES, survey
from meshctl.topology.cephpools import PAIRED_COPIES

from . import parse

_ENOENT = -2


async def read_pools(host: Host, *, rules: bool, devices: bool) -> parse.PoolState:
    """Return the current pools and, if requested, the CRUSH rules and OSDs.

    The rules are also returned if a pool may keep two copies on each host.

    If `recover` has lowered a pool's `min_size` temporarily, the original value is returned.
    """
    dump, note, tree, placements = await survey(host, OSD_DUMP, MIN_SIZE_NOTE, OSD_TREE, RULES, ok=(0, _ENOENT))
    later = note.read(parse.min_sizes) if note.status == 0 else {}
    pools = dump.read(parse.pools)
    rules = rules or any(pool.size == PAIRED_COPIES for pool in pools.values())
    known = placements.read(parse.rules) if rules else {}
    paired = {rule.id for rule in known.values() if rule.placement and rule.placement.domain == parse.PAIRED}
    return parse.PoolState(
        {
            name: replace(pool, min_size=later.get(name, pool.min_size), paired=pool.rule in paired)
            for name, pool in pools.items()
        },
        known,
        tree.read(parse.devices) if devices else [],
    )
