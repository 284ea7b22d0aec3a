"""Generate the manual page meshctl(1) in roff from the click commands."""

import inspect
import re
from collections.abc import Iterable, Iterator

import click

from meshctl import __version__
from meshctl.cli.helptext import examples_of, walk_commands

_REFERENCE = {
    "EXIT STATUS": {
        "0": "The command succeeded, or there was nothing to do.",
        "1": "An error occurred, the command line is invalid, or you did not confirm.",
        "2": "`meshctl plan` found changes and no problems.",
        "3": "The topology file is invalid.",
        "4": "A step or a health check failed, or the cluster is degraded or broken.",
        "5": "Another run holds the cluster lock, or this run lost the lock.",
        "6": "The operation was refused because it would destroy data or cause an outage.",
        "130": "The command was interrupted. Run it again to resume.",
    },
    "ENVIRONMENT": {
        "COLUMNS": "The width at which output to a terminal is wrapped.",
        "MESHCTL_AGE_IDENTITY": "The default for --age-identity.",
        "MESHCTL_TOPOLOGY": "The topology that is used if the command line names none.",
        "NO_COLOR": "If this variable is not empty, output has no colours.",
        "SSH_AUTH_SOCK": "The socket of the SSH agent.",
        "XDG_STATE_HOME": "The directory that is used instead of ~/.local/state.",
    },
    "FILES": {
        "./meshctl.yaml": "The topology that is used if neither the command line nor the environment names one.",
        "~/.local/state/meshctl/CLUSTER/": "The state directory, with the cluster's CA, SSH host keys and run logs.",
        "~/.ssh/config": "The SSH configuration that is used to connect to the hosts.",
    },
}
_ESCAPES = str.maketrans(
    {"\\": r"\e", "-": r"\-", "'": r"\(aq", '"': r"\(dq", "~": r"\(ti", "^": r"\(ha", "…": "...", "\b": ""}
)


def manual_page(root: click.Command) -> str:
    """Return the manual page. It has no date and depends only on the source code, so builds are reproducible."""
    context = click.Context(root, info_name="meshctl", **root.context_settings)
    return "".join(f"{line}\n" for line in (*_introduction(context), *_commands(context), *_reference()))


def _introduction(context: click.Context) -> Iterator[str]:
    root = context.command
    yield f'.TH MESHCTL 1 "" "meshctl {__version__}" "User Commands"'
    yield from (".nr HY 0", ".nh", ".ds AD l", ".ad l")  # Disable hyphenation and justification.
    yield from (".SH NAME", r"meshctl \- build and operate a cluster of directly cabled Linux hosts")
    yield from (".SH SYNOPSIS", _synopsis(context))
    yield from (".SH DESCRIPTION", _description(root), *_examples(root))
    yield from (".SH OPTIONS", *_options(root.get_params(context), context))


def _commands(parent: click.Context) -> Iterator[str]:
    headings = {commands[0]: task for task, commands in getattr(parent.command, "tasks", {}).items()}
    for context in walk_commands(parent):
        command = context.command
        if command in headings:
            yield f'.SH "COMMANDS: {headings[command].upper()}"'
        yield from (f'.SS "{_escape(context.command_path)}"', _synopsis(context), ".PP", _description(command))
        yield from _options(command.params, context)
        yield from _examples(command)


def _reference() -> Iterator[str]:
    for heading, entries in _REFERENCE.items():
        yield f'.SH "{heading}"'
        yield from _definitions(entries.items())
    yield from ('.SH "SEE ALSO"', ".BR incus (1),", ".BR vtysh (1),", ".BR ssh_config (5),", ".BR ceph (8)")


def _synopsis(context: click.Context) -> str:
    return _escape(" ".join([f"`{context.command_path}`", *context.command.collect_usage_pieces(context)]))


def _description(command: click.Command) -> str:
    return "\n.PP\n".join(map(_escape, inspect.cleandoc(command.help or "").split("\n\n")))


def _options(parameters: Iterable[click.Parameter], context: click.Context) -> Iterator[str]:
    options = (parameter for parameter in parameters if isinstance(parameter, click.Option))
    return _definitions(record for option in options if (record := option.get_help_record(context)))


def _definitions(entries: Iterable[tuple[str, str]]) -> Iterator[str]:
    for term, description in entries:
        yield from (".TP", _escape(f"`{term}`"), _escape(description))


def _examples(command: click.Command) -> Iterator[str]:
    if lines := examples_of(command):
        yield from (".PP", "Examples:" if len(lines) > 1 else "Example:", ".RS 2", ".EX")
        yield from (*map(_escape, lines), ".EE", ".RE")


def _escape(text: str) -> str:
    """Convert text to one line of ASCII roff. Text in backticks becomes bold."""
    line = " ".join(text.translate(_ESCAPES).split())
    line = re.sub(r"`([^`]*)`", r"\\fB\1\\fR", line)
    line = "".join(character if character.isascii() else rf"\[u{ord(character):04X}]" for character in line)
    return rf"\&{line}" if line.startswith(".") else line
