"""Arrange the usage of CPU, memory and storage for the status page."""

from dataclasses import dataclass
from datetime import datetime

from meshctl.condition.gather import Examination
from meshctl.contract.activity import Instance, LastBackup, Resource, StorageTrend, Usage
from meshctl.roles.instances.status import ENOUGH_MEMORY, SHORT

_DAY, _MONTH, _YEAR = 24 * 3600, 30 * 24 * 3600, 365 * 24 * 3600
_FULL_SOON = _MONTH
_FAR_AWAY = 5 * _YEAR
_MOST_VOLUMES = 3


@dataclass(frozen=True, slots=True)
class Remark:
    """A sentence below a figure."""

    text: str
    is_warning: bool = False


class Overview:
    """The figures of one examination. Those of a host that is down are left out, even if they are recent."""

    def __init__(self, found: Examination) -> None:
        self._found = found
        usages = [fact for fact in found.activity if isinstance(fact, Usage)]
        self._usages = {
            (fact.owner, fact.name, fact.resource): fact
            for fact in usages
            if not fact.path and not (fact.owner == "host" and fact.name in found.down)
        }
        self._volumes = sorted((fact for fact in usages if fact.path), key=lambda one: -one.used / (one.size or 1))
        self._backups = {fact.name: fact.at for fact in found.activity if isinstance(fact, LastBackup)}
        instances = (fact for fact in found.activity if isinstance(fact, Instance))
        self.instances = sorted(instances, key=lambda one: (one.project != "default", one.project, one.name))

    def of_host(self, name: str, resource: Resource) -> Usage | None:
        usage = self._usages.get(("host", name, resource))
        return usage if usage and usage.size else None

    def of_instance(self, instance: Instance, resource: Resource) -> Usage | None:
        """Return an instance's usage. Prometheus still has figures of an instance that has just stopped."""
        is_running = instance.state in {"running", "frozen"}
        return self._usages.get(("instance", instance.full_name, resource)) if is_running else None

    def volumes_of(self, instance: Instance) -> dict[str, Usage]:
        """Return the fullest file systems of an instance besides its root, by their mount points."""
        own = [one for one in self._volumes if one.name == instance.full_name]
        return {one.path: one for one in own[:_MOST_VOLUMES]}

    def total(self, resource: Resource) -> Usage | None:
        """Return Ceph's usable space, or the sum of the CPU threads or the memory of the hosts that are up."""
        if resource == "storage":
            return self._usages.get(("cluster", "", "storage"))
        parts = [usage for node in self._found.topology.nodes if (usage := self.of_host(node.name, resource))]
        measured = [node for node in self._found.topology.nodes if self.of_host(node.name, "memory")]
        if not parts or len(parts) < len(measured):  # A host that has just returned has no rate of its CPU yet.
            return None
        used, available = sum(part.used for part in parts), sum(part.size or 0 for part in parts)
        return Usage("cluster", "", resource, used, available)

    def running_on(self, host: str | None = None) -> int:
        """Return the number of running instances on a host, or on all hosts."""
        return sum(one.state == "running" and host in {None, one.host} for one in self.instances)

    def last_backup(self, instance: Instance) -> datetime | None:
        """Return the time of an instance's last backup, unless that is of an earlier instance with the same name."""
        time = self._backups.get(instance.full_name)
        return None if time and instance.created and time < instance.created else time

    def memory_remark(self) -> Remark | None:
        """Say whether the instances still fit if a host fails, or nothing if no other host could take them."""
        if short := [one.host for one in self._found.findings if one.issue == SHORT.name]:
            return Remark(f"The instances do not fit if {' or '.join(short)} fails.", is_warning=True)
        report = self._found.conditions.get("instances")
        return Remark("The instances still fit if a host fails.") if report and ENOUGH_MEMORY in report.detail else None

    def storage_remark(self) -> Remark | None:
        """Say when the storage will be full at the present rate."""
        space = self.total("storage")
        trend = next((fact for fact in self._found.activity if isinstance(fact, StorageTrend)), None)
        if not (space and space.size and self.total("memory")):
            return None
        if trend is None:
            return Remark("A forecast needs the figures of an hour.")
        period = f"the last {duration(trend.seconds).removeprefix('1 ')}"
        if trend.share_per_day <= 0:
            return Remark(f"The data has not grown in {period}.")
        left = _DAY * (1 - space.used / space.size) / trend.share_per_day
        if left > _FAR_AWAY:
            return Remark(f"At the rate of {period}, the space lasts for more than {duration(_FAR_AWAY)}.")
        return Remark(f"At the rate of {period}, it is full in about {duration(left)}.", is_warning=left < _FULL_SOON)


def duration(seconds: float) -> str:
    """Describe a period in its largest unit of which it has at least two, but at least in hours.

    >>> [duration(hours * 3600) for hours in (0.2, 47, 167, 2000, 20000)]
    ['1 hour', '47 hours', '7 days', '3 months', '2 years']
    """
    units = (("year", _YEAR), ("month", _MONTH), ("day", _DAY))
    unit, length = next(((unit, length) for unit, length in units if seconds >= 2 * length), ("hour", 3600))
    count = max(1, round(seconds / length))
    return f"{count} {unit}{'' if count == 1 else 's'}"


def percent(share: float) -> str:
    """Format a share as a whole percentage.

    >>> percent(0.256)
    '26 %'
    """
    return f"{100 * share:.0f} %"
