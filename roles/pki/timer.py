"""The timer with which each host renews the certificates of Incus, the status page and S3."""

from pathlib import Path

from meshctl.host.base import Files, Host, text
from meshctl.services import page_server, tls
from meshctl.services.systemd import resident
from meshctl.services.systemd.removal import give_back
from meshctl.services.templates import environment, program

TIMER = "meshctl-certificates.timer"
SERVICE = "meshctl-certificates.service"
SCRIPT = "/usr/local/lib/meshctl/renew-certificates"

_PROGRAM = program(Path(__file__).with_name("renew.sh"))


def files() -> Files:
    """Return the script and its units."""
    templates = environment(__package__)
    service = templates.get_template("service.j2").render(script=SCRIPT, https=tls.HTTPS_FOLDER, page=page_server.UNIT)
    return {
        SCRIPT: text(_PROGRAM, mode=0o755),
        resident.unit_file(SERVICE): text(service),
        resident.unit_file(TIMER): text(templates.get_template("timer.j2").render()),
    }


async def converge(host: Host) -> None:
    """Install and start the timer."""
    await resident.keep_running(host, TIMER, files())


async def remove(host: Host, reason: str) -> None:
    """Stop the timer, and delete its files."""
    await resident.retire(host, TIMER, SCRIPT, reason=reason)
    await give_back(host, [resident.unit_file(SERVICE)], reason=reason)
