"""Open and create repositories, and keep their passwords.

The password is random. The cluster keeps it in Ceph's config-key store. The repository has a copy that is encrypted
with age, in each of two tiny repositories with a public password, which restic can read on every kind of destination.
The password is the first line of a copy. `spare.py` adds more lines to the copy in the second store.
"""

import asyncio
import errno
import json
import re
import secrets
from collections.abc import AsyncIterator
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from enum import Enum, auto

from meshctl.errors import HostError, SecretsError, UsageError
from meshctl.host.base import Host
from meshctl.secrets import Seal, encrypt_secret
from meshctl.services import ceph

from .access import Access
from .workers import FULL, TaskError, Worker

OLDEST = (0, 14)
"""The first restic with compression, which Debian 12 has."""
KEY_STORE, SPARE_STORE = "meshctl-key", "meshctl-spare"
_PUBLIC, _FILE = "meshctl", "password.age"
KEYS = "meshctl/repositories/"
_REACHING = 45
_ABSENT = re.compile(r"(repository does not exist|unable to open config file).*(does not exist|no such file|not found)")
_DAMAGED = re.compile(r"is damaged|invalid data returned|invalid character|unexpected end of JSON|Unmarshal|too short")
REPAIR = "If `config` or a key file is damaged or missing there, `meshctl repository repair` puts it back."


class UnopenedError(HostError):
    """A destination can be reached, but the `config` or a key file of its repository is damaged."""


class Found(Enum):
    """The results of an attempt to open a repository."""

    OPENED = auto()
    OTHER_PASSWORD = auto()
    NOTHING = auto()


@dataclass(frozen=True)
class Password:
    """The password of a repository, and the encrypted copy that was last stored for these recipients."""

    text: str = field(default_factory=lambda: secrets.token_hex(32), repr=False)
    recipients: list[str] = field(default_factory=list)
    sealed: str = ""


async def restic_version(worker: Worker, oldest: tuple[int, int] = OLDEST) -> tuple[int, ...]:
    """Return the version of restic. Raises HostError if it is too old."""
    text = (await worker.restic("version")).decode(errors="replace")
    if (version := tuple(map(int, re.findall(r"\d+", text)[:2]))) < oldest:
        message = f"restic {oldest[0]}.{oldest[1]} or later is needed, but this is {' '.join(text.split()[:2])}"
        raise HostError(worker.name, message, advice="Put a newer restic from restic.net into /usr/local/bin.")
    return version


async def probe(worker: Worker, access: Access) -> Found:
    """Try to open a repository. Raises HostError if its destination cannot be reached."""
    try:
        await worker.restic("cat", "--no-lock", "config", access=access, stall=worker.patience(_REACHING))
    except TaskError as error:
        if "wrong password" in error.message:
            return Found.OTHER_PASSWORD
        if _ABSENT.search(error.message):
            return Found.NOTHING
        if _DAMAGED.search(error.message):
            raise UnopenedError(worker.name, f"{access} cannot be opened: {error.message}", advice=REPAIR) from None
        advice = error.advice or "Check the address and the credentials, and that the server runs."
        raise HostError(worker.name, f"{access} cannot be reached: {error.message}", advice=advice) from None
    return Found.OPENED


def _key_store(access: Access, directory: str) -> Access:
    separator = "" if access.location.endswith(":") else "/"
    return replace(access, location=f"{access.location}{separator}{directory}", password=_PUBLIC)


async def repair_index(worker: Worker, access: Access | None = None) -> None:
    """List the packs again, including those that an interrupted backup has uploaded."""
    words = ("repair", "index") if await restic_version(worker) >= (0, 16) else ("rebuild-index",)
    await worker.restic(*words, access=access)


async def store_opens(worker: Worker, directory: str) -> bool:
    try:
        return await probe(worker, _key_store(worker.access, directory)) is Found.OPENED
    except UnopenedError:
        return False


async def sealed_copies(worker: Worker, directory: str) -> AsyncIterator[bytes]:
    """Yield the copies that can be read, newest first. An earlier one may be for an earlier key of the owner.

    One damaged index file hides all copies, and `repository repair` needs one, so the index is repaired here.
    """
    store = _key_store(worker.access, directory)
    opens, latest = await asyncio.gather(store_opens(worker, directory), read_copy(worker, directory, "latest"))
    if not opens:
        return
    if latest:  # This copy usually suffices, and each run of restic spends half a second on its key.
        yield latest
    listed = json.loads(await worker.restic("snapshots", "--no-lock", "--json", access=store)) or []
    unreadable = []
    for snapshot in reversed(listed):
        if not (sealed := await read_copy(worker, directory, snapshot["id"])):
            unreadable.append(snapshot)
        elif sealed != latest:
            yield sealed
    if unreadable:
        with suppress(TaskError):  # An append-only server takes the new index, but refuses to delete the old one.
            await repair_index(worker, store)
    for snapshot in unreadable:
        if sealed := await read_copy(worker, directory, snapshot["id"]):
            yield sealed


