"""A real process reports to systemd's socket while its threads wait as announced, and stops when one is stuck."""

import socket
import subprocess
import sys

import pytest

DAEMON = """
import sys, threading, time
from meshctl.agent.system import System
system = System()
system.spawn(lambda: system.watchdog.expect_wait(-100)).result()  # A thread that has ended is not overdue.
time.sleep(0.1)
system.watchdog.start(sys.argv[1], sys.argv[2], every=0.01)
system.watchdog.margin = 0
threading.Thread(target=lambda: (sys.stdin.readline(), FAULT), daemon=True).start()
system.sleep(100)
"""


@pytest.mark.parametrize("fault", ["system.sleep(0), time.sleep(100)", "1 / 0"])
def test_the_reports_end_when_a_thread_is_stuck_or_has_crashed(tmp_path, fault):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind("")
        systemd.settimeout(60)
        script = DAEMON.replace("FAULT", fault)
        argv = [sys.executable, "-c", script, f"@{systemd.getsockname()[1:].decode()}", tmp_path]
        with subprocess.Popen(argv, stdin=subprocess.PIPE, stderr=subprocess.PIPE) as daemon:
            try:
                assert {systemd.recv(64) for _ in range(20)} == {b"WATCHDOG=1"}
                assert (tmp_path / "alive").exists()
                daemon.stdin.close()
                systemd.settimeout(0.5)
                with pytest.raises(TimeoutError):
                    [systemd.recv(64) for _ in range(1000)]
                assert any(b"systemd will restart" in line for line in daemon.stderr)
            finally:
                daemon.kill()
