"""Golden files: what a role renders for all hosts of a cluster, one listing per case, in `golden/` beside the test.

The first case stands whole. Each line belongs to the hosts whose numbers are in front of it, or to all:

        |interface eth1
    1   | ip ospf area 0.0.0.0 192.168.11.1
    23  | ip ospf area 0.0.0.0 192.168.11.2

Other cases are differences to an earlier one: `triangle-signed` to `triangle`, all else to the first; or whole where
that is shorter.
`UPDATE_GOLDEN=1 pytest …` rewrites them; read the diff before committing it.
"""

import os
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from difflib import SequenceMatcher, unified_diff
from pathlib import Path

import pytest

from meshctl.contract.role import Role
from meshctl.host.base import Files
from meshctl.services.systemd import agent
from meshctl.topology import Topology, load

TOPOLOGIES = Path(__file__).resolve().parents[2] / "topologies"
TITLE = re.compile(r".{4}\|[\w=\[]")
"""What names the place of a change: a file, a section, an interface."""


def topology(name: str) -> Topology:
    """An example topology: `triangle`, `five`, `ring` or `dual`."""
    return load(TOPOLOGIES / f"{name}.yaml")


def slowed(name: str, times: float) -> Topology:
    """The same on hosts that need so many times longer (`timeouts.slow`)."""
    mesh = topology(name)
    return replace(mesh, timeouts=mesh.timeouts.model_copy(update={"slow": times}))


def check(test_file: str, role: type[Role], cases: Mapping[str, Topology] | Sequence[str]) -> None:
    """Compare what `role` renders with the golden files beside `__file__`; a file without a case fails, too.

    Cases are topologies, or names of examples.
    """
    meshes = cases if isinstance(cases, Mapping) else {name: topology(name) for name in cases}
    folder = Path(test_file).parent / "golden"
    wanted = _told({name: listing(_texts(role(mesh))) for name, mesh in meshes.items()})
    if os.environ.get("UPDATE_GOLDEN"):
        _rewrite(folder, wanted)
    kept = {path.stem: path.read_text() for path in folder.glob("*.txt")}
    if changes := "\n".join(line for name in sorted({*wanted, *kept}) for line in _changes(name, kept, wanted)):
        pytest.fail(f"{role.name} renders other files; if that is right: UPDATE_GOLDEN=1\n{changes}", pytrace=False)


def _texts(role: Role) -> list[str]:
    return [as_text(role.render(node)) for node in role.topology.nodes]


def as_text(files: Files) -> str:
    """All files of a host, each under a line with its mode, owner and path."""
    parts = [
        f"=== {file.mode:04o} {file.owner}:{file.group} {path}{' (secret)' if file.secret else ''}\n"
        f"{file.content.decode()}"
        for path, file in sorted(files.items())
    ]
    return "\n".join(parts).replace(agent.archive()[0], "VERSION")


def listing(texts: Sequence[str]) -> list[str]:
    """The texts of several hosts in one, line by line; nothing is lost."""
    rows: list[tuple[str, str]] = []
    for number, text in enumerate(texts, 1):
        rows = list(_merged(rows, text.split("\n"), str(number)))
    everybody = "".join(str(number) for number in range(1, len(texts) + 1))
    return [f"{'' if whose == everybody else whose:4}|{line}" for whose, line in rows]


def difference(one: Sequence[str], other: Sequence[str]) -> Iterator[str]:
    """How `other` differs. Places count from the change before, so that a line more moves only one of them."""
    done = 0
    for kind, start, end, new, new_end in SequenceMatcher(None, one, other, autojunk=False).get_opcodes():
        if kind != "equal":
            title = next((line[5:] for line in reversed(one[:start]) if TITLE.match(line)), "the beginning")
            yield f"@@ {start - done} lines on, in {title}"
            yield from (f"-{line}" for line in one[start:end])
            yield from (f"+{line}" for line in other[new:new_end])
            done = end


def _merged(rows: Sequence[tuple[str, str]], lines: Sequence[str], number: str) -> Iterator[tuple[str, str]]:
    there = [line for _, line in rows]
    for kind, start, end, new, new_end in SequenceMatcher(None, there, lines, autojunk=False).get_opcodes():
        yield from ((whose + number if kind == "equal" else whose, line) for whose, line in rows[start:end])
        if kind != "equal":
            yield from ((number, line) for line in lines[new:new_end])


def _told(listings: Mapping[str, list[str]]) -> dict[str, str]:
    """The text of each golden file: a whole listing, or the difference to another case where that is shorter."""
    texts: dict[str, str] = {}
    for name, lines in listings.items():
        like = max((other for other in texts if name.startswith(other)), key=len, default=next(iter(listings)))
        differing = [f"compared with {like}.txt:", *difference(listings[like], lines)]
        texts[name] = "\n".join(differing if texts and len(differing) < len(lines) else lines) + "\n"
    return texts


def _changes(name: str, kept: Mapping[str, str], wanted: Mapping[str, str]) -> Iterator[str]:
    before, after = (texts.get(name, "").splitlines() for texts in (kept, wanted))
    return unified_diff(before, after, f"golden/{name}.txt", f"rendered for {name}", lineterm="")


def _rewrite(folder: Path, texts: Mapping[str, str]) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    for stale in folder.glob("*.txt"):
        stale.unlink()
    for name, content in texts.items():
        (folder / f"{name}.txt").write_text(content)
