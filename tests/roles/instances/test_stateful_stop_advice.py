"""`doctor` names what a machine lacks for its stateful stop."""

import pytest

from meshctl.agent.instances import moving
from meshctl.roles.instances.stateful_stop import findings
from tests.fakes.incus_daemons import IncusDaemons


def found(config, **root):
    daemons = IncusDaemons()
    disk = {"type": "disk", "path": "/", "pool": "remote", **root}
    daemons.add("vm", "node1", vm=True, config={"limits.memory": "2GiB", **config}, devices={"root": disk})
    return list(findings(moving.read_inventory(daemons)))


@pytest.mark.parametrize("key", ["cluster.evacuate", "boot.host_shutdown_action"])
def test_a_missing_size_is_named_until_it_holds_the_memory(key):
    (finding,) = found({key: "stateful-stop"})
    assert "incus config device override vm root size.state=2548MiB" in finding.fix
    assert found({key: "stateful-stop"}, **{"size.state": "2047MiB"})
    assert not found({key: "stateful-stop"}, **{"size.state": "2GiB"})


def test_a_machine_without_live_migration_is_named():
    (finding,) = found({"cluster.evacuate": "stateful-stop", "migration.stateful": "false"}, **{"size.state": "3GiB"})
    assert "incus config set vm migration.stateful=true" in finding.fix


def test_a_machine_that_shuts_down_needs_no_room_for_its_state():
    assert not found({"cluster.evacuate": "stop"})
