# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The global options, and the arguments that several commands share."""

import inspect
import math
import shlex
import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal

import click
from click.core import ParameterSource

from meshctl.cli.helptext import HelpContext
from meshctl.cli.topology_path import default_topology
from meshctl.operations.operator import Operator

if TYPE_CHECKING:
    from click.shell_completion import CompletionItem

    from meshctl.engine.events import Event
    from meshctl.errors import HostError
    from meshctl.host.known_hosts import KnownHosts
    from meshctl.topology import Node, Topology


@dataclass(frozen=True)
class Options(Operator):
    """The values of the global options, and the terminal of the person who has given them."""

    output: Literal["table", "json"] = "table"
    verbose: int = 0
    began: float = field(default_factory=time.monotonic, compare=False)
    """The time on the monotonic clock at which the command line was read."""

    @property
    def json(self) -> bool:
        """Whether the command prints its result as a JSON object (`--output json`)."""
        return self.output == "json"

    def say(self, text: str) -> None:
        from meshctl.cli.view.wrapping import echo

        echo(text, err=True)

    def progress(self) -> "AbstractAsyncContextManager[Callable[[Event], None]]":
        from meshctl.cli.view.progress import progress

        return progress(verbose=self.verbose > 0)

    async def trust(self, cluster: str, errors: "Sequence[HostError]", known: "KnownHosts") -> "KnownHosts | None":
        from meshctl.cli.prompt.hostkeys import confirm_host_keys

        return await confirm_host_keys(cluster, errors, known)

    def line(self, command: str, topology: "Topology", arguments: str = "") -> str:
        """Return a meshctl command line for the operator to paste, including the current connection options."""
        words = ["meshctl"]
        if self.lab is not None:
            words.append(f"--lab={self.lab}" if self.lab else "--lab")
        if self.state_dir:
            words.append(f"--state-dir={self.state_dir}")
        if self.age_identity:
            words.append(f"--age-identity={self.age_identity}")
        if self.ssh_config:
            words.append(f"--ssh-config={self.ssh_config}")
        path = "" if topology.source == default_topology() else f" {shlex.quote(str(topology.source))}"
        return f"{shlex.join(words)} {command}{path}{arguments}"


def _store_option(ctx: click.Context, param: click.Parameter, value: Any) -> None:
    """Merge the value of a global option into the options that were parsed earlier."""
    before, source = ctx.obj or Options(), ctx.get_parameter_source(param.name or "")
    given = source is ParameterSource.COMMANDLINE or (source is ParameterSource.ENVIRONMENT and ctx.parent is None)
    if given and param.name == "verbose":
        value += before.verbose
    ctx.obj = ctx.find_root().obj = replace(before, **{str(param.name): value}) if given else before


def _after_lab(ctx: click.Context, _param: click.Parameter, begun: str) -> "list[CompletionItem]":
    """Return the shell completions after `--lab`: command names, or file names if a command was already given."""
    from click.shell_completion import CompletionItem

    if isinstance(ctx.command, click.Group):
        return ctx.command.shell_complete(ctx, begun)
    return [CompletionItem(begun, type="file")]


_FILE, _DIRECTORY = click.Path(path_type=Path, dir_okay=False), click.Path(path_type=Path, file_okay=False)
_OUTPUTS = click.Choice(["table", "json"])
_IDENTITY = "Decrypt the CA key and backups with this age identity (default: $MESHCTL_AGE_IDENTITY)."


class _Common(click.Option):
    """A global option. It is parsed first, so that errors in other options can be reported as JSON."""

    def __init__(self, *names: str, **more: Any) -> None:
        super().__init__(names, expose_value=False, is_eager=True, callback=_store_option, **more)

    def get_help_record(self, ctx: click.Context) -> tuple[str, str] | None:
        """Return the option's help entry for `meshctl --help`, and None for the help of a subcommand.

        The help of a subcommand lists only the names of the global options.
        """
        return None if ctx.parent else super().get_help_record(ctx)


