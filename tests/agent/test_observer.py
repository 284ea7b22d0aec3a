"""The observer's record, and its probes for uplinks, networks and instances."""

import errno
import json
import struct
from ipaddress import ip_address

import pytest

from meshctl.agent.gateway.priorities import uplink_fault
from meshctl.agent.instances import ports
from meshctl.agent.instances.inventory import DISK, NIC, Device, Instance, Inventory
from meshctl.agent.observer import files, guests, neighbours, networks, record
from meshctl.agent.observer.loop import Observer, Probe
from meshctl.agent.observer.record import Fault, Reading
from meshctl.agent.observer.system_disk import SystemDiskProbe
from meshctl.agent.observer.uplink import UplinkProbe
from meshctl.agent.observer.writes import WriteProbe
from tests.fakes.observed_ceph import ObservedCluster

OWN, ROUTER = bytes.fromhex("020000000001"), bytes.fromhex("0200000000fe")
REPLY = OWN + ROUTER + b"\x08\x06" + bytes(7) + b"\x02" + ROUTER + bytes((192, 0, 2, 1))


@pytest.fixture
def hosts(tmp_path):
    hosts = ObservedCluster(tmp_path).hosts
    for host in hosts:
        host.path(record.DIRECTORY).mkdir()
        host.write("/sys/class/net/eth3/address", f"{OWN.hex(':')}\n")
        host.write("/sys/class/net/eth3/operstate", "up\n")
    return hosts


@pytest.fixture
def host(hosts):
    return hosts[0]


def raising(error):
    def fail(*_arguments):
        raise error

    return fail


def test_a_fault_must_last_and_an_old_reading_is_unknown(host):
    probe = Probe(lambda: Reading([Fault("uplink-silent", "eth3", "")]), 30, lasting=5)

    def after(seconds):
        host.sleep(seconds)
        probe.run(host)
        Observer(host, {"it": probe}).publish()
        return uplink_fault(host, "eth3"), record.current(host).unknown

    assert [after(0), after(5)] == [("", {}), ("is silent", {})]
    probe.read = raising(OSError("no answer"))
    assert [after(70), after(10)] == [("is silent", {}), ("", {"it": "no answer"})]
    host.sleep(record.OLD)
    assert record.current(host) is None


class Uplinks:
    def __init__(self, hosts):
        for host in hosts:
            host.reaches, host.run = lambda _router: False, lambda *_: '[{"state": ["FAILED"], "confirmed": 3}]'
        settings = {"nic": "eth3", "plug": "eth3", "routers": ["192.0.2.1/24"]}
        self.probes, self.sent = {host: UplinkProbe(host, settings, host.peers) for host in hosts}, []

    def run(self, seconds, *frames):
        """Let each host receive one frame in each second, and return the issues that it has ever reported."""
        seen = [set(), set(), set()]
        for _ in range(seconds):
            for (host, probe), frame, issues in zip(self.probes.items(), frames, seen, strict=True):
                host.exchange_frames = lambda _nic, sent, *_, frame=frame: self.sent.extend(sent) or [frame]
                host.sleep(1)
                issues.update(one.issue for one in probe.read().faults)
        return seen


@pytest.mark.parametrize("received", [b"", REPLY[:21] + b"\x01" + REPLY[22:]], ids=["nothing", "only requests"])
def test_an_uplink_is_silent_while_the_router_answers_others(hosts, received):
    uplinks = Uplinks(hosts)
    assert not any(uplinks.run(5, REPLY, REPLY, REPLY) + uplinks.run(3, received, REPLY, REPLY))
    assert uplinks.run(20, received, REPLY, REPLY) == [{"uplink-silent"}, set(), set()]
    assert not any(uplinks.run(1, REPLY, REPLY, REPLY))


def test_a_router_that_is_off_makes_no_uplink_silent_and_is_not_disturbed_while_it_boots(hosts):
    uplinks = Uplinks(hosts)
    uplinks.run(5, REPLY, REPLY, REPLY)
    assert uplinks.run(60, b"", b"", b"") == [{"router-silent"}] * 3
    assert {frame[28:30] for frame in uplinks.sent[-120:]} == {bytes((169, 254))}
    assert "uplink-silent" not in set().union(*uplinks.run(3, b"", REPLY, b""), *uplinks.run(9, REPLY, REPLY, REPLY))


@pytest.mark.parametrize(("pings", "confirmed", "source"), [(True, 99, 0), (False, 2, 0), (False, 99, 169)])
def test_a_router_that_answers_the_host_itself_is_probed_again_at_once(hosts, pings, confirmed, source):
    uplinks = Uplinks(hosts)
    uplinks.run(30, b"", b"", b"")
    for host in hosts:
        host.reaches = lambda _router: pings
        host.run = lambda *_: json.dumps([{"lladdr": ROUTER.hex(":"), "confirmed": confirmed}])
    uplinks.run(1, b"", b"", b"")
    assert uplinks.sent[-1][28] == source


