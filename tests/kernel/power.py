"""The stages in which hosts lose power, shut down or crash."""

import time
from contextlib import contextmanager

from meshctl.lab.hosts.machines import supervisor
from meshctl.lab.names import paths
from tests.kernel.building import POOL
from tests.kernel.cluster import CONTAINERS, KERNEL, PATIENCE, WRITER, boot_hosts
from tests.kernel.fencing import prepare_loss, wait_for_return, wait_for_takeover
from tests.life.checker import wait_until_none

_REFERENCE = "reference"
_UNSYNCED = f"{POOL}/custom/default_{WRITER}_files/unsynced"
_POWER_OFF_SECONDS = 400
_ONLY_NODE2 = """ss -HKtn dport = 3300 and not dst 10.50.1.2; sleep 3
[ "$(ss -Htnp state established dport = 3300 | awk '!/users:/ {print $4}' | sort -u)" = 10.50.1.2:3300 ]"""
"""Close the sessions with other monitors, and succeed if every client in the kernel has then chosen that of node2."""


def stall(cluster):
    """The host of the kernel's monitor loses power and returns. The container's stalls are compared with librbd's."""
    cluster.write_through_kernel()
    with _reference_guest(cluster), _voting_for_kernel(cluster):
        cluster.wait_for(KERNEL, "sessions with the monitor of node2", _ONLY_NODE2)
        began = time.time()
        cluster.hardware("power-off", "node2")
        cluster.wait_for("node1", "the OSD to be down", "ceph osd dump | grep '^osd.* down '")
        cluster.check_writer(down=["node2"])
        lost, began = _stalls(cluster, began), time.time()
        cluster.hardware("power-on", "node2")
        cluster.check()
        return f"the loss stalled {lost}; the return stalled {_stalls(cluster, began)}"


@contextmanager
def _voting_for_kernel(cluster):
    """Vote on the loss of node2 in the emulated host's name. Its own vote comes later than Ceph's detection."""
    vote = f"while sleep 1; do ceph config-key set meshctl/failover/node2/{KERNEL} $(date +%s); done"
    cluster.on_container(f"systemd-run --collect --unit=vote --expand-environment=no sh -c '{vote}'")
    try:
        yield
    finally:
        cluster.on_container("systemctl stop vote")


@contextmanager
def _reference_guest(cluster):
    guest = cluster.workload.launch(_REFERENCE, "--target node1")
    try:
        yield
    finally:
        del cluster.workload.guests[_REFERENCE]
        cluster.on_container(
            f"incus delete --force {_REFERENCE} && incus network forward delete overlay {guest.outside}"
        )


def _stalls(cluster, since):
    guests, history = cluster.workload.guests, cluster.workload.history
    kernel, librbd = (history.longest_pause(guests[name].mac, "root", since) for name in (WRITER, _REFERENCE))
    return f"the kernel's client for {kernel:.1f} s and librbd for {librbd:.1f} s"


def shutdown(cluster):
    """`shutdown` switches all hosts off, and keeps the writes to CephFS that nothing has synced."""
    cluster.write_through_kernel()
    cluster.on_kernel("sysctl vm.dirty_writeback_centisecs=0")  # The emulated host needs over 30 s to shut down.
    written = cluster.on_kernel(f"head -c 1M /dev/urandom | tee {_UNSYNCED} | sha256sum")
    cluster.meshctl("shutdown", "--yes")
    hosts, began = (*CONTAINERS, KERNEL), time.monotonic()
    wait_until_none(lambda: (f"{one} is on" for one in hosts if supervisor(cluster.lab.name, one)), _POWER_OFF_SECONDS)
    seconds = time.monotonic() - began
    boot_hosts(cluster.lab)
    cluster.wait_until_healthy()
    cluster.check_writer(restarted=True)
    assert cluster.on_container(f"sha256sum <{_UNSYNCED}") == written, cluster.on_container(f"ls -l {_UNSYNCED}")
    return f"all hosts were off after {seconds:.0f} s, and the unsynced file is whole"


def panic(cluster):
    """The kernel panics. The container is healed with all its records, and the host returns after a power cycle."""
    prepare_loss(cluster)
    console = paths(cluster.lab.name).host(KERNEL).console
    before = console.read_bytes().count(b"Kernel panic")
    cluster.on_kernel("systemd-run --on-active=2 sh -c 'echo c >/proc/sysrq-trigger'")
    wait_until_none(lambda: ["no panic"] if console.read_bytes().count(b"Kernel panic") == before else [], PATIENCE)
    away = wait_for_takeover(cluster)
    cluster.hardware("power-off", KERNEL)
    cluster.hardware("power-on", KERNEL)
    back = wait_for_return(cluster)
    cluster.check()
    return f"taken over after {away:.0f} s, and back {back:.0f} s after the boot"
