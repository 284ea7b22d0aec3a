"""The guard deletes the ports that Incus has left in OVN, and no others."""

import json

import pytest

from meshctl.agent.guard import stale_ports
from tests.fakes.system import SimulatedSystem

OLD, NEW = "3ab6964b-63bb-455e-85f4-345acb7cebfa", "c2bd222e-fe36-4e7f-a67a-2dabb097adf0"
NONE = ["set", []]


def port(uuid, address, *, up, network=2, dynamic=False):
    mac = f"10:66:6a:00:00:{uuid[:2]}"
    columns = [f"{mac} dynamic", f"{mac} {address}"] if dynamic else [f"{mac} {address}", NONE]
    return [f"incus-net{network}-instance-{uuid}-eth0", up, *columns]


class Host(SimulatedSystem):
    def __init__(self, instances, *ports):
        super().__init__()
        self.instances, self.ports = instances, list(ports)

    def run(self, *argv):
        if "lsp-del" in argv:
            self.ports = [row for row in self.ports if row[0] != argv[-1]]
        return json.dumps({"data": self.ports})

    def sql(self, _statement):
        return [[[uuid] for uuid in self.instances]]


@pytest.mark.parametrize(
    ("instances", "first", "second", "deleted"),
    [
        ([NEW], port(OLD, "10.9.0.3", up=False, dynamic=True), port(NEW, "10.9.0.4", up=True), True),
        ([OLD, NEW], port(OLD, "10.9.0.50", up=False), port(NEW, "10.9.0.50", up=True), True),
        ([OLD, NEW], port(OLD, "10.9.0.50", up=False), port(NEW, "10.9.0.50", up=False), False),
        ([OLD, NEW], port(OLD, "10.9.0.50", up=False), port(NEW, "10.9.0.50", up=True, network=3), False),
        ([OLD, NEW], port(OLD, "10.9.0.3", up=NONE, dynamic=True), port(NEW, "10.9.0.4", up=True, dynamic=True), False),
        ([NEW], port(OLD, "10.9.0.3", up=True), port(NEW, "10.9.0.4", up=True), False),
        ([NEW], ["of-the-owner", False, ["set", ["unknown", "router"]], NONE], port(NEW, "10.9.0.4", up=True), False),
    ],
)
def test_only_the_port_of_a_deleted_instance_or_with_a_reused_address_is_deleted(instances, first, second, deleted):
    host = Host(instances, first, second)
    suspects = stale_ports.delete_confirmed(host, set())
    assert host.ports == [first, second]
    assert stale_ports.delete_confirmed(host, suspects) == set()
    assert host.ports == ([second] if deleted else [first, second])


def test_a_port_that_has_come_up_since_the_first_check_stays():
    host = Host([], port(OLD, "10.9.0.3", up=False))
    suspects = stale_ports.delete_confirmed(host, set())
    host.ports = [started := port(OLD, "10.9.0.3", up=True)]
    stale_ports.delete_confirmed(host, suspects)
    assert (suspects, host.ports) == ({started[0]}, [started])
