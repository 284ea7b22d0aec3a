"""Query Ceph's pools, CRUSH rules and OSDs in a single request."""

from dataclasses import replace

from meshctl.host.base import Host
from meshctl.services.ceph import MIN_SIZE_NOTE, OSD_DUMP, OSD_TREE, RULES, survey

from . import parse

_ENOENT = -2


async def read_pools(host: Host, *, devices: bool) -> parse.PoolState:
    """Return the current pools, the CRUSH rules and, if requested, the OSDs.

    If `recover` has lowered a pool's `min_size` temporarily, the original value is returned.
    """
    dump, note, tree, placements = await survey(host, OSD_DUMP, MIN_SIZE_NOTE, OSD_TREE, RULES, ok=(0, _ENOENT))
    later = note.read(parse.min_sizes) if note.status == 0 else {}
    rules = placements.read(parse.rules)
    domains = {rule.id: rule.placement.domain for rule in rules.values() if rule.placement}
    pools = {
        name: replace(
            pool,
            min_size=later.get(name, pool.min_size),
            paired=domains.get(pool.rule) == parse.PAIRED,
            by_disk=domains.get(pool.rule) == parse.FIRST_HOST,
        )
        for name, pool in dump.read(parse.pools).items()
    }
    return parse.PoolState(pools, rules, tree.read(parse.devices) if devices else [])