def test_a_solicitation_has_a_source_and_a_valid_checksum(host):
    sent, target = [], ip_address("2001:db8::1").packed
    host.exchange_frames = lambda _nic, frames, *_: sent.extend(frames) or [OWN + ROUTER + bytes(50) + target]
    assert list(neighbours.ask(host, "eth3", ["2001:db8::1"], 1)) == [("2001:db8::1", ROUTER.hex(":"))]
    assert str(ip_address(sent[0][22:38])) == "fe80::ff:fe00:1"
    assert (sum(struct.unpack("!32H", sent[0][22:])) + 32 + 58) % 0xFFFF == 0


@pytest.mark.parametrize("has_ports", [0, 1])
def test_a_forward_that_is_not_attached_to_its_router_is_missing(has_ports):
    rows = [(2, "default", "svc", "router", 0, ""), (2, "default", "svc", "forward", has_ports, "192.0.2.5")]

    def missing(routers):
        tables = (routers, [[["uuid", "a"], "incus-net2-lb-192.0.2.5-tcp"]], [[["uuid", "dnat"], "192.0.2.5"]], [])
        return [one.kind for one in networks.missing_objects(rows, "\n".join(json.dumps({"data": t}) for t in tables))]

    assert missing([["incus-net2-lr", ["uuid", "a"], ["set", []]]]) == []
    assert missing([["incus-net2-lr", ["set", []], ["uuid", "snat"]]]) == ["forward"]
    assert missing([["incus-net2-lr", ["set", []], ["uuid", "dnat"]]]) == ["forward"] * has_ports
    assert missing([]) == ["router", "forward"]


@pytest.mark.parametrize(
    ("volume", "mounted", "options", "aborted"),
    [
        ("containers/web", "rw", "rw,errors=remount-ro", False),
        ("containers/web", "rw", "rw,emergency_ro", True),
        ("custom/default_data", "rw", "ro,discard", True),
        ("custom/default_data", "ro", "ro", False),
        ("containers/web2", "rw", "ro", False),
    ],
)
def test_a_file_system_that_has_become_read_only_is_found(volume, mounted, options, aborted):
    disks = {"root": Device(DISK, {"pool": "p", "path": "/"}), "data": Device(DISK, {"pool": "p", "source": "data"})}
    line = f"9 1 7:0 / /var/lib/incus/storage-pools/p/{volume} {mounted},relatime shared:4 - ext4 /dev/rbd0 {options}\n"
    found = guests.aborted_volumes(line, Instance(1, "web", "default", "node1", devices=disks))
    assert list(found.values()) == ["/dev/rbd0"] * aborted


def test_a_running_instance_without_its_port_is_found():
    config = {"volatile.uuid": "1234", "volatile.eth0.host_name": "tap1"}
    one = Instance(1, "db", "default", "node1", config=config, devices={"eth0": Device(NIC, {"network": "service"})})
    inventory = Inventory([one], {}, ovn_networks=[("default", "service")])
    assert not list(ports.missing(inventory, ["db"], ["incus-net2-instance-1234-eth0"]))
    assert not list(ports.missing(inventory, [], []))
    assert list(ports.missing(inventory, ["db"], ["incus-net2-instance-5678-eth0"])) == [(one, "eth0")]


@pytest.mark.parametrize(("number", "issue"), [(errno.EROFS, "system-disk-failed"), (errno.ENOSPC, "system-disk-full")])
def test_a_system_disk_that_takes_no_write_is_found(host, number, issue):
    host.path("/var/lib/ceph").mkdir(parents=True)
    probe = SystemDiskProbe(host)
    assert (probe.read().faults, list(host.path("/var/lib/ceph").iterdir())) == ([], [])
    host.write_synced = raising(OSError(number, "refused"))
    assert [one.issue for one in probe.read().faults] == [issue]


def test_a_hung_system_disk_gets_only_one_write(host):
    started = []
    vars(host).update(_start_thread=started.append)
    probe = SystemDiskProbe(host)
    assert all("more than 30 s" in probe.read().faults[0].evidence for _ in range(3))
    assert len(started) == 1


def test_a_failed_write_is_repeated_with_the_same_object(host):
    outputs = {"0": ["written 0.01\n", "failed no answer\n"], "1": ["written 0.03\n"]}
    host.follow_program = lambda *words: iter(outputs.pop(words[-1]))
    probe = WriteProbe(host, "node1", "incus")
    first, second, third = probe.read(), probe.read(), probe.read()
    assert (first.faults, second.faults[0].issue, third.figures) == ([], "writes-stalled", {"write_seconds": 0.03})


def test_a_service_that_fails_again_and_again_is_reported_until_it_stays_up(host):
    failing, counts = iter("x.xx.x...."), []
    probe = Probe(lambda: Reading([Fault("daemon-failed", "a", "")] * (next(failing) == "x")), 10, lasting=12, gap=7)
    for _ in range(10):
        host.sleep(probe.run(host))
        counts.append(len(probe.reading.faults))
    assert counts == [0, 0, 0, 0, 0, 1, 1, 1, 0, 0]


def test_a_missing_file_is_reported_only_if_the_cluster_needs_it(host):
    host.write("/etc/chrony/conf.d/meshctl.conf", "")
    assert [one.part for one in files.read(host, uses_frr=False).faults] == ["/etc/ceph/ceph.conf"]
    assert files.read(host, uses_frr=True).faults[-1].details["role"] == "frr"
