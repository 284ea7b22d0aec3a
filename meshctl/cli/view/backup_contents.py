# ruff: noqa: PLC0415  (imports happen where they are needed)
"""Show what a backup contains and what it lacks, as text or as JSON."""

from collections.abc import Iterator
from dataclasses import asdict
from typing import TYPE_CHECKING, Any

from meshctl.cli.view.output import one_line
from meshctl.cli.view.tables import columns
from meshctl.cli.view.wrapping import echo

if TYPE_CHECKING:
    from meshctl.backup.archives.archive import Contents
    from meshctl.backup.archives.offsite import Location
    from meshctl.backup.envelope import DamagedError

LEFT_OUT = "not in the backup: "


def show_omissions(contents: "Contents") -> None:
    for line in contents.missing:
        echo(f"missing: {line}")
    for line in contents.left_out:
        echo(f"{LEFT_OUT}{one_line(line)}")


def warn_if_incomplete(path: "Location", contents: "Contents") -> "DamagedError | None":
    """Print what an incomplete archive lacks, and return its error. Return None for a complete archive."""
    from meshctl.backup.operations.restore import incomplete_error

    if not contents.missing:
        return None
    for line in contents.missing:
        echo(f"missing in the archive: {one_line(line)}", err=True)
    error = incomplete_error(path, contents)
    echo(f"warning: {error.message}. {error.advice}", err=True)
    return error


def lines(path: "Location", contents: "Contents") -> Iterator[str]:
    """Yield the text listing of a verified archive."""
    verdict = "INCOMPLETE" if contents.missing else "intact"
    yield f"{path} is {verdict}: {contents.cluster}, {contents.at}, by {contents.by}"
    rows = [
        [member.name, str(member.size), member.sha256[:12]]
        for member in contents.members
        if not member.name.endswith((".diff.gz", ".part.gz"))
    ]
    yield columns(sorted(rows))
    if contents.stamp:
        base = f", containing the changes since the archive of {contents.base}" if contents.base else ""
        yield f"and {len(contents.members) - len(rows)} chunks of volume data{base}"
    yield from (f"missing: {line}" for line in contents.missing)
    yield from (f"{LEFT_OUT}{one_line(line)}" for line in contents.left_out)


def as_json(path: "Location | str", contents: "Contents") -> dict[str, Any]:
    """Return the JSON output of `backup --verify`, without the `schema` key."""
    return {
        "ok": not contents.missing,
        "file": str(path),
        "cluster": contents.cluster,
        "at": contents.at,
        "by": contents.by,
        "complete": not contents.missing,
        "members": [asdict(one) for one in contents.members],
        "missing": list(contents.missing),
        "left_out": list(contents.left_out),
    }
