"""Failures, one after the other, on the way from empty hosts to a cluster.

Each time: the error names host, command and reason, the run ends with exit code 4, everything that doesn't depend
on the failure is done, and once the cause is gone the same command goes on. At the end nothing is left to change.
The hosts have two cables per pair with jumbo frames, and the last test cuts one.
"""

import asyncio
import os
import re
from collections.abc import Iterator

import pytest

from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandError, MeshctlError
from meshctl.host.base import HostChange
from meshctl.host.views import RecordingHost
from meshctl.roles.ceph_packages.role import CephPackages
from tests.lab.conftest import Lab, running_lab
from tests.lab.failing import failing, inside
from tests.lab.guests import until
from tests.lab.steps import NODES, hardware

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.stages]

STATUS = "/var/lib/dpkg/status"
POSTINST = "/var/lib/dpkg/info/lvm2.postinst"
UNPACKED = f"sed -i '/^Package: lvm2$/,/^$/s/^Status: .*/Status: install ok unpacked/' {STATUS}"
"""What an installation leaves that was killed between unpacking a package and configuring it."""

HALF_WRITTEN = """
unit=ovn-ovsdb-server-nb.service
mkdir -p "/run/systemd/system/$unit.d"
printf '[Unit]\nStartLimitIntervalSec=600\n' >"/run/systemd/system/$unit.d/limit.conf"
systemctl daemon-reload
systemctl stop ovn-northd "$unit"
truncate -s 5000 /var/lib/ovn/ovnnb_db.db
systemctl start "$unit"
timeout 60 sh -c 'until systemctl is-failed -q "$1"; do sleep 0.1; done' sh "$unit"
"""
"""What a power loss at the first start leaves. systemd gives the server up; here it remembers that for over 10 s."""

LOCKED = r"""
cat >/root/hold.py <<'END'
import fcntl, pathlib, sys, time
log = pathlib.Path("/var/log/meshctl-packages.log")
with open("/var/lib/dpkg/lock-frontend", "w") as lock:
    fcntl.lockf(lock, fcntl.LOCK_EX)
    pathlib.Path("/root/held").touch()
    for _ in range(500):
        if log.exists() and "lock was locked by " in log.read_text():
            break
        time.sleep(0.2)
END
setsid python3 /root/hold.py </dev/null >/dev/null 2>&1 &
timeout 60 sh -c 'until [ -e /root/held ]; do sleep 0.1; done'
"""
"""Somebody else installs something, as unattended-upgrades does after boot, until meshctl has noticed it."""

HERE, THERE = "10.50.4.1", "10.50.4.2"
PING = f"ping -n -i 0.2 -c 5 -W 1 -M do -s 8972 -I {HERE} {THERE}"
"""A ping that fills the cables' MTU of 9000 bytes, with 28 bytes of headers."""
MIB = 1 << 20


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    """No name server and no time server can be reached in any lab; these hosts are told of some that never answer."""
    for lab in running_lab(f"flf{os.getpid()}", topology="topologies/dual.yaml"):
        for node in NODES:
            lab.ssh(node, "rm -f /etc/resolv.conf; echo nameserver 203.0.113.250 >/etc/resolv.conf")
            lab.ssh(node, "echo 'pool ntp.invalid iburst' >/etc/chrony/sources.d/nobody.sources")
        yield lab


def install(lab: Lab) -> dict[str, tuple[list[HostChange], MeshctlError | None]]:
    """The layer that brings lvm2 on all hosts at once: its changes, and how it failed."""

    async def work(cluster: Cluster) -> dict[str, tuple[list[HostChange], MeshctlError | None]]:
        role, changes = CephPackages(cluster.topology), {node: list[HostChange]() for node in NODES}
        steps = [
            role.apply(node, RecordingHost(cluster.host(node), changes[node.name].append), cluster)
            for node in cluster.topology.nodes
        ]
        outcomes = await asyncio.gather(*steps, return_exceptions=True)
        errors = {node: end for node, end in zip(NODES, outcomes, strict=True) if isinstance(end, MeshctlError)}
        assert len(errors) == sum(end is not None for end in outcomes), outcomes
        return {node: (changes[node], errors.get(node)) for node in NODES}

    return inside(lab, work)


