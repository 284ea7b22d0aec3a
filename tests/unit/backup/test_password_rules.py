"""The rules by which a repository's password is found, stored and replaced."""

import base64
import json
from dataclasses import replace

import pytest

from meshctl.backup.envelope import DamagedError
from meshctl.backup.repository import keys, spare
from meshctl.backup.repository.keys import KEY_STORE, SPARE_STORE, Found, Password, UnopenedError
from meshctl.backup.repository.workers import TaskError
from meshctl.errors import HostError, SecretsError, UsageError
from meshctl.secrets import encrypt_secret
from tests.fakes.repository import new_key
from tests.fakes.worker import FakeWorker

RIGHT = Password().text
PROBE = "cat --no-lock config"
ABSENT = TaskError("node1", "Fatal: unable to open config file: no such file or directory")
WRONG = TaskError("node1", "Fatal: wrong password or no key found")
DAMAGED = TaskError("node1", "Fatal: config or key 1a2b is damaged")


@pytest.fixture
def seal(tmp_path):
    return new_key(tmp_path / "key")


@pytest.fixture
def worker():
    """Return a worker whose repository opens with the password RIGHT, and has no key stores."""
    worker = FakeWorker().on(f"meshctl-* {PROBE}", ABSENT).on("meshctl-* init").on("meshctl-* store_file")
    worker.on("meshctl-* dump *", ABSENT)
    return worker.on(PROBE, lambda access: b"" if access.password == RIGHT else WRONG)


def fill_store(worker, store, recipients, *contents):
    """Give a key store one encrypted copy of each content, oldest first."""
    worker.on(f"{store} {PROBE}")
    worker.on(f"{store} snapshots *", json.dumps([{"id": str(number)} for number in range(len(contents))]))
    for number, content in enumerate(contents):
        sealed = encrypt_secret(content, recipients)
        worker.on(f"{store} dump * {number} password.age", sealed).on(f"{store} dump * latest password.age", sealed)


@pytest.mark.parametrize(
    ("answer", "found"), [(b"", Found.OPENED), (WRONG, Found.OTHER_PASSWORD), (ABSENT, Found.NOTHING)]
)
async def test_a_probe_tells_a_missing_repository_from_a_wrong_password(worker, answer, found):
    assert await keys.probe(worker.on(PROBE, answer), worker.access) is found


@pytest.mark.parametrize(
    ("message", "error", "advice"),
    [
        (DAMAGED.message, UnopenedError, "repository repair"),
        ("connection refused", HostError, "Check the address"),
        ("Host key verification failed", HostError, "ssh-keyscan"),
    ],
)
async def test_a_damaged_or_unreachable_repository_does_not_count_as_missing(worker, message, error, advice):
    with pytest.raises(HostError) as failure:
        await keys.probe(worker.on(PROBE, TaskError("node1", message)), worker.access)
    assert (type(failure.value), advice in failure.value.advice) == (error, True)


@pytest.mark.parametrize("store", [KEY_STORE, SPARE_STORE])
async def test_the_copy_whose_password_opens_the_repository_is_used(worker, seal, store):
    fill_store(worker, store, seal.recipients, f"{RIGHT}\nmore lines".encode(), b"of an interrupted change")
    await keys.unlock(worker, seal)
    assert worker.access.password == RIGHT


async def test_the_copies_are_not_listed_if_the_latest_one_opens_the_repository(worker, seal):
    fill_store(worker, KEY_STORE, seal.recipients, b"an earlier password", RIGHT.encode())
    await keys.unlock(worker, seal)
    assert (worker.access.password, [one for one in worker.requests if "snapshots" in one]) == (RIGHT, [])


async def test_the_error_says_why_no_password_was_found(worker, seal, tmp_path):
    with pytest.raises(UsageError, match="was not created by meshctl"):
        await keys.unlock(worker, seal)
    with pytest.raises(HostError, match="there is no repository"):
        await keys.unlock(worker.on(PROBE, ABSENT), seal)
    fill_store(worker, KEY_STORE, new_key(tmp_path / "other").recipients, RIGHT.encode())
    with pytest.raises(SecretsError, match="cannot decrypt"):
        await keys.unlock(worker, seal)


