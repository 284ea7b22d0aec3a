"""Name the command that was meant, for the mistakes that the habits of other tools suggest."""

import re

import click

_COMMANDS = {"apply": "bootstrap", "deploy": "bootstrap", "up": "bootstrap", "diff": "plan", "drain": "evacuate"}
_FILES = {
    "import": (r".*\.(ov[af]|vmdk|qcow2|vdi|vhdx?|raw|img|(vma|tar)(\.\w+)?)", "import a guest", "instance import"),
    "restore": (r".*\.age|restic:.*", "restore a backup", "restore-backup"),
}


def hint(error: click.ClickException) -> str:
    """Return the advice for an unknown command or option, or ""."""
    if isinstance(error, click.NoSuchOption) and error.ctx and error.ctx.info_name == "bootstrap":
        return "`meshctl plan` shows what would change." * (error.option_name in {"--dry-run", "--check", "-n"})
    at_top = isinstance(error, click.UsageError) and error.ctx and not error.ctx.parent
    meant = (name for word, name in _COMMANDS.items() if at_top and f"No such command '{word}'" in error.message)
    return "".join(f"The command for that is `meshctl {name}`." for name in meant)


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
