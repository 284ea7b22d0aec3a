"""A host keeps the lease of its management address while another host asks whether that address answers."""

import os
from pathlib import Path

import pytest

from meshctl.cli.options import Options
from meshctl.operations.connection import connect_all_hosts
from meshctl.services.network import arp
from meshctl.topology import load
from tests.lab.conftest import ROOT, running_pcs

pytestmark = [pytest.mark.lab, pytest.mark.long]

CONFLICTS = "journalctl -t dhcpcd -o cat | grep -E 'claims|defence' || true"


@pytest.fixture(scope="module")
def lab():
    yield from running_pcs(f"leases{os.getpid()}")


async def ask_repeatedly(lab, node, *, leased):
    """Ask from node1 for a host's management address, as often as a gate does that has to wait."""
    topology, options = load(Path(ROOT, lab.topology)), Options(lab=lab.name)
    state = options.state(topology)
    state.ensure()
    nic, address = topology.node("node1").management_nic, topology.node(node).management
    async with connect_all_hosts(topology, options, state, accept_new=False) as hosts:
        return [(await arp.probe_addresses(hosts["node1"], nic, [address], 1, leased=leased)).status for _ in range(5)]


async def test_a_request_with_a_source_is_answered_and_is_no_conflict(lab):
    assert await ask_repeatedly(lab, "node2", leased=True) == [arp.ANSWERED] * 5
    assert lab.ssh("node2", CONFLICTS) == ""


async def test_dhcpcd_takes_a_plain_probe_for_a_conflict(lab):
    """If this test fails with a later dhcpcd, the source is no longer needed."""
    await ask_repeatedly(lab, "node3", leased=False)
    assert "claims" in lab.ssh("node3", CONFLICTS)
