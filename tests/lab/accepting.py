"""Let the topologies of lab tests accept all risks, because most labs have no backup, no alerts and few disks.

A test of a refusal or of a missing safeguard writes the key `accept` itself, if necessary as an empty list.
"""

import os
import re
import shutil
from pathlib import Path

from meshctl.topology.lint.rules import risk_names

ROOT = Path(__file__).resolve().parents[2]
_COPIES = ROOT / "build/accepting"


def accept_all_risks(file: Path) -> None:
    """Add the key `accept` to a topology that lacks it."""
    text = file.read_text(errors="surrogateescape")
    if re.search("(?m)^cluster:", text) and not re.search("(?m)^accept:", text):
        file.write_text(f"{text.rstrip()}\naccept: [{', '.join(risk_names())}]\n", errors="surrogateescape")


def writable_topology(name: str) -> str:
    """Return the name of a file that a test may change. A file of the repository is copied with its neighbours."""
    file = ROOT / name
    if not (file.is_file() and any(file.is_relative_to(ROOT / directory) for directory in ("topologies", "tests"))):
        return name
    copy = _COPIES / str(os.getpid()) / file.relative_to(ROOT)
    if not copy.exists():
        copy.parent.mkdir(parents=True, exist_ok=True)
        for neighbour in file.parent.iterdir():
            if neighbour.is_file() and neighbour.suffix != ".py":
                shutil.copy(neighbour, copy.parent)
    return str(copy)


def accepting(argument: str) -> str:
    """Return an argument of meshctl. If it names a topology, the result names one that accepts all risks."""
    if not (argument.endswith(".yaml") and (ROOT / argument).is_file()):
        return argument
    name = writable_topology(argument)
    accept_all_risks(ROOT / name)
    return name
