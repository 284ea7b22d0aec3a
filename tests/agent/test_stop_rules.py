"""How often and how long a guest is asked to shut down before it is killed."""

import pytest

from meshctl.agent.instances import marks, moving
from meshctl.agent.instances.moving import LIVE, START, Stop
from tests.fakes.incus_daemons import IncusDaemons


class DeafGuest(IncusDaemons):
    """An Incus with a machine that only a forced stop ends. `requests` has the body and the timeout of each request."""

    def __init__(self, shutdown_seconds, *, running=True):
        super().__init__()
        self.requests = []
        config = {"boot.host_shutdown_timeout": str(shutdown_seconds)}
        self.add("vm", "node1", vm=True, running=running, config=config)

    def incus(self, method, path, body=None, seconds=0):
        if method == "PUT":
            self.requests.append((body, seconds))
            self.answer(body)
        return super().incus(method, path, body, seconds)

    def answer(self, body):
        if not body["force"]:
            raise OSError("context deadline exceeded")

    @property
    def machine(self):
        (machine,) = moving.read_inventory(self).on("node1")
        return machine


@pytest.mark.parametrize(("seconds", "timeouts"), [(20, [20]), (59, [59]), (101, [35, 33, 33])])
def test_a_guest_is_killed_after_requests_that_add_up_to_its_timeout(seconds, timeouts):
    daemons = DeafGuest(seconds)
    assert moving.stop(daemons, daemons.machine) == Stop(killed=True)
    *asked, (killing, _) = daemons.requests
    assert [(body["timeout"], waited) for body, waited in asked] == [(one, one + START) for one in timeouts]
    assert killing == {"action": "stop", "force": True}


def test_a_stopped_guest_is_not_marked_to_be_started():
    daemons = DeafGuest(60, running=False)
    assert moving.stop(daemons, daemons.machine) == Stop()
    assert (daemons.requests, marks.START in daemons.machine.config) == ([], False)


def test_a_guest_that_stops_while_the_request_fails_is_not_killed():
    def stop_and_fail(_body):
        daemons.running.discard("vm")
        raise OSError("the connection was reset")

    daemons = DeafGuest(90)
    daemons.answer = stop_and_fail
    assert moving.stop(daemons, daemons.machine) == Stop()
    assert len(daemons.requests) == 1


@pytest.mark.parametrize(
    ("mode", "force", "stateful", "waited"), [("force-stop", True, False, START), ("stateful-stop", False, True, LIVE)]
)
def test_a_forced_or_stateful_stop_gets_the_whole_timeout(mode, force, stateful, waited):
    daemons = DeafGuest(90)
    daemons.answer = lambda _body: None
    assert moving.stop(daemons, daemons.machine, mode) == Stop()
    assert daemons.requests == [({"action": "stop", "force": force, "stateful": stateful, "timeout": 90}, 90 + waited)]
