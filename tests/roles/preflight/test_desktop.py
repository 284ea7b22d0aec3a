"""A desktop gets a note until suspend is disabled. The real script runs against stand-ins for systemd's commands."""

import os
import subprocess

import pytest

from meshctl.roles.preflight.checks import DISABLE_SUSPEND, system_notes
from meshctl.roles.preflight.parse import host_facts
from meshctl.roles.preflight.role import SCRIPT

SYSTEMCTL = """#!/bin/sh
case $* in
*is-active*display-manager*) [ "$DESKTOP" ] ;;
*LoadState*) printf 'loaded\\n\\n%s\\n' "${SUSPEND_TARGET:-loaded}" ;;
*Id*) echo "$DESKTOP" ;;
esac
"""
SYSTEMD_ANALYZE = """#!/bin/sh
printf '[Sleep]\\n#AllowSuspend=yes\\n%s\\n' "$SLEEP_CONF"
"""


@pytest.mark.parametrize(
    ("host", "noted"),
    [
        ({}, False),
        ({"DESKTOP": "gdm.service"}, True),
        ({"DESKTOP": "gdm.service", "SUSPEND_TARGET": "masked"}, False),
        ({"DESKTOP": "gdm.service", "SLEEP_CONF": "AllowSuspend=no"}, False),
        ({"DESKTOP": "gdm.service", "SLEEP_CONF": "AllowSuspend=no\nAllowSuspend=yes"}, True),
        ({"DESKTOP": "gdm.service", "SLEEP_CONF": "AllowSuspendThenHibernate=no"}, True),
    ],
)
def test_a_desktop_that_can_suspend_gets_a_note(tmp_path, host, noted):
    for name, script in {"systemctl": SYSTEMCTL, "systemd-analyze": SYSTEMD_ANALYZE}.items():
        (tmp_path / name).write_text(script)
        (tmp_path / name).chmod(0o755)
    environment = {**host, "LC_ALL": "C", "PATH": f"{tmp_path}:{os.environ['PATH']}"}
    facts = host_facts(subprocess.check_output(["/bin/sh", "-s"], input=SCRIPT, env=environment).decode())
    notes = [note for note in system_notes(facts) if "gdm.service" in note and DISABLE_SUSPEND in note]
    assert bool(notes) is noted
