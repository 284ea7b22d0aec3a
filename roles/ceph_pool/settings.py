"""Compare a pool's CRUSH rule, bulk flag and quota with the topology."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from meshctl.services.ceph import Command
from meshctl.topology.cephpools import Pool as ConfiguredPool
from meshctl.topology.sizes import exact_size

from .parse import FIRST_HOST, PAIRED, Placement, Pool, Rule


@dataclass(frozen=True, slots=True)
class Difference:
    """A pool setting that differs from the topology, the command that fixes it, and whether the fix moves data."""

    pool: str
    wanted: str
    seen: str
    command: Command
    moves: bool = False

    def __str__(self) -> str:
        return f"pool '{self.pool}' gets {self.wanted} instead of {self.seen}"


def placement(configured: ConfiguredPool, seen: Pool | None, wanted: Pool) -> Placement | None:
    """Return the device class and failure domain that a pool should have, or None if it can keep any CRUSH rule."""
    if wanted.paired:
        return Placement(configured.stated.device_class or "", PAIRED)
    if wanted.by_disk:
        return Placement(configured.stated.device_class or "", FIRST_HOST)
    if not (configured.placed or (seen and (seen.paired or seen.by_disk))):
        return None
    return Placement(configured.stated.device_class or "", configured.stated.failure_domain or "host")


def rule_name(wanted: Placement, rules: Mapping[str, Rule]) -> str:
    """Return the name of any existing CRUSH rule with this placement, or else the name for a new rule."""
    return next((name for name, rule in rules.items() if rule.placement == wanted), wanted.rule)


def differences(
    configured: ConfiguredPool, seen: Pool, target: Pool, rules: Mapping[str, Rule]
) -> Iterator[Difference]:
    """Yield the pool's settings that differ from the topology."""
    name, settings = configured.name, configured.stated
    current = next((rule.placement for rule in rules.values() if rule.id == seen.rule), None)
    if (wanted := placement(configured, seen, target)) and current != wanted:
        command = _set(name, "crush_rule", rule_name(wanted, rules))
        yield Difference(name, f"{wanted}", f"{current or 'a custom CRUSH rule'}", command, moves=True)
    if settings.bulk is not None and settings.bulk != seen.bulk:
        groups = ("placement groups that grow with its data", "placement groups sized for a full pool")
        command = _set(name, "bulk", str(settings.bulk).lower())
        yield Difference(name, groups[settings.bulk], groups[seen.bulk], command, moves=settings.bulk)
    if settings.quota is not None and settings.quota != seen.quota:
        command = {"prefix": "osd pool set-quota", "pool": name, "field": "max_bytes", "val": str(settings.quota)}
        yield Difference(name, _quota(settings.quota), _quota(seen.quota), command)


def _quota(size: int) -> str:
    return f"a quota of {exact_size(size)}" if size else "no quota"


def _set(pool: str, variable: str, value: str) -> Command:
    return {"prefix": "osd pool set", "pool": pool, "var": variable, "val": value}
