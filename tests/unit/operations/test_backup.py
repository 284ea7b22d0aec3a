"""Backups: nothing plain on the disk, damage is noticed, and what can't be had is said."""

import asyncio
import base64
import json
import os
from collections.abc import AsyncIterator
from pathlib import Path

import pyrage
import pytest

from meshctl.backup.archives.archive import MANIFEST, Archive, Contents, inspect
from meshctl.backup.archives.target import new_archive_path
from meshctl.backup.envelope import DamagedError, Envelope
from meshctl.backup.operations.to_archive import BackupCluster
from meshctl.cli.backup_keys import envelope_of, passphrase_in
from meshctl.cli.options import Options
from meshctl.cli.view.backup_contents import as_json, lines
from meshctl.contract import backup as contract
from meshctl.contract.backup import CHUNK, Piece, files, large, output, piece
from meshctl.engine.abilities import offered
from meshctl.engine.discovery import discover
from meshctl.engine.events import Event
from meshctl.errors import HostError, MeshctlError, SecretsError, UsageError
from meshctl.host.fake import FakeHost
from meshctl.operations.report import as_json as report_json
from meshctl.secrets import PLAIN, Seal
from tests.clusters import cluster_of
from tests.fakes.repository import new_key
from tests.roles import golden
from tests.unit.cli.schemas import check_fields
from tests.unit.operations.sessions import session

TRIANGLE = golden.topology("triangle")
NEEDLE = b"a needle that nobody may find on the disk"
CONTENTS = Contents("triangle", "today", "anna on laptop7", ())


@pytest.fixture
def envelope(tmp_path: Path) -> Envelope:
    return Envelope(new_key(tmp_path / "identity"))


def drafts(folder: Path) -> list[Path]:
    return list(folder.glob(".*"))


async def written(path: Path, envelope: Envelope, *pieces: Piece) -> Contents:
    async with Archive(path, envelope) as archive:
        for one in pieces:
            await archive.add(one)
        contents = Contents("triangle", "today", "anna on laptop7", tuple(archive.members))
        assert await archive.finish(contents) > sum(one.size for one in contents.members)
    return contents


@pytest.mark.parametrize("passphrase", [None, "correct horse"])
async def test_what_was_put_in_is_read_back(tmp_path: Path, envelope: Envelope, passphrase: str | None) -> None:
    envelope = Envelope(PLAIN, passphrase) if passphrase else envelope
    path = tmp_path / "b.tar.age"
    big = os.urandom(3_000_000)
    contents = await written(path, envelope, piece("a", NEEDLE), piece("d/big", big), piece("empty", b""))
    assert inspect(path, envelope) == contents
    assert [(one.name, one.size) for one in contents.members] == [
        ("a", len(NEEDLE)),
        ("d/big", 3_000_000),
        ("empty", 0),
    ]
    assert path.stat().st_mode & 0o777 == 0o600
    assert NEEDLE not in path.read_bytes()
    assert path.read_bytes().startswith(b"age-encryption.org/v1")
    assert drafts(tmp_path) == []


async def test_the_draft_on_the_disk_is_never_plain(tmp_path: Path, envelope: Envelope) -> None:
    async with Archive(tmp_path / "b", envelope) as archive:
        await archive.add(piece("a", NEEDLE * 50_000))
        (draft,) = drafts(tmp_path)
        assert draft.stat().st_mode & 0o777 == 0o600
        assert NEEDLE not in draft.read_bytes()
    assert drafts(tmp_path) == []  # not finished, so nothing is left
    assert not (tmp_path / "b").exists()


async def test_damage_is_noticed(tmp_path: Path, envelope: Envelope) -> None:
    path = tmp_path / "b"
    await written(path, envelope, piece("a", os.urandom(300_000)))
    whole = path.read_bytes()
    flipped = whole[:150_000] + bytes([whole[150_000] ^ 1]) + whole[150_001:]
    for damaged in (whole[:-100_000], flipped, whole[:-1]):
        path.write_bytes(damaged)
        with pytest.raises(DamagedError, match="damaged or truncated"):
            inspect(path, envelope)
    path.write_bytes(b"something else")
    with pytest.raises(SecretsError, match="cannot be decrypted"):
        inspect(path, envelope)


