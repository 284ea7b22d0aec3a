"""A command reports the errors that it can foresee before it asks for confirmation."""

from contextlib import asynccontextmanager
from dataclasses import replace

import pyrage
import pytest

from meshctl.cli.main import run
from meshctl.errors import SecretsError
from meshctl.host.fake import FakeHost
from meshctl.operations import connection
from meshctl.roles.pki.role import Pki
from meshctl.secrets import Seal
from meshctl.state import StateFolder
from meshctl.topology import loads
from tests.clusters import cluster_of
from tests.roles import golden
from tests.unit.engine.toys import ToyBootstrap
from tests.unit.owners import stored_ca

TEXT = (golden.TOPOLOGIES / "triangle.yaml").read_text() + "ceph: {gateway: {}}\n"
TRIANGLE = loads(TEXT, golden.TOPOLOGIES / "triangle.yaml")
IDENTITY = pyrage.x25519.Identity.generate()
RECIPIENT = str(IDENTITY.to_public())


@pytest.fixture(autouse=True)
def encrypted_own_ca(tmp_path):
    (file := tmp_path / "identity").touch(0o600)
    file.write_text(str(IDENTITY))
    stored_ca(StateFolder(tmp_path / "state", Seal((RECIPIENT,), file)), "Example Root")


def new_hosts():
    return {
        node.name: FakeHost(node.name).on("*").on("*/ceph-ask *", status=127).on("incus *", status=127)
        for node in TRIANGLE.nodes
    }


class RootPki(Pki):
    needs = frozenset()


async def test_bootstrap_reports_a_missing_identity_before_it_asks(tmp_path):
    questions = []

    async def agree(preview):
        questions.append(preview)

    cluster = replace(cluster_of(TRIANGLE, new_hosts()), state=StateFolder(tmp_path / "state", Seal((RECIPIENT,))))
    with pytest.raises(SecretsError, match="no identity was given"):
        await ToyBootstrap(classes=(RootPki,), agree=agree).look(cluster, lambda _event: None)
    assert questions == []


@pytest.mark.parametrize("line", ["add {} node3", "replace {} node3", "certs renew {}", "certs renew {} --ca"])
def test_other_commands_report_a_missing_identity_before_they_ask(line, tmp_path, monkeypatch, capsys):
    @asynccontextmanager
    async def connect(*_arguments, **_options):
        yield new_hosts()

    monkeypatch.setattr(connection, "connect_all_hosts", connect)
    monkeypatch.setattr(connection, "connect_for_job", connect)
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    file = tmp_path / "my.yaml"
    file.write_text(f"{TEXT}secrets: {{age_recipients: [{RECIPIENT}]}}\n")
    assert run([f"--state-dir={tmp_path}/state", *(word.format(file) for word in line.split())]) == 1
    assert "no identity was given" in " ".join(capsys.readouterr().err.split())
