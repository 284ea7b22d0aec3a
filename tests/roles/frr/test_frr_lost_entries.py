"""zebra gets the entries of prefix lists that only the routing daemons have accepted."""

import pytest

from meshctl.errors import WaitError
from meshctl.roles.frr.lost_entries import lost_lines
from tests.fakes.frr_host import FrrHost, apply

LOAD = "sh -c umask 077*vtysh -f*"
LOOPBACKS = "ip prefix-list meshctl-mesh seq 5 permit 10.50.1.0/24 le 32\n"
SIX = "ipv6 prefix-list meshctl-mesh6 seq 5 permit fd00:50::/64 le 128\n"
# FRR 10.3 printed this after IPv6 had been added to a mesh with OpenFabric.
WITHOUT_SIX = """\
ZEBRA: ip prefix-list meshctl-mesh: 1 entries
   seq 5 permit 10.50.1.0/24 le 32
OPEN_FABRIC: ip prefix-list meshctl-mesh: 1 entries
   seq 5 permit 10.50.1.0/24 le 32
OPEN_FABRIC: ipv6 prefix-list meshctl-mesh6: 1 entries
   seq 5 permit fd00:50::/64 le 128
"""
ONLY_OSPF = "OSPF: ip prefix-list meshctl-mesh: 1 entries\n   seq 5 permit 10.50.1.0/24 le 32\n"


@pytest.mark.parametrize(("wanted", "lost"), [(LOOPBACKS + SIX, SIX), (LOOPBACKS, "")])
def test_only_a_wanted_entry_that_zebra_lacks_is_lost(wanted, lost):
    assert lost_lines(WITHOUT_SIX, wanted) == lost


async def test_a_run_restores_a_lost_entry_without_a_reload(mesh, configured):
    configured.start(ONLY_OSPF)
    configured.on(LOAD, then=lambda: configured.start(ONLY_OSPF + ONLY_OSPF.replace("OSPF", "ZEBRA")))
    await apply(mesh, configured)
    assert ["vtysh -f" in command for command in configured.ran] == [True]


async def test_the_first_run_fails_if_zebra_does_not_take_the_entry(mesh):
    host = FrrHost()
    host.on("systemctl restart frr.service", then=lambda: host.start(ONLY_OSPF))
    host.slow = 0.001
    with pytest.raises(WaitError, match="zebra to load the list of accepted routes"):
        await apply(mesh, host)
