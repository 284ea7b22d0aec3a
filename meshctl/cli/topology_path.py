"""The TOPOLOGY argument, which may be omitted although other arguments follow it."""

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import click

from meshctl.cli import mistakes

VARIABLE = "MESHCTL_TOPOLOGY"
FILE_NAME = "meshctl.yaml"

_ARCHIVE_HEADER = b"age-encryption.org/"


def default_topology() -> Path:
    """Return the path of the topology that commands use if none is given. The file may not exist."""
    existing = (name for name in (FILE_NAME, "meshctl.yml") if os.path.lexists(name))
    return Path(os.environ.get(VARIABLE) or next(existing, FILE_NAME))


def existing_default_topology() -> Path:
    """Return the path of the default topology. Raises UsageError if there is no such file."""
    path = default_topology()
    if path.exists():
        return path
    if os.environ.get(VARIABLE):
        raise click.UsageError(f"${VARIABLE} names {path}, which does not exist. Correct it, or pass TOPOLOGY.")
    raise click.UsageError(
        f"There is no {FILE_NAME} in this directory. Pass TOPOLOGY or set ${VARIABLE}. "
        "To write a topology, run `meshctl discover` or `meshctl init`."
    )


class _TopologyArgument(click.Argument):
    """The first argument of a command. If it is omitted, the words on the command line belong to the others."""

    def __init__(self, names: list[str], *, must_exist: bool, **more: Any) -> None:
        super().__init__(names, required=False, metavar="[TOPOLOGY]", type=click.Path(path_type=Path), **more)
        self._default_path = existing_default_topology if must_exist else default_topology

    def handle_parse_result(
        self, ctx: click.Context, opts: Mapping[str, Any], args: list[str]
    ) -> tuple[Any, list[str]]:
        """Insert the default path before the other arguments, which click processes after this one."""
        arguments = [one for one in ctx.command.params if isinstance(one, click.Argument)]
        words = [word for one in arguments for word in _words(opts.get(one.name or ""))]
        if not ctx.resilient_parsing:
            mistakes.check_words(ctx, words)
            if len(arguments) == len(words) == 1 and _is_host(words[0]):
                raise mistakes.host_as_topology(ctx, words[0])
        if not ctx.resilient_parsing and not _starts_with_topology(words, arguments) and isinstance(opts, dict):
            words.insert(0, str(self._default_path()))
            for place, argument in enumerate(arguments[: len(words)]):
                opts[argument.name] = tuple(words[place:]) if argument.nargs < 0 else words[place]
        return super().handle_parse_result(ctx, opts, args)


def _is_host(word: str) -> bool:
    """Return whether a word is no file, but a host of the default topology."""
    if "." in word or os.path.lexists(word) or not os.path.lexists(default_topology()):
        return False
    from meshctl.topology import load  # noqa: PLC0415  (importing it takes half a second)

    return any(node.name == word for node in load(default_topology()).nodes)


def _words(value: object) -> tuple[str, ...]:
    """Return the words that click has assigned to an argument."""
    if isinstance(value, tuple):
        return value
    return (value,) if isinstance(value, str) else ()


def _starts_with_topology(words: list[str], arguments: list[click.Argument]) -> bool:
    """Return whether the first word is a topology. The file is looked at only if the number of words is ambiguous."""
    if not words or words[0].startswith("restic:"):
        return False
    first = Path(words[0])
    if first.suffix in {".yaml", ".yml"} or (len(words) == len(arguments) and arguments[-1].nargs > 0):
        return True
    return len(words) > sum(one.required for one in arguments) and _may_be_topology(first)


def _may_be_topology(path: Path) -> bool:
    """Return whether a word is a topology, and not a node, a NIC or an archive."""
    try:
        if not path.exists():  # Some commands accept a topology that does not exist.
            return not (default_topology().exists() or ":" in str(path) or path.suffix == ".age")
        if not path.is_file():
            return not path.is_dir()
        with path.open("rb") as file:
            return file.read(len(_ARCHIVE_HEADER)) != _ARCHIVE_HEADER
    except OSError:  # The command reports why the file cannot be read.
        return True


topology_argument = click.argument("topology", cls=_TopologyArgument, must_exist=True)
future_topology_argument = click.argument("topology", cls=_TopologyArgument, must_exist=False)
"""The argument of the commands that also work without the file."""
