"""Choose the instances, volumes, file systems and buckets that a backup saves."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field

from meshctl.contract.backup import Omission

from .incus.catalog import Item
from .incus.dependencies import attached_volumes


@dataclass
class Selection:
    """The names in `--only` and `--exclude`, and the kinds of data in `--without`."""

    only: Collection[str] = ()
    exclude: Collection[str] = ()
    without: Collection[str] = ()
    seen: set[str] = field(default_factory=set)
    """The names about which it has been asked."""

    def __post_init__(self) -> None:
        self.only = {name.removeprefix("default/") for name in self.only}
        self.exclude = {name.removeprefix("default/") for name in self.exclude} - self.only

    def has(self, name: str) -> bool:
        self.seen.add(name)
        return name in self.only if self.only else name not in self.exclude

    def wants(self, omission: Omission) -> bool:
        """Return whether the owner expects this data in the backup."""
        if omission.kind in self.without:
            return False
        if not omission.guest:
            return not self.only
        return self.has(omission.guest) or any(name in self.only for name in omission.users)

    def guests(self, items: Sequence[Item]) -> dict[Item, list[Item]]:
        """Return each selected instance or volume with all that it needs. Volumes follow their instances."""
        attached = {one: attached_volumes(one, items) for one in items if one.kind == "instance"}
        chosen = {
            one: [one, *(volume for volume in volumes if volume.full_name not in self.exclude)]
            for one, volumes in attached.items()
            if self.has(one.full_name)
        }
        needed, used = ({one for own in group.values() for one in own} for group in (chosen, attached))
        for one in (one for one in items if one.kind == "volume"):
            if (self.has(one.full_name) and (self.only or one not in used)) or one in needed:
                chosen[one] = [one]
        return chosen
