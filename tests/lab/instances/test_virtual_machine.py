"""A virtual machine with default settings boots, moves live, and keeps running."""

import pytest

from tests.lab.guests import SMALL, Guest

pytestmark = pytest.mark.lab


def test_a_virtual_machine_boots_and_moves_live(cluster):
    guest = Guest.launch(cluster, "vm", f"{SMALL} --target node1")
    try:
        before = guest.state()
        cluster.ssh("node1", "incus move -q vm --target node2")
        assert guest.host() == "node2"
        guest.assert_kept_running(before)
        guest.assert_clean_volume()
    finally:
        guest.delete()
