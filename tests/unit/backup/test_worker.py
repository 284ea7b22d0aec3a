"""The worker with this machine's restic, in a local repository."""

import asyncio
import json
import os
import subprocess
from dataclasses import replace

import pytest

from meshctl.backup.envelope import DamagedError
from meshctl.backup.repository import checking, keys, upkeep
from meshctl.backup.repository.access import Access
from meshctl.backup.repository.inventory import Inventory, record_tags, tags
from meshctl.backup.repository.workers import TaskError, Worker
from meshctl.errors import HostError, SecretsError, UsageError
from meshctl.reminders import Reminders, reminding
from tests.fakes.repository import create_empty, new_key

pytestmark = pytest.mark.needs("restic")

PASSWORD = keys.Password()
TAGS = tags(cluster="home", run="20270101T000000Z")


@pytest.fixture
def access(tmp_path):
    return Access(str(create_empty(tmp_path / "repository", PASSWORD.text)), password=PASSWORD.text)


@pytest.fixture
async def worker(access):
    async with Worker(None, access).running() as worker:
        yield worker


def fake_restic(tmp_path, monkeypatch, script):
    (tmp_path / "restic").write_text(f"#!/bin/sh\n{script}\n")
    (tmp_path / "restic").chmod(0o700)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")


async def test_only_the_owners_key_opens_the_repository(worker, tmp_path):
    seal, worker.access = new_key(tmp_path / "key"), replace(worker.access, password="")
    with pytest.raises(UsageError, match="was not created by meshctl"):
        await keys.unlock(worker, seal)
    await keys.publish_password(worker, PASSWORD, seal.recipients)
    with pytest.raises(SecretsError, match="cannot decrypt the password"):
        await keys.unlock(worker, new_key(tmp_path / "other"))
    await keys.unlock(worker, seal)
    assert worker.access.password == PASSWORD.text


async def test_the_repository_of_another_cluster_is_refused(worker):
    await worker.store(TAGS, "a", b"a")
    with pytest.raises(UsageError, match="has the backups of home, not of office"):
        await Inventory.read(worker, "office")


async def test_an_old_restic_is_refused(access, tmp_path, monkeypatch):
    fake_restic(tmp_path, monkeypatch, "echo restic 0.12.1 compiled with go1.18")
    async with Worker(None, access).running() as worker:
        with pytest.raises(HostError, match=r"0\.14 or later is needed, but this is restic 0\.12\.1"):
            await keys.restic_version(worker)


async def test_a_lack_of_progress_ends_restic_and_no_password_is_shown(access, tmp_path, monkeypatch):
    fake_restic(tmp_path, monkeypatch, 'echo "cannot reach $RESTIC_REPOSITORY" >&2; exec sleep 60')
    login = {"RESTIC_REST_USERNAME": "me", "RESTIC_REST_PASSWORD": "p@ss"}
    async with Worker(None, Access("rest:http://nas/", login)).running() as worker:
        with pytest.raises(TaskError, match=r"made no progress for 1 s: cannot reach rest:http://me:\*\*\*@nas/$"):
            await worker.restic("check", stall=1)


async def test_a_wait_shows_the_last_error_without_the_password(access, tmp_path, monkeypatch):
    error = "Load($RESTIC_REPOSITORY) returned error, retrying after 2s: 500 Internal Server Error"
    fake_restic(tmp_path, monkeypatch, f'echo "an earlier error" >&2; echo "{error}" >&2; exec sleep 600')
    login, lines = {"RESTIC_REST_USERNAME": "me", "RESTIC_REST_PASSWORD": "p@ss"}, asyncio.Queue()
    async with Worker(None, Access("rest:http://nas/", login)).running() as worker, asyncio.timeout(120):
        with reminding(Reminders(lines.put_nowait, 0.1)):
            call = asyncio.create_task(worker.restic("check"))
        while "error" not in (line := await lines.get()):
            pass
        call.cancel()
    assert line.endswith("last error: Load(rest:http://me:***@nas/) returned error: 500 Internal Server Error")


async def test_the_error_of_a_long_log_ends_with_its_last_line(access, tmp_path, monkeypatch):
    fake_restic(tmp_path, monkeypatch, "seq -f 'adding pack %g' 9 >&2; echo 'Fatal: 403 Forbidden' >&2; exit 1")
    async with Worker(None, access).running() as worker:
        with pytest.raises(TaskError, match=r"adding pack 3 / Fatal: 403 Forbidden$"):
            await worker.restic("repair", "index")


async def test_a_snapshot_that_lacks_files_does_not_count(access, tmp_path, monkeypatch):
    summary = {"message_type": "summary", "snapshot_id": "a", "data_added": 1, "total_bytes_processed": 1}
    fake_restic(tmp_path, monkeypatch, f"echo '{json.dumps(summary)}'; exit 3")
    async with Worker(None, access).running() as worker:
        with pytest.raises(TaskError, match="restic backup failed"):
            await worker.store(TAGS, "a", b"a")


async def test_the_output_of_a_failed_command_does_not_count(worker):
    with pytest.raises(TaskError, match="cut short"):
        await worker.call("save_stream", tags=TAGS, argv=["sh", "-c", "echo half; echo cut short >&2; exit 1"])


async def test_a_live_lock_is_explained_and_a_stale_one_is_removed(worker, tmp_path):
    argv, environment = (
        ("restic", "-r", worker.access.location, "backup", "--stdin"),
        {"RESTIC_PASSWORD": PASSWORD.text},
    )
    other = await asyncio.create_subprocess_exec(*argv, stdin=subprocess.PIPE, env=os.environ | environment)
    async with asyncio.timeout(60):
        while not list(tmp_path.glob("repository/locks/*")):
            await asyncio.sleep(0.1)
    with pytest.raises(TaskError, match="already locked") as locked:
        await upkeep.prune(worker, [])
    other.kill()
    await other.wait()
    await upkeep.prune(worker, [])
    assert ("30 minutes" in locked.value.advice, list(tmp_path.glob("repository/locks/*"))) == (True, [])


async def test_damage_names_its_guest_until_it_is_repaired(worker, tmp_path):
    saved = {name: await worker.store(TAGS, name, os.urandom(size)) for name, size in (("web", 90000), ("db", 9))}
    found = await Inventory.read(worker)
    guests = {name: [found.find(one["id"]).name] for name, one in saved.items()}
    await worker.store([*TAGS, *record_tags(guests, whole=True, complete=True)], "record", b"record")
    (pack := max(tmp_path.glob("repository/data/*/*"), key=lambda file: file.stat().st_size)).chmod(0o600)
    pack.write_bytes(b"rotten" + pack.read_bytes()[6:])
    for share in (int(pack.name[:2], 16), int(pack.name[:2], 16) + 1):
        with pytest.raises(DamagedError, match=r"the backups of web \(2027-01-01T00:00:00Z\)$"):
            await checking.check(worker, await Inventory.read(worker), share % 2, 2)
