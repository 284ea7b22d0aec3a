"""Run all of meshctl's services in the C locale, as its commands over SSH do.

systemd passes the host's language to every service. In a language with a decimal comma, awk compares numbers as text,
and programs translate the messages that the agents parse.

One drop-in applies to every service whose name begins with `meshctl-`, including transient ones (systemd.unit(5)). The
unit files therefore need no setting of their own, and a running service gets the locale at its next start.
"""

from meshctl.host.base import Host, text
from meshctl.host.managed import HEADER
from meshctl.services.systemd.removal import give_back, present

from .clock import SERVICE

DIRECTORY = "/etc/systemd/system/meshctl-.service.d"
DROP_IN = f"{DIRECTORY}/locale.conf"
_SETTING = "LC_ALL=C"
FILES = {DROP_IN: text(f"# {HEADER}\n[Service]\nEnvironment={_SETTING}\n")}


async def is_loaded(host: Host) -> bool:
    """Return whether the clock's service, which every host has, already has the locale.

    NeedDaemonReload cannot tell this, because systemd 252 does not notice a new drop-in directory.
    """
    environment = await host.query(["systemctl", "show", "-P", "Environment", SERVICE])
    return _SETTING in environment.stdout.split()


async def load_drop_in(host: Host) -> None:
    """Make systemd read the drop-in."""
    await host.run(["systemctl", "daemon-reload"], reason="meshctl's services would start in the host's language")


async def remove_drop_in(host: Host, *, reason: str) -> None:
    """Delete the drop-in, and its directory unless the operator has added files to it."""
    if await present(host, DIRECTORY):
        await give_back(host, [DROP_IN], reason=reason)
