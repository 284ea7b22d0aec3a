"""Real restic repositories with the layout and the tags of meshctl 0.4.0, written without a cluster."""

import base64
import hashlib
import io
import json
import os
import shutil
import struct
import subprocess
import tarfile
import tempfile
from dataclasses import asdict, dataclass
from datetime import datetime
from functools import cache, partial
from pathlib import Path

import pyrage
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.poly1305 import Poly1305

from meshctl.backup.archives.archive import Contents
from meshctl.backup.envelope import Envelope
from meshctl.backup.incus import catalog, layers
from meshctl.backup.repository import configuration
from meshctl.backup.repository.access import Access
from meshctl.backup.worker.buckets import path_of
from meshctl.backup.worker.changes import SEGMENT
from meshctl.secrets import Seal, encrypt_secret

CLUSTER, PASSWORD = "triangle", "the password of the test"
_PUBLIC = "meshctl"
_TRIANGLE = Path(__file__).parents[2] / "topologies/triangle.yaml"


def run_restic(directory, *words, password=PASSWORD, **options):
    environment = os.environ | {"RESTIC_PASSWORD": password, "RESTIC_REPOSITORY": str(directory)}
    return subprocess.check_output(["restic", "--no-cache", *map(str, words)], env=environment, **options)


def is_old_restic():
    """Return whether restic is older than 0.17. It then cannot repair a pack, and repeats every refused request."""
    version = run_restic("", "version").decode().split()[1]
    return [int(number) for number in version.split(".")[:2]] < [0, 17]


@cache
def _config_and_master_key():
    with tempfile.TemporaryDirectory() as directory:
        run_restic(directory, "init")
        return Path(directory, "config").read_bytes(), run_restic(directory, "cat", "masterkey")


def _cheap_key_file(password, master_key):
    """Return a key file in the format of restic's design document, with the lowest cost of scrypt.

    With restic's own cost, each of its runs would take half a second.
    """
    salt, nonce, cost = os.urandom(64), os.urandom(16), {"N": 2, "r": 1, "p": 1}
    derived = hashlib.scrypt(password.encode(), salt=salt, n=2, r=1, p=1, dklen=64)
    encrypted = Cipher(algorithms.AES(derived[:32]), modes.CTR(nonce)).encryptor().update(master_key)
    pad = Cipher(algorithms.AES(derived[32:48]), modes.CTR(nonce)).encryptor().update(bytes(16))
    data = nonce + encrypted + Poly1305.generate_tag(derived[48:] + pad, encrypted)
    encoded = {"salt": base64.b64encode(salt).decode(), "data": base64.b64encode(data).decode()}
    return json.dumps({"kdf": "scrypt", **cost, **encoded}).encode()


def create_empty(directory, password=PASSWORD):
    config, master_key = _config_and_master_key()
    for name in ("data", "index", "keys", "locks", "snapshots"):
        (directory / name).mkdir(parents=True)
    (directory / "config").write_bytes(config)
    key = _cheap_key_file(password, master_key)
    (directory / "keys" / hashlib.sha256(key).hexdigest()).write_bytes(key)
    return directory


def new_key(file):
    """Write an age identity, and return it with its recipient."""
    identity = pyrage.x25519.Identity.generate()
    file.touch(0o600)
    file.write_text(str(identity))
    return Seal((str(identity.to_public()),), file)


def write_files(directory, files):
    for name, content in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_bytes(content)


def ext4_image(files, size="12M", *options):
    with tempfile.TemporaryDirectory() as scratch:
        write_files(Path(scratch, "root"), files)
        program = shutil.which("mkfs.ext4", path=f"{os.environ['PATH']}:/usr/sbin")
        subprocess.check_output([program, "-q", *options, "-d", "root", "disk", size], cwd=scratch)
        return Path(scratch, "disk").read_bytes()


