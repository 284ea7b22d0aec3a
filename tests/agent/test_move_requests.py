"""A move repeats a virtual machine's Secure Boot setting, which Incus 7.0 would otherwise take for a change."""

import pytest

from meshctl.agent.instances import moving
from tests.fakes.incus_daemons import IncusDaemons

OFF = {"security.secureboot": "false"}


class RecordingDaemons(IncusDaemons):
    def begin(self, method, path, body, seconds):
        self.request = body
        return super().begin(method, path, body, seconds)


@pytest.mark.parametrize(("vm", "config", "sent"), [(True, OFF, OFF), (True, {}, None), (False, OFF, None)])
def test_only_a_machine_with_the_key_sends_it(vm, config, sent):
    daemons = RecordingDaemons()
    daemons.add("guest", "node1", vm=vm, running=False, config=config)
    (guest,) = moving.read_inventory(daemons).on("node1")
    moving.move(daemons, guest, "node2", live=False)
    assert (daemons.request.get("config"), daemons.on("node2")) == (sent, ["guest"])
