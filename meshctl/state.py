"""The operator's state directory for one cluster, which contains the SSH host keys, the OSPF key and run logs.

The directory has mode 0700 and its files have mode 0600. meshctl refuses looser permissions.
"""

import os
import stat
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from ipaddress import ip_address
from pathlib import Path

from meshctl.errors import SecretsError
from meshctl.secrets import PLAIN, Seal

_ADDRESSES = "addresses"
"""The file that lists the management addresses of the cluster to which a default directory belongs."""


def host_of(line: str) -> str:
    """Return the host of a `known_hosts` line without the port, such as 192.0.2.11 for `[192.0.2.11]:2222 …`."""
    name = line.partition(" ")[0]
    return name[1:].rpartition("]:")[0] or name


def _read_lines(file: Path) -> list[str]:
    with _translate_os_errors(file, "read"):
        return file.read_text(errors="replace").splitlines() if file.exists() else []


def _owner_of(directory: Path) -> frozenset[str]:
    """Return the management addresses of the cluster that uses the directory. The set is empty if none is known.

    meshctl 0.5.0 and earlier recorded them only in `known_hosts`. A name in that file may be an alias from the SSH
    configuration, so the file counts only if it has nothing but IP addresses.
    """
    if recorded := _read_lines(directory / _ADDRESSES):
        return frozenset(recorded)
    known = frozenset(host_of(line) for line in _read_lines(directory / "known_hosts") if line)
    return known if all(map(_is_address, known)) else frozenset()


def _is_address(name: str) -> bool:
    try:
        ip_address(name)
    except ValueError:
        return False
    return True


@dataclass(frozen=True)
class StateFolder:
    """The directory for the operator's private files, such as keys and logs. The hosts' state is not cached here."""

    path: Path
    seal: Seal = PLAIN
    """The age recipients and the identity with which the CA's key is encrypted and decrypted."""
    addresses: frozenset[str] = frozenset()
    """The management addresses by which a default directory is told from those of other clusters of the same name."""

    @classmethod
    def default(cls, cluster: str, seal: Seal = PLAIN, addresses: Collection[str] = ()) -> "StateFolder":
        """Return the default state directory of the cluster with these management addresses.

        That is `$XDG_STATE_HOME/meshctl/CLUSTER`, following the XDG specification. If that directory belongs to other
        hosts, it is `CLUSTER@ADDRESS`, with one of the addresses that the cluster had when the directory was created.
        """
        first = Path(os.environ.get("XDG_STATE_HOME") or Path.home() / ".local/state") / "meshctl" / cluster
        wanted = frozenset(addresses)
        owners = {path: _owner_of(path) for path in (first, *sorted(first.parent.glob(f"{cluster}@*")))}
        best = max(owners, key=lambda path: len(owners[path] & wanted))
        if owners[best] & wanted:
            return cls(best, seal, wanted)
        if not wanted or not owners[first]:
            return cls(first, seal, wanted)
        return cls(first.with_name(f"{cluster}@{min(wanted)}"), seal, wanted)

    @property
    def known_hosts(self) -> Path:
        """The path of the file with the cluster's SSH host keys, in OpenSSH format."""
        return self.path / "known_hosts"

    @property
    def runs(self) -> Path:
        """The directory that contains one JSON Lines log for each run."""
        return self.path / "runs"

    def ensure(self) -> None:
        """Create the directory if needed. Raises SecretsError if that fails or if other users have access to it."""
        with _translate_os_errors(self.path, "created"):
            self.path.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._refuse_loose(self.path)
        if self.addresses and not self.known_hosts.exists():
            self._take_known_hosts()

    def record_addresses(self) -> None:
        """Record that a default directory belongs to the cluster's present hosts, once they have answered."""
        if self.addresses and set(_read_lines(self.path / _ADDRESSES)) != self.addresses:
            self._write(_ADDRESSES, "".join(f"{address}\n" for address in sorted(self.addresses)).encode())

    def _take_known_hosts(self) -> None:
        """Copy this cluster's host keys from the directory that it has shared under meshctl 0.5.0 or earlier."""
        shared = self.path.with_name(self.path.name.partition("@")[0]) / self.known_hosts.name
        lines = [line for line in _read_lines(shared) if host_of(line) in self.addresses]
        if lines:
            self._write(self.known_hosts.name, "".join(f"{line}\n" for line in lines).encode())

    def read_secret(self, name: str) -> bytes | None:
        """Return the content of a secret file, or None if the file does not exist.

        Raises SecretsError if the file is unreadable, or if other users have access to the file or the directory.
        """
        file = self.path / name
        with _translate_os_errors(file, "read"):
            if not file.exists():
                return None
            self._refuse_loose(self.path)
            self._refuse_loose(file)
            return file.read_bytes()

    def write_secret(self, name: str, content: bytes) -> None:
        """Write a secret file atomically with mode 0600.

        Raises SecretsError if writing fails, for example on a full disk. The old content is then preserved.
        """
        self.ensure()
        self._write(name, content)

    def _write(self, name: str, content: bytes) -> None:
        target = self.path / name
        draft = target.with_name(f".{target.name}.{os.getpid()}")
        with _translate_os_errors(target, "written"):
            descriptor = os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
            with os.fdopen(descriptor, "wb") as stream:
                stream.write(content)
                stream.flush()
                os.fsync(stream.fileno())
            draft.replace(target)
            self._sync_directory()

    def promote_secret(self, name: str, successor: str) -> None:
        """Atomically replace the secret file `name` with the file `successor`."""
        (self.path / successor).replace(self.path / name)
        self._sync_directory()

    def remove_secret(self, name: str) -> None:
        """Remove a secret file if it exists."""
        if (self.path / name).exists():
            (self.path / name).unlink()
            self._sync_directory()

    def _sync_directory(self) -> None:
        """Flush the directory to disk, so that renames and removals survive a power loss."""
        descriptor = os.open(self.path, os.O_RDONLY | os.O_DIRECTORY)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)

    @staticmethod
    def _refuse_loose(path: Path) -> None:
        mode = stat.S_IMODE(path.stat().st_mode)
        if mode & 0o077:
            raise SecretsError(
                f"{path} has mode {mode:04o}; only its owner may have access",
                advice=f"Check whether other users could have read the contents. Then run: chmod go= {path}",
            )


@contextmanager
def _translate_os_errors(target: Path, verb: str) -> Iterator[None]:
    """Convert an OSError in the enclosed block into a SecretsError with advice."""
    try:
        yield
    except OSError as error:
        raise SecretsError(
            f"{target} can't be {verb}: {error.strerror}",
            advice="Check the permissions with `ls -ld` and the free space with `df -h`, or choose a "
            "different directory with --state-dir.",
        ) from error


@dataclass(frozen=True)
class VolatileState(StateFolder):
    """A state directory for dry runs. It reads files from disk, but keeps all writes in memory."""

    written: dict[str, bytes] = field(default_factory=dict, repr=False)

    def read_secret(self, name: str) -> bytes | None:
        """Return the content that was written in memory, or else the content on disk."""
        return self.written.get(name) or super().read_secret(name)

    def write_secret(self, name: str, content: bytes) -> None:
        """Store the content in memory without changing the directory."""
        self.written[name] = content
