"""The observer's record, and its probes for daemons, uplinks, networks and instances."""

import errno
import json
import struct
from ipaddress import ip_address

import pytest

from meshctl.agent.gateway.priorities import uplink_fault
from meshctl.agent.instances import ports
from meshctl.agent.instances.inventory import DISK, NIC, Device, Instance, Inventory
from meshctl.agent.observer import files, guests, neighbours, networks, record
from meshctl.agent.observer.daemons import DaemonProbe
from meshctl.agent.observer.loop import Observer, Probe
from meshctl.agent.observer.record import Fault, ObserverRecord, Reading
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


class HungIncus:
    def __init__(self, host, *, answers_first=True):
        self.kills, self.releasing, self._host, self._began = 0, "", host, int((host.now - 1) * 1e6)
        host.write("/run/systemd/units/invocation:incus.service", "")
        host.run, host.greet, self.probe = self._run, lambda *_: None, DaemonProbe(host, "node1")
        if answers_first:
            self.probe.read()
        host.greet = raising(TimeoutError())

    def _run(self, *argv, **_options):
        self.kills += "kill" in argv
        if "MainPID" in argv:
            return "77"
        state = f"ActiveState=active\nInactiveExitTimestampMonotonic={self._began}"
        return self.releasing if argv[0] == "pgrep" else state

    def rounds(self, count):
        for _ in range(count):
            self._host.sleep(8)
            faults = self.probe.read().faults
        return "".join(one.evidence for one in faults)


def test_a_hung_daemon_is_restarted_three_times_in_an_hour(host):
    incus = HungIncus(host)
    assert (incus.rounds(1), incus.rounds(2), incus.kills) == ("", "incus runs, but does not answer", 0)
    incus.rounds(40)
    incus.probe = DaemonProbe(host, "node1")  # The limit outlasts the observer.
    assert "3 times within an hour" in incus.rounds(10)
    assert incus.kills == 3
    host.sleep(3600)
    incus.rounds(1)
    assert incus.kills == 4


def test_a_daemon_gets_time_to_start(host):
    incus = HungIncus(host, answers_first=False)
    assert (incus.rounds(30), incus.kills) == ("", 0)


@pytest.mark.parametrize("reason", ["a run of meshctl", "healing", "for a disk", "system disk", "in the kernel"])
def test_a_daemon_with_a_reason_to_be_silent_is_left_alone(host, reason):
    incus = HungIncus(host)
    host.locked, incus.releasing = reason == "a run of meshctl", "7" * (reason == "healing")
    host.write("/sys/fs/cgroup/system.slice/incus.service/io.pressure", f"some avg10={99 * (reason == 'for a disk')}")
    host.write("/proc/77/stat", f"77 (incusd) {'D' if reason == 'in the kernel' else 'S'} 1")
    ObserverRecord(host.now + 32, [Fault("system-disk-failed", "", "")] * (reason == "system disk")).publish(host)
    assert reason in incus.rounds(5)
    assert not incus.kills


class SilentCephDaemon(HungIncus):
    """A daemon whose admin socket is silent. `maps` has the answer to any query, or None without a quorum."""

    def __init__(self, host, unit, maps, *, frozen=False):
        self.kills, self.releasing, self._host, self._began = 0, "", host, int((host.now - 1000) * 1e6)
        host.write(f"/run/systemd/units/invocation:{unit}.service", "")
        host.write("/run/ceph/ceph-client.rgw.node1.77.asok", "")
        host.run, host.greet, self.probe, self._frozen = self._run, self._greet, DaemonProbe(host, "node1"), frozen
        host.ceph = raising(TimeoutError()) if maps is None else lambda _command: [maps]

    def _run(self, *argv, **options):
        if argv[0] != "ss":
            return super()._run(*argv, **options)
        listeners = (("10.0.0.1:22", 7), ("10.0.0.1:6801", 77), ("10.0.0.1:6800", 77))
        return "\n".join(f'LISTEN 0 512 {at} 0.0.0.0:* users:(("ceph",pid={pid},fd=18))' for at, pid in listeners)

    def _greet(self, target, _request):
        if self._frozen or target != ("10.0.0.1", 6800):
            raise TimeoutError


def ceph_maps(name, osd):
    return {
        "osds": [{"osd": 0, "up": int(osd == 0)}, {"osd": 1, "up": 1}],
        "quorum_names": [name],
        "active_name": name,
        "filesystems": [{"mdsmap": {"info": {"gid_1": {"name": name}}}}],
    }


CEPH_UNITS = ("ceph-osd@0", "ceph-mon@node1", "ceph-mgr@node1", "ceph-mds@node1")


@pytest.mark.parametrize("unit", [*CEPH_UNITS, "ceph-radosgw@rgw.node1"])
def test_a_ceph_daemon_that_runs_a_long_command_is_left_alone(host, unit):
    daemon = SilentCephDaemon(host, unit, ceph_maps("node1", 0))
    assert "because it still serves its clients" in daemon.rounds(20)
    assert not daemon.kills


@pytest.mark.parametrize("unit", CEPH_UNITS)
@pytest.mark.parametrize(
    ("maps", "frozen", "kills"),
    [(None, False, 0), (ceph_maps("node2", 1), False, 1), (ceph_maps("node1", 0), True, 1), (None, True, 1)],
    ids=["no quorum", "given up by Ceph", "frozen but listed", "frozen without a quorum"],
)
def test_a_ceph_daemon_is_restarted_only_if_it_is_known_to_serve_nobody(host, unit, maps, frozen, kills):
    daemon = SilentCephDaemon(host, unit, maps, frozen=frozen)
    daemon.rounds(5)
    assert daemon.kills == kills


@pytest.mark.parametrize("frozen", [False, True])
def test_a_bypassed_osd_may_wait_for_its_test_write(host, frozen):
    daemon = SilentCephDaemon(host, "ceph-osd@0", ceph_maps("node1", 1), frozen=frozen)
    ObserverRecord(host.now + 24, [Fault("disk-bypassed", "osd.0", "", {"osd": "0"})]).publish(host)
    assert (bool(daemon.rounds(4)), daemon.kills) == (frozen, frozen)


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
