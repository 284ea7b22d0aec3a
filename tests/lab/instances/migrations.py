"""A virtual machine with a TPM and a second NIC, and what must hold after its live migration has failed."""

import time

from tests.lab.guests import SMALL, Guest, sabotaged, until

FAIL = "sys.exit('no memory today')"
"""A line of Python for `sabotaged`, with which QEMU exits instead of receiving a migration."""
_STATE = "/run/meshctl-instances/vm.state"


def launch_machine(lab):
    return Guest.launch(lab, "vm", f"{SMALL} --target node1", devices=["tpm tpm", "eth1 nic nictype=p2p mtu=1400"])


def assert_recovers_from_a_failed_move(lab, guest, action):
    """Let the target run `action`. The guest must keep running with its devices, and the next move must work."""
    before, began = guest.state(), time.monotonic()
    with sabotaged(lab, ["node2"], action):
        assert lab.there("node1", "timeout 150 incus move -q vm --target node2").returncode == 1
        until(lab, "node1", f"grep -q ^ready {_STATE}", 120)
    print(f"recovered after {time.monotonic() - began:.0f} s:", lab.ssh("node1", f"cat {_STATE}"))
    assert guest.host() == "node1"
    guest.assert_kept_running(before)
    assert lab.ssh("node1", "incus network acl list -f csv").split() == []
    assert sorted(lab.ssh("node1", "incus config device list vm").split()) == ["eth1", "tpm"]
    assert lab.ssh("node1", "incus config get vm volatile.eth1.host_name").startswith("tap")
    lab.ssh("node1", "timeout 120 incus move -q vm --target node2")
    guest.assert_kept_running(before)
