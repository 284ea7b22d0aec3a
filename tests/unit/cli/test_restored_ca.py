"""`restore-backup` puts the HTTPS CA of a backup where the next bootstrap finds it."""

import pyrage
import pytest

from meshctl.backup.archives.archive import Archive, Contents
from meshctl.backup.envelope import Envelope
from meshctl.cli.main import run
from meshctl.contract.backup import piece
from meshctl.pki.ca import RESTORED_FILE, Authority
from meshctl.roles.pki import names
from meshctl.secrets import Seal
from meshctl.state import StateFolder
from tests.roles import golden

IDENTITY = pyrage.x25519.Identity.generate()
CA = Authority.for_https("triangle", names.cluster_names(golden.topology("triangle")))


@pytest.fixture
async def archive(tmp_path):
    topology = (golden.TOPOLOGIES / "triangle.yaml").read_text()
    topology += f"secrets: {{age_recipients: [{IDENTITY.to_public()}]}}\n"
    async with Archive(tmp_path / "a.tar.age", Envelope(Seal((str(IDENTITY.to_public()),)))) as archive:
        await archive.add(piece("topology/a.yaml", topology.encode()))
        await archive.add(piece(f"operator/{RESTORED_FILE}", CA.plain_text().encode()))
        await archive.finish(Contents("triangle", "", "", tuple(archive.members), (), "", ""))
    return tmp_path / "a.tar.age"


def test_the_ca_is_restored_with_an_encrypted_key(archive, tmp_path):
    (key := tmp_path / "key").touch(0o600)
    key.write_text(str(IDENTITY))
    options = [f"--state-dir={tmp_path}/state", f"--age-identity={key}"]
    assert run(["restore-backup", str(tmp_path / "new.yaml"), str(archive), *options]) == 0
    restored = Authority.load(StateFolder(tmp_path / "state", Seal((), key)), RESTORED_FILE)
    assert (restored.sealed, restored.plain_text()) == (True, CA.plain_text())