def test_a_passphrase_that_takes_too_long_is_not_blamed_on_the_archive(tmp_path: Path) -> None:
    salt, body = "A" * 22, "A" * 43
    (path := tmp_path / "b").write_text(f"age-encryption.org/v1\n-> scrypt {salt} 40\n{body}\n--- {body}\n{'x' * 64}")
    with pytest.raises(SecretsError) as raised:
        inspect(path, Envelope(PLAIN, "correct horse"))
    assert "when it is idle" in raised.value.advice


async def test_a_list_that_lies_is_noticed(tmp_path: Path, envelope: Envelope) -> None:
    path = tmp_path / "b"
    async with Archive(path, envelope) as archive:
        await archive.add(piece("a", b"x"))
        await archive.finish(CONTENTS)
    with pytest.raises(DamagedError, match="does not match its manifest: a"):
        inspect(path, envelope)
    with path.open("wb") as stream:
        stream.write(pyrage.encrypt(bytes(10240), [pyrage.x25519.Recipient.from_str(envelope.seal.recipients[0])]))
    with pytest.raises(DamagedError, match=MANIFEST):
        inspect(path, envelope)


async def test_a_strangers_identity_opens_nothing(tmp_path: Path, envelope: Envelope) -> None:
    path = tmp_path / "b"
    await written(path, envelope)
    for other in (Envelope(PLAIN, "guess"), Envelope(Seal(identity=None))):
        with pytest.raises(SecretsError):
            inspect(path, other)


async def test_a_full_disk_is_an_error_and_no_hang(envelope: Envelope) -> None:
    with pytest.raises(MeshctlError, match="can't be written"):
        await fill(_full(envelope))


async def fill(archive: Archive) -> None:
    async with asyncio.timeout(60), archive:
        for number in range(64):
            await archive.add(piece(str(number), os.urandom(1 << 20)))


def _full(envelope: Envelope) -> Archive:
    class Full(Archive):
        def _seal(self, source, _sealed, opened) -> None:
            with Path("/dev/full").open("wb", buffering=0) as full:
                super()._seal(source, full, opened)

    return Full(Path("/tmp") / f"never-{os.getpid()}", envelope)


async def test_a_piece_that_breaks_off_leaves_no_archive(tmp_path: Path, envelope: Envelope) -> None:
    async def parts() -> AsyncIterator[bytes]:
        yield b"12"
        raise HostError("node1", "gone")

    async with Archive(tmp_path / "b", envelope) as archive:
        with pytest.raises(HostError, match="gone"):
            await archive.add(Piece("a", 4, parts()))
        with pytest.raises(MeshctlError, match="a should have 4 bytes, but 2 were received"):
            await archive.finish(CONTENTS)
    assert not (tmp_path / "b").exists()


async def test_bytes_of_commands_and_files_come_as_they_are() -> None:
    raw = bytes(range(256))
    host = FakeHost().on("bash * some command", base64.b64encode(raw).decode())
    one = await output(host, "x", ["some", "command"])
    assert [chunk async for chunk in one.chunks] == [raw]
    host.on("sh *", f"/etc/a\n{base64.b64encode(raw).decode()}\n/etc/b\n\n")
    assert [(one.name, one.size) async for one in files(host, "/etc/*")] == [
        ("hosts/node1/etc/a", 256), ("hosts/node1/etc/b", 0)]  # fmt: skip
    host.on("bash * other", "tHe SeCrEt!")
    with pytest.raises(HostError, match="not valid base64") as caught:
        await output(host, "x", ["other"])
    assert "SeCrEt" not in str(caught.value)
    host.on("sh *", f"Welcome!\n/etc/abc\n{base64.b64encode(raw).decode()}\n")
    with pytest.raises(HostError, match="not valid base64"):
        assert [one async for one in files(host, "/etc/*")] == []


async def test_large_files_come_in_parts() -> None:
    host = FakeHost().on("stat *", f"{CHUNK + 3}\n")
    host.on("bash * /f * 0", base64.b64encode(bytes(CHUNK)).decode()).on("bash * /f * 1", "YWJj")
    one = await large(host, "f", "/f")
    assert [len(chunk) async for chunk in one.chunks] == [CHUNK, 3]
    assert len(host.queried) == 3


def answering(name: str) -> FakeHost:
    host = FakeHost(name=name).on("bash *", "eA==").on("sh *", "").on("incus query *", "")
    host.on("incus query * /internal/sql", '{"Results": [{"rows": null}]}')
    host.on('*/ceph-ask *"df"*', json.dumps([{"status": 0, "output": '{"pools": []}', "error": ""}]))
    return host.on("sh * /etc/ceph/ceph.conf *", "/etc/ceph/ceph.conf\neA==\n")


