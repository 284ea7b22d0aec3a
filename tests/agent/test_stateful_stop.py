"""A machine whose state cannot be saved is shut down, and maintenance never cuts its power."""

import pytest

from meshctl.agent import mover, poweroff
from meshctl.agent.instances import moving
from tests.fakes.incus_daemons import IncusDaemons

REFUSAL = "Stateful stop and snapshots require the instance limits.memory be less than or equal to size.state"
SUSPENDED = {"cluster.evacuate": "stateful-stop", "boot.host_shutdown_action": "stateful-stop"}


class Machines(IncusDaemons):
    """An Incus with one machine on node1, which may be unable to save its state or may ignore the power button."""

    def __init__(self, *, saves_state=False, shuts_down=True):
        super().__init__()
        self.saves_state, self.shuts_down, self.requests = saves_state, shuts_down, []
        self.add("vm", "node1", vm=True, config=SUSPENDED)

    def incus(self, method, path, body=None, seconds=0):
        if method == "PUT":
            kind = next((key for key in ("stateful", "force") if body.get(key)), "clean")
            self.requests.append(kind)
            if not {"stateful": self.saves_state, "clean": self.shuts_down, "force": True}[kind]:
                raise OSError(f"Incus: {REFUSAL}" if kind == "stateful" else "context deadline exceeded")
        return super().incus(method, path, body, seconds)

    def handle(self, action):
        (machine,) = moving.read_inventory(self).on("node1")
        return mover.handle(self, action, machine.id)


@pytest.mark.parametrize("action", ["stop", "shut-down"])
def test_a_refused_stateful_stop_becomes_a_clean_shutdown_with_the_error(action):
    daemons = Machines()
    assert daemons.handle(action) == mover.Outcome(state_error=REFUSAL)
    assert daemons.requests == ["stateful", "clean"]


def test_a_saved_machine_is_not_shut_down():
    daemons = Machines(saves_state=True)
    assert (daemons.handle("stop"), daemons.requests) == (mover.Outcome(), ["stateful"])


@pytest.mark.parametrize("action", ["stop", "shut-down"])
def test_a_machine_that_ignores_the_shutdown_keeps_running(action):
    daemons = Machines(shuts_down=False)
    assert REFUSAL in daemons.handle(action).error
    assert ("force" in daemons.requests, "vm" in daemons.running) == (False, True)


@pytest.mark.parametrize(("shuts_down", "last"), [(True, "clean"), (False, "force")])
def test_a_host_that_powers_off_asks_the_guest_to_shut_down_first(shuts_down, last, caplog):
    daemons = Machines(shuts_down=shuts_down)
    assert poweroff.Shutdown(daemons, "node1").stop_instances()
    assert (daemons.requests[:2], daemons.requests[-1]) == (["stateful", "clean"], last)
    assert REFUSAL in caplog.text
