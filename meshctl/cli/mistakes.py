"""Name the command that was meant, for the mistakes that the habits of other tools suggest."""

import re

import click

from meshctl.cli import guest_commands

_COMMANDS = {
    "apply": "bootstrap",
    "deploy": "bootstrap",
    "up": "bootstrap",
    "install": "bootstrap",
    "diff": "plan",
    "check": "validate",
    "benchmark": "certify",
    "drain": "evacuate",
    "version": "--version",
    "help": "--help",
    "restart": "instance restart NAME",
    "delete": "instance delete NAME",
}
_INSTANCE_COMMANDS = {"reboot": "instance restart NAME", "remove": "instance delete NAME", "rm": "instance delete NAME"}
_DRY_RUN = "`meshctl plan` shows what would change."
_NEW_HOST = "Write the host and its address under `nodes` in the topology, and then run `meshctl add NODE`."
_OPTIONS = {
    "bootstrap": dict.fromkeys(("--dry-run", "--check", "-n"), _DRY_RUN),
    "add": dict.fromkeys(("--host", "--address"), _NEW_HOST),
    "validate": dict.fromkeys(("-f", "--file"), "Pass the file without an option: `meshctl validate FILE`."),
}
_JSON = "Pass `-o json`."
_UNKNOWN_COMMAND = re.compile(r"No such command '([^']*)'")
_FILES = {
    "import": (r".*\.(ov[af]|vmdk|qcow2|vdi|vhdx?|raw|img|(vma|tar)(\.\w+)?)", "import a guest", "instance import"),
    "restore": (r".*\.age|restic:.*", "restore a backup", "restore-backup"),
}


def hint(error: click.ClickException) -> str:
    """Return the advice for an unknown command, option or argument, or ""."""
    if not (isinstance(error, click.UsageError) and error.ctx):
        return ""
    if isinstance(error, click.NoSuchOption):
        return {"--json": _JSON, **_OPTIONS.get(error.ctx.info_name or "", {})}.get(error.option_name, "")
    if isinstance(error, click.BadParameter) and error.param and "--output" in error.param.opts:
        has_out = any("--out" in one.opts for one in error.ctx.command.params)
        return "To choose where the files go, pass `--out`." if has_out else ""
    if error.ctx.info_name == "init" and "unexpected extra argument" in error.message:
        return "To name the cluster, pass `--name NAME`."
    return _command_hint(error.message, error.ctx)


def _command_hint(error: str, ctx: click.Context) -> str:
    unknown, below_instance = _UNKNOWN_COMMAND.match(error), ctx.info_name == "instance"
    if not unknown or (ctx.parent and not below_instance):
        return ""
    if meant := (_INSTANCE_COMMANDS if below_instance else _COMMANDS).get(unknown[1]):
        return f"The command for that is `meshctl {meant}`."
    advice = guest_commands.unknown_command_advice(unknown[1], below_instance=below_instance)
    if unknown[1] == "logs" and not below_instance:
        return f"`meshctl why` tells what happened in the cluster. {advice}"
    return advice


def message(error: click.ClickException) -> str:
    """Return the text of a usage error. If there is a hint, click's guess from the spelling is left out."""
    text = error.format_message()
    return re.sub(r" \(?(Did you mean|Possible options).*", "", text) if hint(error) else text


def check_words(ctx: click.Context, words: list[str]) -> None:
    """Raise UsageError if an argument is a file for another command."""
    if ctx.parent and not ctx.parent.parent and (rule := _FILES.get(ctx.info_name or "")):
        pattern, purpose, command = rule
        for word in (one for one in words if re.fullmatch(pattern, one)):
            raise click.UsageError(f"To {purpose}, run `meshctl {command} {word}`.", ctx)


def host_as_topology(ctx: click.Context, name: str) -> click.UsageError:
    """Return the error for a host's name where a command takes only a topology."""
    flags = [flag for one in ctx.command.params for flag in one.opts if flag in {"--node", "--nodes"}]
    advice = f" To select that host, pass {flags[0]} {name}." if flags else ""
    if ctx.info_name == "shutdown":
        advice = f" To switch off one host, run `meshctl evacuate {name}`, and then `poweroff` on that host."
    return click.UsageError(f"{name} is a host, but `{ctx.command_path}` acts on the whole cluster.{advice}", ctx)
