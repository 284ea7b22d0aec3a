"""`power` and `doctor` against the Redfish emulator of sushy-tools."""

import subprocess
import sys
import time
from pathlib import Path

import pytest

from meshctl.cli.main import run
from tests.fakes.bmc import PASSWORD, closed_port, write_certificate, write_topology

pytestmark = [pytest.mark.lab, pytest.mark.long]

PROGRAMS = Path(__file__).resolve().parents[2] / "build/sushy/bin"
HASH = "import bcrypt; print('admin:' + bcrypt.hashpw(input().encode(), bcrypt.gensalt(4)).decode())"


def install_emulator():
    if not (PROGRAMS / "sushy-emulator").exists():
        subprocess.run([sys.executable, "-m", "venv", PROGRAMS.parent], check=True)
        subprocess.run([PROGRAMS / "pip", "install", "--quiet", "sushy-tools==2.2.0"], check=True)


@pytest.fixture
def topology(tmp_path):
    install_emulator()
    certificate, users, config, log = (tmp_path / name for name in ("bmc.pem", "users", "sushy.conf", "sushy.log"))
    fingerprint = write_certificate(certificate)
    users.write_text(subprocess.check_output([PROGRAMS / "python", "-c", HASH], input=PASSWORD, text=True))
    settings = {"AUTH_FILE": users, "SSL_CERT": certificate, "SSL_KEY": certificate, "STATE_DIR": tmp_path}
    config.write_text("".join(f"SUSHY_EMULATOR_{key} = {str(value)!r}\n" for key, value in settings.items()))
    with closed_port() as port:
        argv = [PROGRAMS / "sushy-emulator", "--fake", "--interface=127.0.0.1", f"--port={port}", f"--config={config}"]
    with log.open("w") as stream, subprocess.Popen(argv, stdout=stream, stderr=stream) as emulator:
        try:
            while "Running on" not in log.read_text():
                assert emulator.poll() is None, log.read_text()
                time.sleep(0.2)
            with closed_port() as ssh_port:
                yield write_topology(tmp_path, ssh_port, url=f"https://127.0.0.1:{port}", fingerprint=fingerprint)
        finally:
            emulator.terminate()


def test_power_and_doctor(topology, tmp_path, capsys):
    for line, code, expected in (
        ("power node1 status", 0, "node1  off"),
        ("doctor", 4, "node1 is off"),
        ("power all on", 0, "node1  on"),
        ("doctor", 4, "node1 is on, but unreachable"),
        ("power node1 cycle --force --yes", 0, "node1  on"),
        ("power node1 off --yes", 0, "node1  off"),
    ):
        command, *arguments = line.split()
        assert run([command, *topology, *arguments]) == code
        assert expected in capsys.readouterr().out
    (tmp_path / "password").write_text("wrong")
    assert run(["power", *topology, "node1", "on"]) == 1
    assert "rejects the user admin" in capsys.readouterr().err
