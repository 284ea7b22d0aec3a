"""The script of the hosts' timer, with the real openssl. `incus` and `systemctl` only record their arguments."""

import os
import subprocess
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from meshctl.pki import certs, issuing
from meshctl.pki.ca import operators_ca
from meshctl.services import tls
from tests.roles.pki.hosts import S3, bootstrap, new_cluster
from tests.unit.owners import owners

SCRIPT = Path(__file__).parents[3] / "roles/pki/renew.sh"
RECORDER = """#!/bin/sh
echo "${0##*/} $1 $2" >>"$CALLS"
case "$1 $2" in
"$FAIL") exit 1 ;;
"query /1.0") echo '{"environment": {"server_name": "node1"}}' ;;
"cluster list") printf '%s\\n' ONLINE "$OTHER_MEMBER" ONLINE ;;
list-units*) echo "page.service loaded active running" ;;
esac
"""
QUERIES = ("--plain", "/1.0", "cluster list")
RESTART = "systemctl restart page.service"


class Machine:
    def __init__(self, root):
        self.root, self.https, self.incus = root, root / "https", root / "incus"
        for directory in (self.https, self.incus, root / "bin"):
            directory.mkdir()
        for name in ("incus", "systemctl"):
            (root / "bin" / name).write_text(RECORDER)
            (root / "bin" / name).chmod(0o755)

    async def with_https(self, monkeypatch, days, *, own_ca=False):
        cluster = new_cluster(self.root, S3)
        if own_ca:
            owners(cluster.state)
        monkeypatch.setattr(issuing, "HTTPS_LIFE", timedelta(days=days))
        await bootstrap(cluster)
        for path, file in cluster.leader.files.items():
            if path.startswith(tls.HTTPS_FOLDER):
                (self.https / Path(path).name).write_bytes(file.content)

    def with_incus(self, name, leaf):
        (self.incus / f"{name}.crt").write_text(leaf.certificate)
        (self.incus / f"{name}.key").write_text(leaf.key)

    def is_trusted(self, file):
        argv = ["openssl", "verify", "-purpose", "sslserver", "-CAfile", self.https / "trusted.pem", file]
        return subprocess.run(argv, check=False).returncode == 0

    def run(self, fail="", other_member="ONLINE"):
        """Run the script, and return its exit status and the commands that change something."""
        (calls := self.root / "calls").write_text("")
        environment = {"PATH": f"{self.root}/bin:{os.environ['PATH']}", "CALLS": str(calls), "FAIL": fail}
        environment["OTHER_MEMBER"] = other_member
        argv = ["sh", SCRIPT, self.https, self.incus, "page.service"]
        status = subprocess.run(argv, env=environment, capture_output=True, check=False).returncode
        return status, [line for line in calls.read_text().splitlines() if not line.endswith(QUERIES)]


@pytest.fixture
def machine(tmp_path):
    return Machine(tmp_path)


def days_left(file):
    return (certs.inspect(file.read_text()).not_after - datetime.now(UTC)).days


def self_signed(monkeypatch, days):
    monkeypatch.setattr(issuing, "INCUS_LIFE", timedelta(days=days))
    return issuing.self_signed("node1")


def test_a_host_without_certificates_is_left_alone(machine):
    assert machine.run() == (0, [])


@pytest.mark.parametrize(
    ("own_ca", "days", "renewed"),
    [(False, 31, False), (False, 29, True), (False, -0.5, True), (True, 8, False), (True, 6, True)],
)
async def test_the_https_certificate_is_renewed_in_time(machine, monkeypatch, own_ca, days, renewed):
    await machine.with_https(monkeypatch, days, own_ca=own_ca)
    file = machine.https / "cert.pem"
    before = certs.inspect(file.read_text())
    assert machine.run() == (0, [RESTART] if renewed else [])
    after = certs.inspect(file.read_text())
    assert (days_left(file) == 729) == renewed
    assert (after.names, after.usages, after.public_key) == (before.names, {"server"}, before.public_key)
    assert machine.is_trusted(file)
    assert machine.run() == (0, [])


async def test_a_failed_restart_is_repeated(machine, monkeypatch):
    await machine.with_https(monkeypatch, 10)
    assert machine.run(fail="restart page.service")[0] != 0
    assert machine.run() == (0, [RESTART])


def test_the_members_certificate_is_trusted_before_it_is_used(machine, monkeypatch):
    machine.with_incus("cluster", self_signed(monkeypatch, 31))
    machine.with_incus("server", self_signed(monkeypatch, 29))
    assert machine.run(fail="query -X") == (1, ["incus query -X"])
    assert days_left(machine.incus / "server.crt") == 28
    assert machine.run() == (0, ["incus query -X", "systemctl try-restart incus.service"])
    assert days_left(machine.incus / "server.crt") > 36000
    assert machine.run() == (0, [])


@pytest.mark.parametrize("own_ca", [False, True])
def test_the_cluster_certificate_is_renewed_unless_a_ca_has_issued_it(machine, monkeypatch, own_ca):
    leaf = self_signed(monkeypatch, 29)
    if own_ca:
        state = new_cluster(machine.root).state
        owners(state, days=29)
        leaf = operators_ca(state).issue_for_https("incus.example.net", [])
    machine.with_incus("cluster", leaf)
    machine.with_incus("server", self_signed(monkeypatch, 3000))
    assert machine.run() == (0, [] if own_ca else ["incus cluster update-certificate"])


@pytest.mark.parametrize("status", ["OFFLINE", "EVACUATED"])
def test_only_the_cluster_certificate_waits_for_a_member_that_may_be_down(machine, monkeypatch, status):
    machine.with_incus("cluster", self_signed(monkeypatch, 29))
    machine.with_incus("server", self_signed(monkeypatch, 29))
    assert machine.run(other_member=status) == (0, ["incus query -X", "systemctl try-restart incus.service"])
    assert machine.run(fail="cluster list") == (0, [])
    assert machine.run() == (0, ["incus cluster update-certificate"])