@pytest.mark.parametrize(
    ("changes", "stored", "written"),
    [({}, b"copy", 0), ({}, b"another copy", 2), ({"recipients": ["former"]}, b"copy", 2), ({"sealed": ""}, b"", 2)],
    ids=["current", "replaced", "another recipient", "never stored"],
)
async def test_the_password_is_stored_twice_unless_the_owner_can_read_it(worker, seal, changes, stored, written):
    password = replace(Password(RIGHT, list(seal.recipients), "copy"), **changes)
    published = await keys.publish_password(worker.on(f"{KEY_STORE} dump *", stored), password, seal.recipients)
    assert worker.requests.count(f"{KEY_STORE} store_file") == written
    assert (published.text, published.recipients) == (RIGHT, list(seal.recipients))


@pytest.fixture
def three_keys(worker):
    listed = [{"id": name[:2], "current": name == "bb22"} for name in ("aa11", "bb22", "cc33")]
    return (
        worker.on("key list *", json.dumps(listed)).on("list --no-lock keys", b"aa11\nbb22\ncc33\n").on("key remove *")
    )


async def test_every_key_is_removed_but_the_one_in_use(three_keys):
    await keys.remove_other_keys(three_keys)
    assert [one for one in three_keys.requests if "remove" in one] == ["key remove aa11", "key remove cc33"]


async def test_the_keys_that_cannot_be_removed_are_named(three_keys):
    with pytest.raises(HostError, match="an old one still opens") as failure:
        await keys.remove_other_keys(three_keys.on("key remove cc33", TaskError("node1", "403 Forbidden")))
    assert "delete keys/cc33 there" in failure.value.advice


def spare_copy(seal, password, path="config"):
    return spare.Spare(password, seal.recipients, {path: "", f"keys/{'0' * 64}": ""}).encode()


def test_a_spare_copy_can_name_no_other_file(seal):
    assert spare.Spare.decode(spare_copy(seal, RIGHT)).password == RIGHT
    with pytest.raises(DamagedError):
        spare.Spare.decode(spare_copy(seal, RIGHT, "../config"))


@pytest.mark.parametrize(("fitting", "password"), [({RIGHT}, RIGHT), (set(), "")], ids=["one fits", "none fits"])
async def test_only_a_spare_copy_that_fits_gives_the_password(worker, seal, fitting, password):
    fill_store(worker, SPARE_STORE, seal.recipients, spare_copy(seal, RIGHT), spare_copy(seal, "other"))
    worker.on("put_back_key_files", lambda access, **_: access.password in fitting)
    assert (await spare._put_back(worker, None, seal), worker.access.password) == (bool(fitting), password)


async def test_for_a_server_the_spare_files_are_handed_to_the_owner(worker, seal):
    worker.access = replace(worker.access, location="rest:http://nas")
    fill_store(worker, SPARE_STORE, seal.recipients, spare_copy(seal, RIGHT))
    with pytest.raises(DamagedError, match="restic cannot write them"):
        await spare._put_back(worker, None, seal)


@pytest.mark.parametrize(
    ("location", "key_store", "set_aside", "copies"),
    [("/backup", b"", 0, 0), ("/backup", DAMAGED, 1, 2), ("rest:http://nas", ABSENT, 0, 2)],
    ids=["intact", "damaged", "lost on a server"],
)
async def test_only_a_key_store_that_does_not_open_is_replaced(worker, seal, *, location, key_store, set_aside, copies):
    def rename_store(_access, directory):
        worker.on(f"{directory} {PROBE}", ABSENT)
        return [f"{directory}.damaged"]

    worker.access = replace(worker.access, location=location, password=RIGHT)
    worker.on(f"{KEY_STORE} {PROBE}", key_store).on("set_aside_store", rename_store).on("give_to_owner")
    fill_store(worker, SPARE_STORE, seal.recipients, *(spare_copy(seal, one) for one in (RIGHT, RIGHT, "forged")))
    await spare._repair_stores(worker, None, seal, print)
    assert [worker.requests.count(one) for one in ("set_aside_store", f"{KEY_STORE} store_file")] == [set_aside, copies]
    if copies:
        stored = base64.b64decode(worker.arguments[f"{KEY_STORE} store_file"]["content"])
        assert seal.decrypt(stored, "the password") == RIGHT.encode()