def test_installations_that_were_interrupted_that_fail_and_that_must_wait(lab: Lab) -> None:
    lab.ssh("node1", UNPACKED)
    lab.ssh("node2", f"cp -a {POSTINST} /root/postinst && printf '#!/bin/sh\nexit 1\n' >{POSTINST} && {UNPACKED}")
    lab.ssh("node3", f"{UNPACKED} && {{ {LOCKED} }}")
    ended = install(lab)
    assert ended["node1"][1] is None, "what dpkg had begun is brought to its end"
    assert ended["node3"][1] is None, "a lock that somebody else holds for a while is waited for"
    assert "lock was locked by " in lab.ssh("node3", "cat /var/log/meshctl-packages.log")
    error = ended["node2"][1]
    assert isinstance(error, CommandError)
    assert error.host == "node2"
    assert re.search(r"error processing package lvm2.*/var/log/meshctl-packages.log", error.stderr, re.DOTALL)

    lab.ssh("node2", f"mv /root/postinst {POSTINST}")
    again = install(lab)
    assert [error for _, error in again.values()] == [None, None, None]
    assert [bool(changes) for changes, _ in again.values()] == [False, True, False]
    assert [changes for changes, _ in install(lab).values()] == [[], [], []]


def test_full_disk_a_half_written_database_and_a_masked_unit(lab: Lab) -> None:
    """node3 has no space for Ceph, and lost power at OVN's first start; on node2 OVN's controller is masked."""
    lab.ssh("node3", "mount -t tmpfs -o size=1m,mode=755 tmpfs /var/lib/ceph && mkdir /var/lib/ceph/mon")
    lab.ssh("node3", "chown -R ceph:ceph /var/lib/ceph && ! head -c 2M /dev/zero >/var/lib/ceph/full 2>/dev/null")
    lab.ssh("node2", "systemctl mask -q ovn-controller.service")
    lab.ssh("node3", "sh", "-es", given=HALF_WRITTEN)
    failed = failing(lab)
    assert re.search(r"ceph_config@node3 on node3: [^`]*No space left on device.*`put ", failed.said), failed.said
    assert re.search(r"ovn@node2 on node2: these units are masked .* ovn-controller.service", failed.said), failed.said
    assert failed.done("frr", "time", "pki"), failed.states
    assert (failed.states["ovn.verify"], failed.states["incus.verify"]) == ("blocked", "blocked")
    assert failed.states["ovn@node3"] == "changed", "a half written database is as good as none"
    assert lab.ssh("node3", "stat -c %s /var/lib/ovn/ovnnb_db.db.standalone-*").split() == ["5000"]
    lab.ssh("node3", "umount /var/lib/ceph")
    lab.ssh("node2", "systemctl unmask -q ovn-controller.service")


def test_a_monitor_whose_port_is_taken(lab: Lab) -> None:
    lab.ssh("node2", "systemd-run -q --unit squatter python3 -m http.server 3300")
    failed = failing(lab)
    assert re.search(r"ceph_mon.verify on node2: the monitor does not answer", failed.said), failed.said
    assert re.search(r"unable to bind monitor to v2:10\.50\.4\.2:3300", failed.said), failed.said
    assert "journalctl -u ceph-mon@node2" in failed.said
    assert failed.done("frr", "ovn", "incus"), failed.states
    lab.ssh("node2", "systemctl stop squatter")


def test_then_the_same_command_makes_the_cluster(lab: Lab) -> None:
    report = lab.bootstrap()
    assert (report["ok"], report["problems"]) == (True, [])
    assert lab.bootstrap()["changed"] == 0


def sent_bytes(lab: Lab) -> list[int]:
    """Return the bytes that node1 has sent over each of its cables to node2."""
    return [int(line) for line in lab.ssh("node1", "cat /sys/class/net/eth[12]/statistics/tx_bytes").split()]


def test_two_hosts_use_both_of_their_cables_and_one_is_enough(lab: Lab) -> None:
    before = sent_bytes(lab)
    lab.ssh("node2", f"iperf3 -s -1 -D -B {THERE}")
    until(lab, "node2", "ss -Hltn sport = :5201 | grep -q .", 30)
    lab.ssh("node1", f"iperf3 -c {THERE} -B {HERE} -P 32 -n 256M")
    grown = [after - earlier for earlier, after in zip(before, sent_bytes(lab), strict=True)]
    assert min(grown) > 16 * MIB, grown  # Without ports in the kernel's hash, all connections would take one cable.

    assert lab.ssh("node1", PING).count(" ttl=64 ") == 5
    hardware(lab, "cut", "node1:eth1", "node2:eth1")
    assert lab.ssh("node1", PING).count(" ttl=64 ") >= 4  # A detour through node3 would lower the TTL.
