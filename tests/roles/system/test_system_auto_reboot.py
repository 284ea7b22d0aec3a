"""meshctl configures the reboot after a panic and the watchdog only where the owner has not."""

import os
import subprocess

import pytest

from meshctl.host.fake import FakeHost
from meshctl.roles.system import auto_reboot
from meshctl.roles.system.auto_reboot import PANIC_FILE, WATCHDOG_FILE

DEVICE = "/sys/class/watchdog/watchdog0"
STOCK = {
    "/proc/cmdline": "root=/dev/sda1 softlockup_panic=1",
    "/proc/sys/kernel/panic": "0",
    "/etc/sysctl.conf": "#kernel.panic = 5\nkernel.panic_on_oops = 1",
    "/etc/systemd/system.conf": "[Manager]\n#RuntimeWatchdogSec=off",
    f"{DEVICE}/state": "inactive",
    "/bin/systemctl": "#!/bin/sh\necho 0",
    "/bin/systemd-detect-virt": "#!/bin/sh\nexit 1",
}
CONFIGURED = {
    PANIC_FILE: "kernel.panic = 10",
    WATCHDOG_FILE: "RuntimeWatchdogSec=120",
    "/proc/sys/kernel/panic": "10",
    f"{DEVICE}/state": "active",
    "/bin/systemctl": "#!/bin/sh\necho 2min",
}


async def configured_host(root, files):
    """Run the real script on the files, and configure a fake host according to its output."""
    for path, content in files.items():
        file = root / path.lstrip("/")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(f"{content}\n")
        file.chmod(0o755)
    host = FakeHost("node1").on("*").on(f"sh -s -- {PANIC_FILE} *", script_output(root))
    await auto_reboot.configure(host, await auto_reboot.read_settings(host))
    return host


def script_output(root):
    environment = {"PATH": f"{root}/bin:{os.defpath}", "MESHCTL_ROOT": str(root)}
    return subprocess.check_output(auto_reboot.QUERY, input=auto_reboot.SCRIPT, env=environment).decode()


@pytest.mark.parametrize(
    ("files", "written"),
    [
        ({}, {PANIC_FILE, WATCHDOG_FILE}),
        (CONFIGURED, {PANIC_FILE, WATCHDOG_FILE}),
        ({"/bin/systemd-detect-virt": "#!/bin/sh"}, set()),
        ({"/proc/cmdline": "ro panic=0"}, {WATCHDOG_FILE}),
        ({"/proc/cmdline": "sysctl.kernel.panic=0"}, {WATCHDOG_FILE}),
        ({"/proc/sys/kernel/panic": "-1"}, {WATCHDOG_FILE}),
        ({"/etc/sysctl.conf": "kernel.panic=0"}, {WATCHDOG_FILE}),
        ({"/etc/sysctl.d/local.conf": " -kernel/panic = 0"}, {WATCHDOG_FILE}),
        ({"/proc/cmdline": "ro systemd.watchdog_sec=off"}, {PANIC_FILE}),
        ({"/etc/systemd/system.conf": "RuntimeWatchdogSec=off"}, {PANIC_FILE}),
        ({"/usr/lib/systemd/system.conf.d/vendor.conf": "RuntimeWatchdogSec=15"}, {PANIC_FILE}),
        ({f"{DEVICE}/state": "active"}, {PANIC_FILE}),
        ({f"{DEVICE}/nowayout": "1"}, {PANIC_FILE}),
    ],
)
async def test_only_unconfigured_settings_are_written(tmp_path, files, written):
    assert set((await configured_host(tmp_path, STOCK | files)).files) == written


async def test_a_host_without_a_watchdog_gets_no_drop_in(tmp_path):
    files = {path: content for path, content in STOCK.items() if not path.startswith(DEVICE)}
    assert set((await configured_host(tmp_path, files)).files) == {PANIC_FILE}


async def test_a_daemon_that_the_owner_enables_later_gets_the_watchdog(tmp_path):
    link = tmp_path / "etc/systemd/system/default.target.wants/watchdog.service"
    link.parent.mkdir(parents=True)
    link.symlink_to("/nowhere/watchdog.service")
    host = await configured_host(tmp_path, STOCK | CONFIGURED)
    assert host.ran == [f"sh -c rm -f {WATCHDOG_FILE} && systemctl daemon-reload"]
