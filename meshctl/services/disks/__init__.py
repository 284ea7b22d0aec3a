"""Inspect disks (`facts.py`) and classify their contents (`verdict.py`) for all roles and for `discover`."""

from .emptying import empty
from .facts import LOOK, DiskFacts, Part, read_disks
from .label import Label
from .leftovers import has_mark, untagged_volumes, uuid_mark
from .measuring import SLOW, Speed, figures, fitness, meaning, measure, unmeasurable
from .smart import smart_faults
from .verdict import Verdict, describe, judge_disk, obstacle

__all__ = [
    "LOOK",
    "SLOW",
    "DiskFacts",
    "Label",
    "Part",
    "Speed",
    "Verdict",
    "describe",
    "empty",
    "figures",
    "fitness",
    "has_mark",
    "judge_disk",
    "meaning",
    "measure",
    "obstacle",
    "read_disks",
    "smart_faults",
    "unmeasurable",
    "untagged_volumes",
    "uuid_mark",
]