COMMON = (
    _Common(
        "--lab",
        metavar="[=NAME]",
        shell_complete=_after_lab,
        help="Connect to the topology's running lab instead of real hosts.",
    ),
    _Common("-o", "--output", type=_OUTPUTS, default="table", show_default=True, help="Output format."),
    _Common("-v", "--verbose", count=True, help="Show every change, note and pending health check."),
    _Common("--log-file", type=_FILE, help="Also write the run log to this file."),
    _Common("--state-dir", type=_DIRECTORY, help="Directory for the CA, SSH host keys and run logs."),
    _Common("--age-identity", type=_FILE, envvar="MESHCTL_AGE_IDENTITY", help=_IDENTITY),
    _Common(
        "--ssh-config",
        type=_FILE,
        help="Use this file instead of ~/.ssh/config. With `none`, only the topology's SSH settings apply.",
    ),
)


class Group(click.Group):
    """A command group that keeps its commands in order and gives each of them the global options."""

    context_class = HelpContext

    def list_commands(self, ctx: click.Context) -> list[str]:
        """Return the command names in the order in which they were added."""
        return list(self.commands)

    def add_command(self, cmd: click.Command, name: str | None = None) -> None:
        """Register a command, and add the global options to its parameters and its help."""
        super().add_command(cmd, name)
        cmd.params += COMMON
        cmd.context_class = HelpContext
        names = ", ".join(option.opts[0] for option in COMMON)
        cmd.epilog = f"{inspect.cleandoc(cmd.epilog or '')}\n\nGlobal options (see `meshctl --help`): {names}"

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        """Find the subcommand, and replace `--lab` with `--lab=` in its arguments.

        Click also calls this method during shell completion.
        """
        name, command, rest = super().resolve_command(ctx, args)
        return name, command, spell_out_lab(command, rest) if command else rest


def spell_out_lab(command: click.Command, args: Sequence[str]) -> list[str]:
    """Replace a bare `--lab` with `--lab=`, so that click does not take the next word as the name of the lab."""
    options = [one for one in command.params if isinstance(one, click.Option) and not (one.is_flag or one.count)]
    valued = {name for one in options for name in one.opts} - {"--lab"}
    anywhere = command.context_settings.get("allow_interspersed_args", command.allow_interspersed_args)
    words: list[str] = []
    for i, word in enumerate(args):
        if i and args[i - 1] in valued:
            words.append(word)
        elif word == "--" or not (anywhere or word.startswith("-")):
            return [*words, *args[i:]]
        else:
            words.append("--lab=" if word == "--lab" else word)
    return words


class Seconds(click.FloatRange):
    """A parameter type for a duration in seconds, by default at most one day."""

    name = "number of seconds"

    def __init__(self, least: float, most: float = 86400) -> None:
        super().__init__(least, most)

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> float:
        """Convert the value to a float. Reject `nan`, which click's FloatRange would accept."""
        number = float(super().convert(value, param, ctx))
        if math.isnan(number):
            self.fail(f"{value!r} is not a number of seconds", param, ctx)
        return number


accept_new_option = click.option(
    "--accept-new-host-keys", "accept_new", is_flag=True, help="Accept and save unknown SSH host keys without asking."
)

node_argument = click.argument("node", metavar="NODE")


def node_named(topology: "Topology", name: str) -> "Node":
    """Return the node with the given name. Raises UsageError if there is none."""
    from meshctl.errors import UsageError

    for node in topology.nodes:
        if node.name == name:
            return node
    known = ", ".join(node.name for node in topology.nodes)
    raise UsageError(f"there is no node {name}", advice=f"The topology has these nodes: {known}.")


def select_nodes(topology: "Topology", names: Iterable[str]) -> "list[Node]":
    """Return the named nodes in topology order, or all nodes if `names` is empty.

    Raises UsageError for an unknown name.
    """
    wanted = [node_named(topology, name) for name in names]
    return [node for node in topology.nodes if node in wanted] if wanted else list(topology.nodes)
