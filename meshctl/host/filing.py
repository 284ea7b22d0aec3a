"""The commands and parsers with which `ssh.py` compares and writes files on a host.

New content is staged in a directory `.meshctl-new.TOKEN` (mode 0700) next to the target, and is renamed once its
ownership and mode are set. Each file is therefore replaced atomically, and is never visible incomplete or with loose
permissions. An existing file that meshctl did not write is backed up first (see `originals.py`).

A killed run leaves at most the staging directory, which is empty if all files were moved. The next write to the same
directory removes it. A command that outlives its connection removes only its own staging directory. Because `mv -t`
renames, a symbolic link is replaced and not followed, and a directory at the target path causes an error.
"""

import hashlib
import io
import posixpath
import stat
import tarfile
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass

from meshctl.host.base import File, Files
from meshctl.host.managed import has_header
from meshctl.host.originals import keeping
from meshctl.host.quoting import join

STAGE = ".meshctl-new"

_LOOK = r"""
stat --printf='%f %u %g %U %G %n\0' -- "$@" 2>/dev/null
printf '\0'
for p do
shift
[ -f "$p" ] && [ ! -L "$p" ] && set -- "$@" "$p"
done
[ $# -eq 0 ] || sha256sum -z -- "$@" 2>/dev/null
exit 0
"""
# With -z, both GNU and uutils coreutils print file names unescaped and NUL-terminated.


@dataclass(frozen=True, slots=True)
class Seen:
    """The mode, ownership and checksum of a file on a host."""

    mode: int
    uid: str
    gid: str
    owner: str
    group: str
    sha256: str = ""

    def matches(self, file: File) -> bool:
        """Return whether the content, mode and ownership match `file`."""
        return self.belongs_like(file) and self.sha256 == hashlib.sha256(file.content).hexdigest()

    def belongs_like(self, file: File) -> bool:
        """Return whether this is a regular file with the mode and ownership of `file`, by name or numeric ID."""
        return (
            stat.S_ISREG(self.mode)
            and stat.S_IMODE(self.mode) == file.mode
            and file.owner in (self.owner, self.uid)
            and file.group in (self.group, self.gid)
        )

    def __str__(self) -> str:
        kind = "" if stat.S_ISREG(self.mode) else ", not a regular file"
        return f"{self.owner}:{self.group} {stat.S_IMODE(self.mode):04o}, SHA-256 {self.sha256[:12] or 'unknown'}{kind}"


def wanted(file: File) -> str:
    """Describe a desired file's ownership, mode and checksum in the same format as `Seen`."""
    return f"{file.owner}:{file.group} {file.mode:04o}, SHA-256 {hashlib.sha256(file.content).hexdigest()[:12]}"


def check_path(path: str) -> None:
    """Raise ValueError unless the path is absolute and normalised."""
    if not path.startswith("/") or posixpath.normpath(path) != path or path == "/" or "\0" in path:
        raise ValueError(f"not an absolute, normalised path: {path!r}")


def look(paths: Iterable[str]) -> list[str]:
    """Return the command that prints the mode, ownership and checksum of each path."""
    return ["sh", "-c", _LOOK, "sh", *paths]


def parse_look(output: bytes) -> dict[str, Seen]:
    """Parse the output of the `look` command into file metadata by path. Missing files are omitted."""
    records = output.decode(errors="surrogateescape").split("\0")
    border = records.index("")
    digests = {record[66:]: record[:64] for record in records[border + 1 :] if record}
    seen = {}
    for record in records[:border]:
        mode, uid, gid, owner, group, path = record.split(" ", 5)
        seen[path] = Seen(int(mode, 16), uid, gid, owner, group, digests.get(path, ""))
    return seen


def differing(files: Files, seen: dict[str, Seen]) -> list[str]:
    """Return the sorted paths of the files that are missing or different."""
    return sorted(path for path, file in files.items() if path not in seen or not seen[path].matches(file))