async def _sealed_passwords(worker: Worker) -> AsyncIterator[bytes]:
    for directory in (KEY_STORE, SPARE_STORE):
        async for sealed in sealed_copies(worker, directory):
            yield sealed


async def read_copy(worker: Worker, directory: str, snapshot: str) -> bytes | None:
    """Return a sealed password, or None if it is damaged. The cache would hide damage until the hosts are lost."""
    store = _key_store(worker.access, directory)
    try:
        return await worker.restic("dump", "--no-lock", "--no-cache", snapshot, _FILE, access=store)
    except TaskError:
        return None


async def unlock(worker: Worker, seal: Seal) -> None:
    """Give the worker the password that the repository itself has. Raises SecretsError for a wrong age key."""
    access, failures = worker.access, []
    async for sealed in _sealed_passwords(worker):
        try:
            content = seal.decrypt(sealed, f"the password of {access}").decode()
        except SecretsError as error:
            failures.append(error)
        else:
            worker.access = replace(access, password=content.partition("\n")[0])
            if await probe(worker, worker.access) is Found.OPENED:
                return
    if failures:
        advice = "Pass --age-identity with the key of one of the repository's secrets.age_recipients."
        raise SecretsError(failures[0].message, advice=advice)
    if await probe(worker, replace(access, password=_PUBLIC)) is Found.NOTHING:
        advice = f"Check the path and the mounts. {REPAIR}"
        raise HostError(worker.name, f"there is no repository at {access}", advice=advice)
    raise UsageError(
        f"{access} was not created by meshctl, or its keys are damaged",
        advice=f"Give meshctl a directory of its own. {REPAIR}",
    )


async def read_password(host: Host, access: Access) -> Password | None:
    (answer,) = await ceph.ask(host, {"prefix": "config-key get", "key": KEYS + access.key}, ok=(0, -errno.ENOENT))
    return None if answer.status else Password(**json.loads(answer.output))


async def keep_password(host: Host, access: Access, password: Password) -> None:
    await ceph.keep_copy(host, KEYS + access.key, json.dumps(asdict(password)).encode())


async def publish_password(worker: Worker, password: Password, recipients: tuple[str, ...]) -> Password:
    """Make sure that the repository has a readable copy of its password for these recipients."""
    is_for_recipients = password.sealed and set(recipients) <= set(password.recipients)
    if is_for_recipients and await read_copy(worker, KEY_STORE, "latest") == password.sealed.encode():
        return password
    for _ in range(2):  # Each copy gets a pack of its own, so that one damaged file does not lose the password.
        await store_sealed(worker, worker.access, sealed := encrypt_secret(password.text.encode(), recipients))
    return Password(password.text, list(recipients), sealed.decode())


async def store_sealed(worker: Worker, access: Access, sealed: bytes, directory: str = KEY_STORE) -> None:
    store = _key_store(access, directory)
    try:
        if await probe(worker, store) is Found.NOTHING:
            await worker.restic("init", access=store, stall=worker.patience(_REACHING))
        await worker.store([], _FILE, sealed, store)
    except (TaskError, UnopenedError) as error:
        advice = (
            "Check that it may be written, and delete it if it is damaged. On a rest-server, use a path of one level."
        )
        if isinstance(error, TaskError) and re.search(FULL, error.message):
            advice = error.advice
        raise HostError(worker.name, f"{store}: {error.message}", advice=advice) from None


async def key_files(worker: Worker) -> tuple[str, list[str]]:
    """Return the name of the key file that the worker's password opens, and the names of the others."""
    listed = json.loads(await worker.restic("key", "list", "--no-lock", "--json"))
    (prefix,) = (one["id"] for one in listed if one["current"])
    names = (await worker.restic("list", "--no-lock", "keys")).decode().split()
    (current,) = (name for name in names if name.startswith(prefix))
    return current, [name for name in names if name != current]


async def remove_other_keys(worker: Worker) -> None:
    """Leave only the worker's password. Raises HostError, which names the files, if the destination keeps others."""
    _, others = await key_files(worker)
    for number, key in enumerate(others):
        try:
            await worker.restic("key", "remove", key)
        except TaskError as error:
            files = " and ".join(f"keys/{one}" for one in others[number:])
            raise HostError(
                worker.name,
                f"the new password is in use, but an old one still opens {worker.access}: {error.message}",
                advice=f"If the destination is append-only, delete {files} there, and back up without --new-password.",
            ) from None


async def copy_passwords(worker: Worker, target: Access) -> None:
    async for sealed in _sealed_passwords(worker):
        await store_sealed(worker, target, sealed)
