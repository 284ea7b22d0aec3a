"""The service that makes Incus listen on an IP address that the host receives after Incus has started (`late.sh`)."""

from pathlib import Path

from meshctl.host.base import Files, text
from meshctl.host.managed import HEADER
from meshctl.services.templates import program

SCRIPT = "/usr/local/lib/meshctl/incus-api"
UNIT = "meshctl-incus-api.service"

_SERVICE = f"""\
# {HEADER}
[Unit]
Description=Opens Incus' address for clients when the host has it (meshctl)
After=incus.service
PartOf=incus.service

[Service]
ExecStart={SCRIPT}
Restart=on-failure
RestartSec=10

[Install]
WantedBy=incus.service
"""


def files() -> Files:
    """Return the script and its unit file, which are the same on every host."""
    script = program(Path(__file__).with_name("late.sh"))
    return {SCRIPT: text(script, mode=0o755), f"/etc/systemd/system/{UNIT}": text(_SERVICE)}
