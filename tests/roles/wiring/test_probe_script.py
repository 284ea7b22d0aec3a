"""The probe waits for slow links and blocked switch ports, and still reports a missing cable."""

import pytest

from meshctl.services.network import probing
from tests.namespaces import run_with_cable

PROBE_A = 'ip link set eth8 up; perl -e "$1" token a a,b {switched} 1 {patience} 30 0 eth8=b:eth9'
PROBE_B = 'sleep 2.5; perl -e "$1" token b a,b - 1 30 30 0 eth9=a:eth8 >/dev/null'


def result(script):
    return probing.probes(run_with_cable(script, probing.SCRIPT.decode()))["eth8"]


@pytest.mark.parametrize(
    ("before", "switched", "patience"),
    [("", "-", 30), ("ip link set eth9 up", "eth8=b:eth9", 0)],
    ids=["late carrier", "blocked port"],
)
def test_a_peer_that_appears_after_the_window_is_detected(before, switched, patience):
    found = result(f"{before}\n({PROBE_B}) &\n{PROBE_A.format(switched=switched, patience=patience)}")
    assert found.heard == {probing.end("b:eth9")}


def test_a_missing_cable_is_reported():
    found = result(PROBE_A.format(switched="-", patience=1))
    assert (found.carrier, found.heard) == (False, frozenset())
