"""The file in the record of a backup: a tar.gz with the small files of an archive, encrypted with age."""

import asyncio
import hashlib
import io
import tarfile
from dataclasses import dataclass, field
from pathlib import Path

from meshctl.backup.archives.archive import MANIFEST, Contents, Member, parse_manifest
from meshctl.backup.envelope import Envelope
from meshctl.contract.backup import Piece
from meshctl.secrets import Seal

FILE = "configuration.tar.gz.age"


@dataclass
class Configuration:
    """The files, which are held in memory. The roles fill it like an `Archive`."""

    files: dict[str, bytes] = field(default_factory=dict, repr=False)
    left_out: list[str] = field(default_factory=list)
    one_stream: asyncio.Lock = field(default_factory=asyncio.Lock)

    async def add(self, piece: Piece) -> None:
        self.files[piece.name] = b"".join([chunk async for chunk in piece.chunks])

    @property
    def members(self) -> list[Member]:
        return [Member(name, len(data), hashlib.sha256(data).hexdigest()) for name, data in self.files.items()]

    def seal(self, contents: Contents, envelope: Envelope) -> bytes:
        plain, sealed = io.BytesIO(), io.BytesIO()
        with tarfile.open(fileobj=plain, mode="w:gz", compresslevel=6) as tar:
            for name, data in (self.files | {MANIFEST: contents.encode()}).items():
                info = tarfile.TarInfo(name)
                info.size, info.mode = len(data), 0o600
                tar.addfile(info, io.BytesIO(data))
        plain.seek(0)
        envelope.encrypt(plain, sealed)
        return sealed.getvalue()


def unseal(sealed: bytes, identity: Path | None, what: str) -> tuple[Contents, dict[str, bytes]]:
    """Return the manifest and the files. Raises SecretsError for a wrong key."""
    with tarfile.open(fileobj=io.BytesIO(Seal((), identity).decrypt(sealed, what))) as tar:
        files = {info.name: file.read() for info in tar if (file := tar.extractfile(info))}
    return parse_manifest(what, files.pop(MANIFEST)), files