def crashed_machine_disk(path, content):
    """Return a partitioned disk on which only the journal has the content of a file, which must fit into one block."""
    with tempfile.TemporaryDirectory() as scratch:
        Path(scratch, "part").write_bytes(ext4_image({path: b"-" * len(content)}, "8M", "-b", "1024"))
        Path(scratch, "block").write_bytes(content.ljust(1024))
        debugfs = partial(subprocess.check_output, cwd=scratch, text=True, stderr=subprocess.DEVNULL)
        block = debugfs(["/usr/sbin/debugfs", "-R", f"bmap {path} 0", "part"]).strip()
        debugfs(["/usr/sbin/debugfs", "-wf-", "part"], input=f"jo\njw -b {block} block\njc\n")
        partition = Path(scratch, "part").read_bytes()
    entry = struct.pack("<4xB3xII", 0x83, 2048, len(partition) // 512)
    return (bytes(446) + entry.ljust(64, b"\0") + b"\x55\xaa").ljust(1 << 20, b"\0") + partition


def overwrite(file, offset):
    """Invert four bytes of a file."""
    content = bytearray(file.read_bytes())
    content[offset : offset + 4] = bytes(byte ^ 0xFF for byte in content[offset : offset + 4])
    file.chmod(0o600)
    file.write_bytes(content)


def _container(name, pool):
    devices = {"root": {"type": "disk", "path": "/", "pool": pool}}
    return catalog.Item("instance", "default", "instances", name, {"type": "container", "expanded_devices": devices})


@dataclass(frozen=True)
class Repository:
    """`home` has the repository in its directory `repository`, and the owner's age identity in its file `key`."""

    home: Path
    recipients: tuple[str, ...]

    @classmethod
    def create(cls, home):
        repository = cls(home, new_key(home / "key").recipients)
        create_empty(repository.directory)
        store = create_empty(repository.directory / "meshctl-key", _PUBLIC)
        for _ in range(2):
            sealed = encrypt_secret(PASSWORD.encode(), repository.recipients)
            run_restic(store, "backup", "--stdin", "--stdin-filename=password.age", password=_PUBLIC, input=sealed)
        return repository

    def add_empty_spare_store(self):
        """Save a test the time that the key file of restic's own `init` would cost at each use of the store."""
        create_empty(self.directory / "meshctl-spare", _PUBLIC)

    def copy(self, home):
        shutil.copytree(self.home, home, dirs_exist_ok=True)
        return Repository(home, self.recipients)

    @property
    def directory(self):
        return self.home / "repository"

    @property
    def seal(self):
        return Seal(self.recipients, self.home / "key")

    @property
    def access(self):
        return Access(str(self.directory), password=PASSWORD)

    def __str__(self):
        return str(self.access)

    def snapshot_files(self, tag):
        """Return the files of the snapshots that have a tag, oldest first."""
        listed = json.loads(run_restic(self.directory, "snapshots", "--json", f"--tag={tag}"))
        return [self.directory / "snapshots" / one["id"] for one in listed]

    def largest_pack(self):
        return max(self.directory.glob("data/*/*"), key=lambda file: file.stat().st_size)

    def write_snapshot(self, tags, files):
        """Write a snapshot of files, and return its name."""
        before = set(self.directory.glob("snapshots/*"))
        with tempfile.TemporaryDirectory() as scratch:
            write_files(Path(scratch), files)
            run_restic(self.directory, "backup", "--force", *(f"--tag={tag}" for tag in tags), ".", cwd=scratch)
        (new,) = set(self.directory.glob("snapshots/*")) - before
        return new.name[:16]

    def backup(self, stamp):
        return Backup(self, stamp)


class Backup:
    """One run of `meshctl backup`. Its methods add guests, and `record` finishes it."""

    def __init__(self, repository, stamp):
        self._repository, self._stamp = repository, stamp
        self._tags = [f"cluster={CLUSTER}", f"run={stamp}", "repairs=0"]
        self._items, self._guests, self._directories, self._files = [], {}, {}, {}

    def _add(self, guest, directory, tags, *snapshots):
        names = [self._repository.write_snapshot([*self._tags, *tags], files) for files in snapshots]
        self._guests[guest] = self._directories[directory] = names
        return self

    def container(self, name, disk, image_id="1"):
        """Add a container on Ceph, whose RBD image has this content."""
        image = layers.Image("remote", f"container_{name}", f"{name}{image_id}", len(disk), "")
        segments = {at // SEGMENT: disk[at : at + SEGMENT] for at in range(0, len(disk), SEGMENT)}
        files = {f"0/{number}": data for number, data in segments.items()}
        files["size"] = b"%d\n" % len(disk)
        files["versions.json"] = json.dumps([[number, 1] for number in segments]).encode()
        self._items.append(_container(name, "remote"))
        self._files[f"{image.folder}/{layers.INDEX}"] = json.dumps(asdict(image)).encode()
        tags = [f"disk={image.name}", f"source=fsid.2.{image.id}.1", f"bytes={len(disk)}"]
        return self._add(name, image.folder, tags, files)

    def _stream(self, guest, directory, *snapshots):
        self._files[f"{directory}/stream.json"] = b'{"base": ""}'
        return self._add(guest, directory, [f"source={directory}"], *snapshots)

    def local_container(self, name, files):
        with tarfile.open(fileobj=(export := io.BytesIO()), mode="w") as tar:
            for path, content in files.items():
                info = tarfile.TarInfo(f"backup/container/rootfs/{path}")
                info.size = len(content)
                tar.addfile(info, io.BytesIO(content))
        self._items.append(item := _container(name, "local"))
        return self._stream(name, item.export, {"stream": export.getvalue()})

    def filesystem(self, name, files):
        saved = {f"files/{path}": content for path, content in files.items()}
        return self._stream(f"cephfs:{name}", f"cephfs/{name}", saved)

    def bucket(self, name, objects):
        data = {path_of(key): content for key, content in objects.items()}
        index = {key: {"version": 1, "size": len(content), "headers": {}} for key, content in objects.items()}
        return self._stream(f"s3:{name}", f"s3/{name}", data, {"objects.json": json.dumps(index).encode()})

    def record(self, *, whole=True, missing=(), has_catalog=True):
        files = self._files | {"snapshots.json": json.dumps(self._directories).encode()}
        files["topology/my.yaml"] = _TRIANGLE.read_bytes()
        if has_catalog:
            files[catalog.FILE] = catalog.encode(self._items)
        tags = [*self._tags, "record=1"]
        tags += [f"part={name}:{guest}" for guest, names in self._guests.items() for name in names]
        if whole:
            tags.append("whole")
        if not missing:
            tags.append("complete")
        at = f"{datetime.fromisoformat(self._stamp):%Y-%m-%d %H:%M:%S} UTC"
        contents = Contents(CLUSTER, at, "test", (), tuple(missing), self._stamp)
        for _ in range(2):
            sealed = configuration.Configuration(files).seal(contents, Envelope(self._repository.seal))
            self._repository.write_snapshot(tags, {configuration.FILE: sealed})
