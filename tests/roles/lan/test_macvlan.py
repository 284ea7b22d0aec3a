"""The spare NIC of a macvlan network is brought up and checked."""

from pathlib import Path

import pytest

from meshctl.host.fake import FakeHost
from meshctl.roles.lan import role
from meshctl.topology import loads
from tests.namespaces import run_with_cable
from tests.roles.golden import TOPOLOGIES


def topology(network):
    text = (TOPOLOGIES / "triangle.yaml").read_text() + f"incus: {{networks: {{direct: {network}}}}}"
    return loads(text, Path("my.yaml"))


SPARE = topology("{type: macvlan, nic: eth9}")


def test_the_service_brings_the_spare_nic_up():
    unit, _ = role.LanRole(SPARE).render(SPARE.nodes[0]).values()
    assert f"{role.SCRIPT} direct::eth9:\n".encode() in unit.content
    script = """bash "$1" direct::eth9: >&2 &
        for _ in {1..300}; do [ -z "$(ip link show eth9 up)" ] || break; sleep 0.1; done
        ip -br link show up"""
    lines = run_with_cable(script, str(Path(role.__file__).with_name("patch.sh"))).splitlines()
    assert [line.split("@")[0] for line in lines] == ["eth9"]


@pytest.mark.parametrize("network", ["{type: macvlan}", "{type: macvlan, nic: eth0}"])
def test_a_nic_of_the_host_needs_no_service(network):
    shared = topology(network)
    assert role.LanRole(shared).render(shared.nodes[0]) == {}


@pytest.mark.parametrize(("state", "seen"), [("up\n", []), ("down\n", ["down"]), ("", ["no such interface"])])
async def test_a_spare_nic_without_a_carrier_is_a_problem(state, seen):
    host = FakeHost("node1").on("cat /sys/class/net/eth9/operstate", state)
    assert [one.seen for one in await role.problems(SPARE, SPARE.nodes[0], host)] == seen