def comparable(files: Files, seen: Mapping[str, Seen], paths: Iterable[str]) -> list[str]:
    """Return the paths whose content must be read to find out whether only comments differ."""
    there = (path for path in paths if path in seen and seen[path].belongs_like(files[path]))
    return [path for path in there if has_header(files[path].content)]


def staged(path: str, token: str) -> str:
    """Return the temporary path to which a file is written before it is moved into place."""
    directory, name = posixpath.split(path)
    return posixpath.join(directory, f"{STAGE}.{token}", name)


def archive(files: Files, token: str) -> bytes:
    """Return a tar archive that contains each file at its staging path with mode 0600."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w", format=tarfile.GNU_FORMAT) as tar:
        for path, file in files.items():
            member = tarfile.TarInfo(staged(path, token).lstrip("/"))
            member.size = len(file.content)
            member.mode = 0o600
            tar.addfile(member, io.BytesIO(file.content))
    return buffer.getvalue()


def store(files: Files, token: str) -> list[str]:
    """Return the command that installs the files from a tar archive on stdin and then prints their metadata.

    The output has the same format as that of `look()`. `token` must be alphanumeric, unique for each call, and the same
    as the token passed to `archive()`.

    Ownership is set by the shell instead of tar, because tar silently uses the numeric ID if the user does not exist.
    Each file is flushed before it is moved, so that a power loss cannot leave it empty (delayed allocation on XFS).
    """
    return ["sh", "-c", "\n".join(_steps(files, token)) + _LOOK, "sh", *files]


def _steps(files: Files, token: str) -> Iterator[str]:
    directories = sorted({posixpath.dirname(path) for path in files})
    stages = [posixpath.join(directory, f"{STAGE}.{token}") for directory in directories]
    left_over = " ".join(f"{join([posixpath.join(directory, STAGE)])}*" for directory in directories)
    yield "set -eu"
    yield "umask 022"
    yield join(["mkdir", "-p", "--", *directories])
    yield "umask 077"
    yield f"unstage() {{ {join(['rm', '-rf', '--', *stages])}; }}"
    yield "trap unstage EXIT"
    yield "trap 'exit 75' HUP INT TERM"
    yield f"rm -rf -- {left_over}"
    yield join(["mkdir", "--", *stages])
    yield "tar -C / --no-same-owner --no-same-permissions --touch -xf -"
    yield from _ownership(files, token)
    # Without -d, the `sync` of uutils waits for all file systems, including those on a Ceph that is down.
    yield join(["sync", "-d", "--", *(staged(path, token) for path in files)])
    yield from keeping(files)
    for directory in directories:
        inside = [staged(path, token) for path in files if posixpath.dirname(path) == directory]
        yield join(["mv", "-f", "-t", directory, "--", *inside])
    yield "unstage"
    yield "trap - EXIT"
    yield "set +e"


def _ownership(files: Files, token: str) -> Iterator[str]:
    owners: dict[str, list[str]] = defaultdict(list)
    modes: dict[int, list[str]] = defaultdict(list)
    for path, file in files.items():
        owners[f"{file.owner}:{file.group}"].append(staged(path, token))
        modes[file.mode].append(staged(path, token))
    for owner, paths in owners.items():
        yield join(["chown", "--", owner, *paths])
    for mode, paths in modes.items():
        yield join(["chmod", "--", f"{mode:04o}", *paths])


def still_different(files: Files, seen: dict[str, Seen], paths: Collection[str]) -> str:
    """Describe the files that still differ after being written, without revealing their content."""
    parts = [f"{path} should be {wanted(files[path])}, but is {seen.get(path, 'missing')}" for path in paths]
    return "; ".join(parts)


def advice(said: str) -> str:
    """Return advice for the error output of a failed file transfer, or "" if there is none."""
    if "invalid user" in said or "invalid group" in said:
        return "The file's user or group does not exist. First install the package or apply the role that creates it."
    if "cannot overwrite directory" in said:
        return "A directory exists at the file's path. Check its contents and move it away."
    if "No space left" in said or "Read-only file system" in said:
        return "Check the host's disk with `df -h` and `dmesg`."
    return ""
