"""Raw SQL is repeated while Incus' database is busy, from the controller and on a host."""

import pytest

from meshctl.agent.system import System
from meshctl.errors import CommandError
from meshctl.host.fake import FakeHost
from meshctl.services.incus import database

BUSY = "Error: Failed to exec query: database is locked"


async def test_the_controller_repeats_statements_while_the_database_is_locked():
    host = FakeHost("node1")
    host.on("incus query *", status=1, stderr=BUSY, then=lambda: host.on("incus query *"))
    await database.execute(host, "DELETE FROM config", reason="a test")
    assert len(host.ran) == 2


async def test_the_controller_does_not_repeat_after_another_error():
    host = FakeHost("node1").on("incus query *", status=1, stderr="Error: no such table")
    with pytest.raises(CommandError, match="no such table"):
        await database.execute(host, "DELETE FROM nothing", reason="a test")
    assert len(host.ran) == 1


def failing(*errors, slow=1):
    """Return daemons whose Incus raises these errors and then answers."""
    daemons, left = System(slow), list(errors)

    def incus(*_):
        if left:
            raise OSError(left.pop(0))
        return {"Results": [{"rows": [[1]]}]}

    daemons.incus = incus
    return daemons


def test_a_service_on_a_host_repeats_statements_while_the_database_is_locked():
    assert failing(BUSY, BUSY).sql("SELECT 1") == [[[1]]]


@pytest.mark.parametrize(("error", "slow"), [("no such table", 1), (BUSY, 0)])
def test_a_service_on_a_host_gives_up_after_another_error_or_its_deadline(error, slow):
    with pytest.raises(OSError, match=error):
        failing(error, slow=slow).sql("SELECT 1")
