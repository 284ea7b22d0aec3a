"""The stages in which hosts lose power, shut down or crash."""

import time

from meshctl.lab.hosts.machines import supervisor
from meshctl.lab.names import paths
from tests.kernel.building import POOL
from tests.kernel.cluster import CONTAINERS, KERNEL, PATIENCE, WRITER, boot_hosts
from tests.kernel.fencing import prepare_loss, wait_for_return, wait_for_takeover
from tests.life.checker import wait_until_none

_UNSYNCED = f"{POOL}/custom/default_{WRITER}_files/unsynced"
_POWER_OFF_SECONDS = 400
_WATCHDOG_STATE = "cat /sys/class/watchdog/watchdog0/state"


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
    """The kernel panics. The container is healed with all its records, and the host reboots and returns by itself."""
    prepare_loss(cluster)
    boot, announced = _boot_id(cluster), _count_on_console(cluster, "Rebooting in 10 seconds")
    _crash(cluster)
    away = wait_for_takeover(cluster)
    _wait_for_reboot(cluster, boot)
    assert _count_on_console(cluster, "Rebooting in 10 seconds") == announced + 1
    back = wait_for_return(cluster)
    cluster.check()
    return f"taken over after {away:.0f} s, and back {back:.0f} s after the boot"


def hang(cluster):
    """The kernel halts, and the watchdog of the emulated chipset resets the host. Both settings survive the boot."""
    boot, announced = _boot_id(cluster), _count_on_console(cluster, "Rebooting in")
    cluster.on_kernel("sysctl kernel.panic=0")
    _crash(cluster)
    began = time.monotonic()
    _wait_for_reboot(cluster, boot)
    seconds = time.monotonic() - began - float(cluster.on_kernel("cat /proc/uptime").split()[0])
    assert _count_on_console(cluster, "Rebooting in") == announced
    assert cluster.on_kernel("sysctl -n kernel.panic") == "10\n"
    cluster.wait_for(KERNEL, "an active watchdog", f"{_WATCHDOG_STATE} | grep -x active")
    cluster.wait_until_healthy()
    cluster.check_writer(restarted=True)
    return f"the watchdog reset the host after {seconds:.0f} s"


def _crash(cluster):
    before = _count_on_console(cluster, "Kernel panic")
    cluster.on_kernel("systemd-run --on-active=2 --timer-property=AccuracySec=1 sh -c 'echo c >/proc/sysrq-trigger'")
    wait_until_none(lambda: ["no panic"] if _count_on_console(cluster, "Kernel panic") == before else [], PATIENCE)


def _count_on_console(cluster, message):
    return paths(cluster.lab.name).host(KERNEL).console.read_bytes().count(message.encode())


def _boot_id(cluster):
    return cluster.on_kernel("cat /proc/sys/kernel/random/boot_id").strip()


def _wait_for_reboot(cluster, boot):
    cluster.wait_for(KERNEL, "the reboot", f"! grep {boot} /proc/sys/kernel/random/boot_id")
