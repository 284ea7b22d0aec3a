"""Name the command that does something to a guest. Most of these commands belong to Incus."""

import shlex
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from meshctl.topology.instances import Entry

_INCUS_COMMANDS = {
    "start": "start NAME",
    "stop": "stop NAME",
    "pause": "pause NAME",
    "resume": "resume NAME",
    "list": "list",
    "ls": "list",
    "info": "info NAME",
    "top": "top",
    "console": "console NAME",
    "logs": "console NAME --show-log",
    "exec": "exec NAME -- COMMAND",
    "shell": "exec NAME -- sh",
    "launch": "launch IMAGE NAME",
    "create": "create IMAGE NAME",
    "snapshot": "snapshot create NAME",
    "copy": "copy NAME NEW-NAME",
    "clone": "copy NAME NEW-NAME",
    "move": "move NAME --target HOST",
    "migrate": "move NAME --target HOST",
    "config": "config show NAME",
    "file": "file push FILE NAME/PATH",
}
"""The arguments of `incus` for each word that is no command of meshctl."""
_ONLY_BELOW_INSTANCE = {"status": "info NAME", "show": "config show NAME", "shutdown": "stop NAME"}
"""More such words. Outside `meshctl instance`, they refer to the cluster."""

_MESHCTL_FORMS = {
    "why": ("show its incidents", "why{topology} --instance {name}"),
    "backup": ("save only this guest", "backup{topology} --out restic:REPOSITORY --only {name}"),
    "restore": ("restore it", "restore-backup{topology} BACKUP --only {name}"),
    "restore-backup": ("restore it", "restore-backup{topology} BACKUP --only {name}"),
    "reboot": ("restart it", "instance restart{topology} {name}"),
    "remove": ("delete it", "instance delete{topology} {name}"),
    "destroy": ("delete it", "instance delete{topology} {name}"),
}
"""For a command that was given a guest's name, the probable purpose and the meshctl command for it."""
_INCUS_FORMS = {
    "shutdown": ("shut it down", "stop", ""),
    "evacuate": ("move it", "move", " --target HOST"),
}
"""The same for Incus, with its subcommand and its further arguments."""
_WHERE = "on a host, or on any machine after `meshctl access`"


def unknown_command_advice(word: str, *, below_instance: bool) -> str:
    """Return the `incus` command for a word that was typed as a command of meshctl, or ""."""
    known = _INCUS_COMMANDS | _ONLY_BELOW_INSTANCE if below_instance else _INCUS_COMMANDS
    return f"Incus does that for a guest: run `incus {known[word]}` {_WHERE}." if word in known else ""


def guest_name_advice(command: str, entry: "Entry", topology: Path | None) -> str:
    """Return the right form for a command that was given a guest's name. `topology` is None for the default one."""
    if command in _MESHCTL_FORMS:
        purpose, form = _MESHCTL_FORMS[command]
        path = f" {shlex.quote(str(topology))}" if topology else ""
        return f"To {purpose}, run `meshctl {form.format(topology=path, name=entry)}`."
    if command == "power":
        return f"Run `{shlex.join(entry.command('start'))}` or `{shlex.join(entry.command('stop'))}` {_WHERE}."
    purpose, verb, arguments = _INCUS_FORMS.get(command, ("show its state", "info", ""))
    return f"To {purpose}, run `{shlex.join(entry.command(verb))}{arguments}` {_WHERE}."