async def run(backup: BackupCluster, tmp_path: Path, *hosts: FakeHost) -> list[Event]:
    events: list[Event] = []
    by_name = {host.name: host for host in hosts}
    report = await backup.run(session(cluster_of(TRIANGLE, by_name, tmp_path / "state"), events))
    check_fields("backup", report_json(report) | backup.as_json())
    return events


async def test_every_layers_pieces_are_in_it_and_nothing_is_changed(tmp_path: Path, envelope: Envelope) -> None:
    hosts = [answering(node.name) for node in TRIANGLE.nodes]
    backup = BackupCluster(tmp_path / "b", envelope)
    await run(backup, tmp_path, *hosts)
    assert [line for host in hosts for line in (*host.ran, *host.written)] == []
    contents = inspect(tmp_path / "b", envelope)
    assert contents.missing == ()
    names = {one.name for one in contents.members}
    assert names >= {
        "topology/triangle.yaml", "ceph/auth.keyring", "ceph/monmap", "ceph/osdmap", "ceph/config-key.json",
        "ovn/OVN_Northbound.db", "ovn/OVN_Southbound.db", "incus/global.sql",
        *(f"hosts/{node.name}/{what}" for node in TRIANGLE.nodes for what in ("incus/local.sql", "etc/ceph/ceph.conf")),
    }  # fmt: skip
    told = check_fields("backup-verify", as_json(backup.path, contents))
    assert told["complete"]
    assert "is intact: triangle" in next(lines(backup.path, contents))


async def test_what_a_half_dead_cluster_cannot_give_is_listed(tmp_path: Path, envelope: Envelope) -> None:
    host = answering("node1").on("bash * incus admin sql global .dump", status=1, stderr="no available cowsql leader")
    backup = BackupCluster(tmp_path / "b", envelope)
    await run(backup, tmp_path, host)
    missing = inspect(tmp_path / "b", envelope).missing
    assert missing[:2] == ("node2 could not be reached", "node3 could not be reached")
    assert "incus.shared@node1" in missing[2]
    assert "no available cowsql leader (`incus admin sql global .dump` exited with 1)" in missing[2]
    assert not backup.as_json()["complete"]


@pytest.mark.parametrize(("reached", "marks"), [(3, 0), (2, 1)])
async def test_only_an_incomplete_archive_is_marked(tmp_path, envelope, reached, marks):
    backup = BackupCluster(tmp_path / "triangle-20270101T020000Z.tar.age", envelope)
    await run(backup, tmp_path, *(answering(node.name) for node in TRIANGLE.nodes[:reached]))
    assert len(list(tmp_path.glob(f"{backup.path.name}.incomplete"))) == marks


async def test_secrets_are_in_no_event(tmp_path: Path, envelope: Envelope) -> None:
    secret = base64.b64encode(NEEDLE).decode()
    hosts = [answering(node.name).on("bash *", secret) for node in TRIANGLE.nodes]
    events = await run(BackupCluster(tmp_path / "b", envelope), tmp_path, *hosts)
    assert secret not in repr(events)
    assert NEEDLE.decode() not in repr(events)


def test_every_role_with_secrets_or_databases_takes_part() -> None:
    taking_part = {name for name in discover() if offered(name, contract.Backup)}
    assert taking_part >= {"ceph_mon", "ovn", "incus", "pki"}


def test_a_recipient_or_a_private_passphrase_file_encrypts_the_archive(tmp_path: Path, envelope: Envelope) -> None:
    assert envelope_of(Options(), TRIANGLE, envelope.seal.recipients, None, again=True).closes
    file = tmp_path / "p"
    file.touch(mode=0o600)
    file.write_text("correct horse\nanother line\n")
    assert envelope_of(Options(), TRIANGLE, (), file, again=True) == Envelope(PLAIN, "correct horse")
    assert "correct" not in repr(envelope_of(Options(), TRIANGLE, (), file, again=True))
    file.chmod(0o644)
    with pytest.raises(SecretsError, match=r"passphrase file .* has mode 0644"):
        passphrase_in(file, new=True)


def test_nothing_is_overwritten(tmp_path: Path) -> None:
    assert new_archive_path(tmp_path, "triangle").parent == tmp_path
    (tmp_path / "there").touch()
    with pytest.raises(UsageError, match="not overwritten"):
        new_archive_path(tmp_path / "there", "triangle")
