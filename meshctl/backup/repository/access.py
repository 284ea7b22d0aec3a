"""The location of a repository, and the credentials with which restic reaches it."""

import hashlib
import os
import re
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path

from meshctl import textfile
from meshctl.backup.host_keys import require_host_key
from meshctl.errors import UsageError
from meshctl.topology import Topology
from meshctl.topology.named_files import resolve_path
from meshctl.topology.rclone_remotes import parse_remotes, remote_of
from meshctl.topology.timers import BackupTimer
from meshctl.topology.values import REPOSITORY

PREFIX = "restic:"
_VARIABLE = re.compile(r"(AWS|RESTIC_REST)_[A-Z_]+")
_ASSIGNMENT = re.compile(rf"""(?:export +)?(?P<name>{_VARIABLE.pattern}) *= *(?P<mark>["']?)(?P<value>.*)(?P=mark)""")


@dataclass(frozen=True)
class Access:
    """`location` is in restic's notation, `files` has contents by topology key, and `limit` is in bytes per second."""

    location: str
    variables: Mapping[str, str] = field(default_factory=dict, repr=False)
    files: Mapping[str, str] = field(default_factory=dict, repr=False)
    limit: int = 0
    password: str = field(default="", repr=False)

    def __str__(self) -> str:
        return f"{PREFIX}{self.location}"

    @property
    def key(self) -> str:
        """The name under which the cluster keeps the password, the state and the RBD snapshots of this destination."""
        return key_of(str(self))

    @property
    def is_directory(self) -> bool:
        return self.location.startswith("/")


def key_of(destination: str) -> str:
    return hashlib.sha256(destination.rstrip("/").encode()).hexdigest()[:12]


def configured(topology: Topology | None, destination: str) -> BackupTimer | None:
    """Return the section of the topology that names this destination."""
    timers = topology.backup_timers.values() if topology else ()
    return next((one for one in timers if key_of(one.to) == key_of(destination)), None)


def access_for(destination: str, topology: Topology | None) -> Access:
    """Return the credentials in the topology, or else those in the environment. Raises UsageError for a bad value."""
    if not re.fullmatch(REPOSITORY, destination):
        raise UsageError(
            "a repository must be restic: followed by /DIRECTORY, sftp:…, s3:…, rest:… or rclone:…, without a password",
            advice="The login of a rest-server belongs in $RESTIC_REST_USERNAME and $RESTIC_REST_PASSWORD.",
        )
    if topology and (timer := configured(topology, destination)):
        return configured_access(topology, timer)
    location = destination.removeprefix(PREFIX).rstrip("/")
    prefix = {"s3": "AWS_", "rest": "RESTIC_REST_"}.get(location.partition(":")[0], ())
    named = {"ca_certificate": "RESTIC_CACERT"} | ({"rclone_config": "RCLONE_CONFIG"} if "rclone:" in location else {})
    if "rclone_config" in named:
        named["known_hosts"] = "RCLONE_SFTP_KNOWN_HOSTS_FILE"
    files = {key: _read(Path(os.environ[name]), f"${name}") for key, name in named.items() if os.environ.get(name)}
    require_host_key(parse_remotes(files.get("rclone_config", "")), remote_of(destination), topology)
    return Access(location, {name: value for name, value in os.environ.items() if name.startswith(prefix)}, files)


def configured_access(topology: Topology, timer: BackupTimer) -> Access:
    """Read the files that a section names. Raises UsageError if one is unusable, without showing its content."""
    paths = {key: resolve_path(topology, file) for key, file in timer.files.items()}
    files = {key: _read(path, f"`{key}` of {timer.to}") for key, path in paths.items()}
    access = Access(timer.to.removeprefix(PREFIX).rstrip("/"), files=files, limit=timer.limit or 0)
    return replace(access, variables=_variables(paths["secret"], files.pop("secret"))) if timer.secret else access


def _read(path: Path, what: str) -> str:
    try:
        return "".join(f"{line}\n" for line in textfile.read(path).splitlines())
    except (OSError, textfile.TextFault) as error:
        reason = error.strerror if isinstance(error, OSError) else "it is not text"
        raise UsageError(f"{what}: {path} cannot be read: {reason}", advice="Provide that file.") from None


def _variables(path: Path, text: str) -> dict[str, str]:
    variables = {}
    for number, line in enumerate(map(str.strip, text.splitlines()), 1):
        if found := _ASSIGNMENT.fullmatch(line):
            variables[found["name"]] = found["value"]
        elif line and not line.startswith("#"):
            raise UsageError(
                f"{path}:{number}: NAME=VALUE expected, with a name that begins with AWS_ or RESTIC_REST_",
                advice="Write AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY for S3, or RESTIC_REST_USERNAME and "
                "RESTIC_REST_PASSWORD for a rest-server. meshctl creates the password of the repository itself.",
            )
    return variables
