"""The TOPOLOGY argument, which may be omitted although other arguments follow it."""

import os
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from meshctl.cli import guest_commands, mistakes
from meshctl.errors import MeshctlError

if TYPE_CHECKING:
    from meshctl.topology import Topology

VARIABLE = "MESHCTL_TOPOLOGY"
FILE_NAME = "meshctl.yaml"

_ARCHIVE_HEADER = b"age-encryption.org/"
_SECOND_ARGUMENTS = {
    **dict.fromkeys(("reboot", "evacuate", "restore", "power", "replace", "remove"), "a host"),
    "restore-backup": "a backup",
}
"""What follows the topology in the commands where a guest's name is a likely mistake."""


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
    advice = "To write a topology, run `meshctl discover` or `meshctl init`."
    if len(others := [*Path().glob("*.yaml"), *Path().glob("*.yml")]) == 1:
        advice = f"The only YAML file here is {others[0]}."
    raise click.UsageError(f"There is no {FILE_NAME} in this directory. Pass TOPOLOGY or set ${VARIABLE}. {advice}")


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
            if len(arguments) == len(words) == 1:
                _check_topology_word(ctx, words[0])
            elif len(arguments) > 1:
                _check_second_argument(ctx, words, arguments)
        if not ctx.resilient_parsing and not _starts_with_topology(words, arguments) and isinstance(opts, dict):
            words.insert(0, str(self._default_path()))
            for place, argument in enumerate(arguments[: len(words)]):
                opts[argument.name] = tuple(words[place:]) if argument.nargs < 0 else words[place]
        return super().handle_parse_result(ctx, opts, args)


def _check_topology_word(ctx: click.Context, word: str) -> None:
    """Raise UsageError if the word for the topology is no file, but lacks its suffix, or is a host or a guest."""
    for file in (f"{word}.yaml", f"{word}.yml"):
        if _is_name(word) and os.path.lexists(file):
            raise click.UsageError(f"There is no file {word}. Pass its whole name, {file}.", ctx)
    if not (_is_name(word) and os.path.lexists(default_topology())):
        return
    topology = _load(default_topology())
    if any(node.name == word for node in topology.nodes):
        raise mistakes.host_as_topology(ctx, word)
    _refuse_guest(ctx, topology, word, "a topology")


def _checked_path(ctx: click.Context, _param: click.Parameter, path: Path | None) -> Path | None:
    if path and not ctx.resilient_parsing:
        _check_topology_word(ctx, str(path))
    return path


def _check_second_argument(ctx: click.Context, words: list[str], arguments: list[click.Argument]) -> None:
    """Raise UsageError if the word for a host or a backup is a guest of the topology, and no host."""
    expected = _SECOND_ARGUMENTS.get(ctx.command_path.partition(" ")[2])
    if not _starts_with_topology(words, arguments):
        words = [str(default_topology()), *words]
    # A topology in a pipe can be read only once.
    if expected and words[1:] and _is_name(words[1]) and os.path.isfile(words[0]):  # noqa: PTH113  (it never raises)
        try:
            topology = _load(Path(words[0]))
        except MeshctlError:  # The command reports why the topology is invalid.
            return
        if all(node.name != words[1] for node in topology.nodes):
            _refuse_guest(ctx, topology, words[1], expected)


def _refuse_guest(ctx: click.Context, topology: "Topology", word: str, expected: str) -> None:
    from meshctl.topology.instances import entries  # noqa: PLC0415  (importing it takes half a second)

    for entry in entries(topology.incus.instances):
        if str(entry) == word:
            path = None if topology.source == default_topology() else topology.source
            advice = guest_commands.guest_name_advice(ctx.info_name or "", entry, path)
            raise click.UsageError(f"{word} is a guest, but `{ctx.command_path}` expects {expected}. {advice}", ctx)


def _is_name(word: str) -> bool:
    """Return whether a word can be the name of a host or a guest, and is no file."""
    return "." not in word and ":" not in word and not os.path.lexists(word)


def _load(path: Path) -> "Topology":
    from meshctl.topology import load  # noqa: PLC0415  (importing it takes half a second)

    return load(path)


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
optional_topology_argument = click.argument(
    "topology", metavar="[TOPOLOGY]", required=False, type=click.Path(path_type=Path), callback=_checked_path
)
"""The only argument of a command that decides by itself whether it needs the default topology."""
