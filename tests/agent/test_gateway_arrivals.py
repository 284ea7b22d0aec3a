"""The host to which a gateway moves tells the switches, and no other does."""

import json

from meshctl.agent.gateway.arrivals import Arrivals, announcement, monitor_command
from meshctl.agent.system import System

MAC = "10:66:6a:ad:7e:c9"
OWN, OTHER, NOWHERE = ["uuid", "own"], ["uuid", "other"], ["set", []]


class Host(System):
    def __init__(self):
        super().__init__()
        self.gateway, self.port, self.frames = OTHER, "cr-incus-net3-lr-lrp-ext", []
        self.has_patch_port = True

    def run(self, *argv, **_options):
        if argv[0] == "ovn-sbctl":
            tables = ([[OWN]], [[self.port, self.gateway, f"{MAC} 192.0.2.200/24"]])
            return "".join(f"{json.dumps({'data': rows})}\n" for rows in tables)
        if argv[0] == "ovs-ofctl":
            self.frames.append(argv[2:])
            return ""
        port = "patch-incus-net3-ls-ext-lsp-provider-to-br-int"
        assert f"get Interface {port} ofport" in " ".join(argv)
        has_waited = f"wait-until Interface {port} ofport>0" in " ".join(argv)
        return "incusovn1\n7\n" if has_waited or self.has_patch_port else "incusovn1\n[]\n"


def frames_after(*gateways, port="cr-incus-net3-lr-lrp-ext", has_patch_port=True):
    host = Host()
    host.has_patch_port = has_patch_port
    host.port, arrivals = port, Arrivals(host, "node1")
    for gateway in gateways:
        host.gateway = gateway
        arrivals.announce_new()
    return host.frames


def test_an_arriving_gateway_is_announced_once_on_its_uplink():
    frame = f"in_port=7 packet={announcement(MAC)} actions=normal"
    assert frames_after(OTHER, NOWHERE, OWN, OWN) == [("incusovn1", frame)]


def test_a_restored_host_waits_for_the_patch_port_that_follows_the_gateway():
    assert frames_after(OTHER, OWN, has_patch_port=False) == frames_after(OTHER, OWN)


def test_a_gateway_that_returns_is_announced_again():
    assert len(frames_after(OTHER, OWN, OTHER, OWN)) == 2


def test_a_service_that_starts_announces_nothing_because_its_database_may_be_old():
    assert frames_after(OWN, OWN) == []


def test_a_router_that_incus_has_not_created_is_left_alone():
    assert frames_after(OTHER, OWN, port="cr-own-router") == []


def test_the_frame_is_a_broadcast_from_the_router():
    frame = bytes.fromhex(announcement(MAC))
    assert (frame[:6], frame[6:12].hex(":"), frame[12:14], len(frame)) == (b"\xff" * 6, MAC, b"\x80\x35", 60)


def test_a_host_without_a_database_monitors_those_of_the_voters():
    command = monitor_command(["--db=ssl:a:6642,ssl:b:6642", "--private-key=key"])
    position = command.index("monitor-cond")
    assert command[position - 1 : position + 2] == ["--private-key=key", "monitor-cond", "ssl:a:6642,ssl:b:6642"]
    assert "unix:/run/ovn/ovnsb_db.sock" in monitor_command([])
