"""Keep the read lease of the OSDs short, but only while no pool serves data from a single copy.

The successor of a lost OSD waits until the lease has ended, so `ceph.fast_failover` shortens it. In Ceph 18.2.7,
however, a placement group with a single copy can stay `laggy` for good if its OSD pauses for longer than the lease.
With the short lease, a pause of a few seconds could block the guests.
"""

import json

from meshctl.agent.failover.lease_fallback import ALL_OSDS, NEW_MAP, OPTION, SHORT_RATIO, STOCK_RATIO, ratios_by_target
from meshctl.host.base import Host
from meshctl.services.parsing import parser

from . import CONFIG_DUMP, OSD_DUMP, Setting, survey, tell

SHORT = Setting("osd", OPTION, SHORT_RATIO)
FALLBACK = Setting(ALL_OSDS, OPTION, STOCK_RATIO)
"""The entry with which the agents override the short lease while a disk is slow."""


async def configure(host: Host, *, short: bool) -> None:
    """Set the short lease if it is wanted and safe, and otherwise remove it. A value of the owner is left alone."""
    config, osds = await survey(host, CONFIG_DUMP, OSD_DUMP)
    present, single = config.read(configured_ratios), osds.read(single_copy_pools)
    managed = [one for one in (SHORT, FALLBACK) if present.get(one.who) == one.value]
    if short and not single:
        if SHORT not in managed and len(present) == len(managed):
            await tell(host, [SHORT.set], [NEW_MAP], reason="the successor of a lost OSD waits for the read lease")
    elif managed:
        reason = f"a short read lease could block pools with a min_size of 1: {', '.join(single)}"
        removals = [one.remove for one in managed]
        await tell(host, removals, [NEW_MAP], reason=reason if short else "Ceph's own read lease applies again")


@parser
def configured_ratios(config_dump: str) -> dict[str, str]:
    """Return the lease ratios in `ceph config dump`, keyed by their section and mask."""
    return ratios_by_target(json.loads(config_dump))


@parser
def single_copy_pools(osd_dump: str) -> list[str]:
    """Return the pools in `ceph osd dump` that serve data from a single copy."""
    return [str(pool["pool_name"]) for pool in json.loads(osd_dump)["pools"] if pool["min_size"] == 1]
