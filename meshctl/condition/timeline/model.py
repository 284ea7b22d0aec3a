"""The finished timeline. It is the JSON output of `why`, and is stored in support archives."""

from typing import Literal, Self

from pydantic import AwareDatetime, BaseModel

from meshctl.errors import UsageError


class Entry(BaseModel, frozen=True):
    """One sentence of the timeline."""

    at: AwareDatetime
    text: str
    count: int
    last_at: AwareDatetime
    evidence: tuple[str, ...]
    """The log messages of the first occurrence."""
    instances: tuple[str, ...] = ()
    """The instances that the sentence names."""
    expected: bool = False
    """Whether this is a normal step of a successful run, which `why` prints only with -v."""

    @property
    def sentence(self) -> str:
        """The text, with the number of occurrences if there are several."""
        repeats = f" ({self.count} times, last on {self.last_at.astimezone():%a at %H:%M:%S})"
        return f"{self.text}{repeats if self.count > 1 else ''}."


class Incident(BaseModel, frozen=True):
    """A first cause with its consequences."""

    kind: str
    category: Literal["fault", "action"]
    cause: Entry
    consequences: tuple[Entry, ...]
    doubts: tuple[str, ...]
    """The sentences that say what the logs do not settle."""
    hosts: tuple[str, ...]
    instances: tuple[str, ...]
    blocks_storage: bool
    """Whether Ceph blocked I/O, which can affect any instance."""

    def of_instances(self, names: set[str]) -> Self:
        """Return the incident with all consequences for these instances visible, and none for other instances."""
        kept = (
            one.model_copy(update={"expected": False}) if one.instances else one
            for one in self.consequences
            if not one.instances or names.intersection(one.instances)
        )
        return self.model_copy(update={"consequences": tuple(kept)})


class Timeline(BaseModel, frozen=True):
    """The incidents of a period, oldest first."""

    cluster: str
    since: AwareDatetime
    until: AwareDatetime
    incidents: tuple[Incident, ...]
    notes: tuple[str, ...]
    """The sentences that describe missing logs and corrected clocks."""
    hosts_read: tuple[str, ...]
    instances: tuple[str, ...] | None
    """The instances that exist now, or None if Incus did not list them."""

    @property
    def summary(self) -> str:
        """A sentence with the number of faults."""
        if not self.hosts_read:
            return "No host's logs could be read."
        count = sum(one.category == "fault" for one in self.incidents)
        return f"The logs show {count or 'no'} fault{'' if count == 1 else 's'}."

    def starting_at(self, since: AwareDatetime) -> Self:
        """Return the timeline without the incidents whose last entry is older than `since`."""
        kept = (one for one in self.incidents if any(e.last_at >= since for e in (one.cause, *one.consequences)))
        return self.model_copy(update={"since": max(since, self.since), "incidents": tuple(kept)})

    def of_instance(self, name: str) -> Self:
        """Return the incidents that affected NAME in any project, or PROJECT/NAME. Raises UsageError if unknown."""
        known = {*(self.instances or ()), *(instance for one in self.incidents for instance in one.instances)}
        selected = {one for one in known if name in {one, f"default/{one}", one.rpartition("/")[2]}}
        if not selected and self.instances is not None:
            advice = "Run `incus list --all-projects` for the names. For a deleted instance, pass an earlier --since."
            raise UsageError(f"there is no instance {name} in the cluster or its timeline", advice=advice)
        affecting = (one for one in self.incidents if one.blocks_storage or selected.intersection(one.instances))
        kept = (one.of_instances(selected) for one in affecting)
        unlisted = ("Incus did not list its instances, so failures of this instance's host may be missing.",)
        notes = self.notes + (unlisted if self.instances is None else ())
        return self.model_copy(update={"incidents": tuple(kept), "notes": notes})
