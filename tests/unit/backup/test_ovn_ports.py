"""A restore deletes only the OVN ports that no running instance and no other stopped instance uses."""

import pytest

from meshctl.agent.guard.stale_ports import Port
from meshctl.backup.incus.ovn_ports import unused_ports


@pytest.mark.parametrize(
    ("instance", "up", "deleted"),
    [
        ("restored", False, True),
        ("replaced", False, True),
        ("other", False, False),
        ("restored", True, False),
        ("replaced", True, False),
    ],
)
def test_only_an_unused_port_is_deleted(instance, up, deleted):
    ports = [Port("port", instance, up, frozenset())]
    assert unused_ports(ports, {"restored"}, {"restored", "other"}) == (["port"] if deleted else [])
