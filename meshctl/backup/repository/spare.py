"""Keep a spare copy of a repository's `config` and key file, and put them back. Without them, restic opens nothing.

The copy is encrypted with age. It is in the store `meshctl-spare` beside the repository, and in Ceph's
config-key store.
"""

import base64
import errno
import hashlib
import json
import os
import re
import tempfile
from collections.abc import AsyncIterator, Callable, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.poly1305 import Poly1305

from meshctl.backup.envelope import DamagedError
from meshctl.errors import HostError, SecretsError, UsageError
from meshctl.host.base import Host
from meshctl.secrets import Seal, encrypt_secret
from meshctl.services import ceph

from . import keys
from .access import Access
from .keys import KEY_STORE, SPARE_STORE, Password
from .workers import Worker

KEYS = "meshctl/spares/"
_BLOCK = 16
_FILE = re.compile(r"config|keys/[0-9a-f]{64}")


@dataclass(frozen=True)
class Spare:
    """The files are in base64, by their paths in the repository."""

    password: str = field(repr=False)
    recipients: Sequence[str]
    files: dict[str, str] = field(repr=False)

    def encode(self) -> bytes:
        return f"{self.password}\n{json.dumps({'recipients': self.recipients, 'files': self.files})}".encode()

    @classmethod
    def decode(cls, content: bytes) -> "Spare":
        password, _, rest = content.decode().partition("\n")
        spare = cls(password, **json.loads(rest))
        if not all(map(_FILE.fullmatch, spare.files)):  # Whoever can write to the destination can add a copy.
            raise DamagedError("a spare copy has other files than `config` and a key file")
        return spare


async def keep_spare(worker: Worker, host: Host, recipients: tuple[str, ...]) -> None:
    """Make sure that the destination and the cluster have a readable copy of the present files."""
    config = await worker.restic("cat", "--no-lock", "config")
    facts = [json.loads(config)["id"], worker.access.password, sorted(recipients)]
    fingerprint = hashlib.sha256(json.dumps(facts).encode()).hexdigest()
    kept = await _kept_by_cluster(host, worker.access)
    is_current = kept.get("fingerprint") == fingerprint
    if is_current and await keys.read_copy(worker, SPARE_STORE, "latest") == kept["sealed"].encode():
        return
    sealed = encrypt_secret(
        Spare(worker.access.password, recipients, await _files(worker, config)).encode(), recipients
    )
    record = json.dumps({"fingerprint": fingerprint, "sealed": sealed.decode()})
    await ceph.keep_copy(host, KEYS + worker.access.key, record.encode())
    await keys.store_sealed(worker, worker.access, sealed, SPARE_STORE)


async def _kept_by_cluster(host: Host, access: Access) -> dict[str, str]:
    (answer,) = await ceph.ask(host, {"prefix": "config-key get", "key": KEYS + access.key}, ok=(0, -errno.ENOENT))
    return {} if answer.status else dict(json.loads(answer.output))


async def _files(worker: Worker, config: bytes) -> dict[str, str]:
    """Return files that are equivalent to the repository's own. A key file is named by its checksum."""
    current, _ = await keys.key_files(worker)
    key = await worker.restic("cat", "--no-lock", "key", current)
    master_key = await worker.restic("cat", "--no-lock", "masterkey")
    files = {"config": _encrypt(config, master_key), f"keys/{hashlib.sha256(key).hexdigest()}": key}
    return {path: base64.b64encode(content).decode() for path, content in files.items()}


def _encrypt(plain: bytes, master_key: bytes) -> bytes:
    """Encrypt with AES-256 and Poly1305-AES, as restic's design document specifies.

    restic has no command that prints `config` as it is stored, and only restic reaches every kind of destination.
    """
    parts, nonce = json.loads(master_key), os.urandom(_BLOCK)
    key, mac_k, mac_r = map(base64.b64decode, (parts["encrypt"], parts["mac"]["k"], parts["mac"]["r"]))
    encrypted = Cipher(algorithms.AES(key), modes.CTR(nonce)).encryptor().update(plain)
    encrypted_nonce = Cipher(algorithms.AES(mac_k), modes.CTR(nonce)).encryptor().update(bytes(_BLOCK))
    return nonce + encrypted + Poly1305.generate_tag(mac_r + encrypted_nonce, encrypted)


async def unlock_for_repair(worker: Worker, host: Host | None, seal: Seal, say: Callable[[str], object]) -> None:
    """Open a repository like `keys.unlock`, but first put back the files without which it does not open."""
    try:
        await keys.unlock(worker, seal)
    except (HostError, SecretsError, UsageError) as error:
        if not await _put_back(worker, host, seal):
            if isinstance(error, SecretsError):
                raise
            advice = "No spare copy of `config` and the key file fits there. Check the path and the mounts."
            raise HostError(worker.name, error.message, advice=advice) from error
        say(f"`config` and the key file of {worker.access} are restored from their spare copy")
    await _repair_stores(worker, host, seal, say)


async def _spares(worker: Worker, host: Host | None, seal: Seal) -> AsyncIterator[Spare]:
    """Yield the copies that the owner's key opens. The cluster's comes last, because the path may have another disk."""
    copies = [sealed async for sealed in keys.sealed_copies(worker, SPARE_STORE)]
    if host and (kept := await _kept_by_cluster(host, worker.access)):
        copies.append(kept["sealed"].encode())
    for sealed in copies:
        try:
            content = seal.decrypt(sealed, f"the spare copy of {worker.access}")
        except SecretsError:
            continue  # This copy is for another key of the owner.
        yield Spare.decode(content)


async def _put_back(worker: Worker, host: Host | None, seal: Seal) -> bool:
    """Return whether a copy has fitted. Raises DamagedError for a destination to which only restic can write."""
    async for spare in _spares(worker, host, seal):
        if not worker.access.is_directory:
            raise _manual_repair(worker.access, spare)
        access = replace(worker.access, password=spare.password)
        if await worker.call("put_back_key_files", bool, access, files=spare.files):
            worker.access = access
            return True
    return False


def _manual_repair(access: Access, spare: Spare) -> DamagedError:
    directory = Path(tempfile.mkdtemp(prefix="meshctl-spare-"))
    (directory / "keys").mkdir()
    for path, content in spare.files.items():
        (directory / path).write_bytes(base64.b64decode(content))
    return DamagedError(
        f"`config` or the key file of {access} is lost or damaged, and restic cannot write them; {directory} has both",
        advice=f"On the destination, move `config` and `keys` out of the repository, and copy those in {directory} "
        "there. Or repair it on its server as restic:/DIRECTORY. Then run this command again.",
    )


async def _repair_stores(worker: Worker, host: Host | None, seal: Seal, say: Callable[[str], object]) -> None:
    """Replace a store that does not open. The next backup writes a new spare copy."""
    for directory in (KEY_STORE, SPARE_STORE):
        if worker.access.is_directory and not await keys.store_opens(worker, directory):
            for name in await worker.call("set_aside_store", directory=directory):
                say(f"{directory} did not open, and is renamed to {name}")
    if not await keys.store_opens(worker, KEY_STORE):
        async for spare in _spares(worker, host, seal):
            if spare.password != worker.access.password:  # A forged copy must not choose who gets the password.
                continue
            await keys.publish_password(worker, Password(spare.password), tuple(spare.recipients))
            await worker.call("give_to_owner")
            say(f"{KEY_STORE} is written again")
            break
