"""A timer and the service that it starts are installed together."""

import pytest

from meshctl.host.base import text
from meshctl.host.fake import FakeHost
from meshctl.services.systemd.resident import keep_running, unit_file

FILES = {unit_file(name): text("[Unit]\n") for name in ("job.timer", "job.service", "job@.service")}
SHOWN = """Id=job.timer
ActiveState=active
UnitFileState=enabled
NeedDaemonReload=no

Id=job.service
ActiveState=inactive
UnitFileState=static
NeedDaemonReload={}
"""


@pytest.mark.parametrize(("is_stale", "commands"), [("yes", ["systemctl daemon-reload"]), ("no", [])])
async def test_the_service_of_a_timer_is_loaded_after_an_interrupted_run(is_stale, commands):
    host = FakeHost().on("sh -c *").on("systemctl daemon-reload").on("* job.timer job.service", SHOWN.format(is_stale))
    host.files |= FILES
    await keep_running(host, "job.timer", FILES)
    assert host.ran == commands
