"""Lint rules for the files that a topology refers to."""

import stat
from collections.abc import Iterator

from meshctl.topology.lint.rules import Hit, Severity, rule
from meshctl.topology.model import Topology
from meshctl.topology.named_files import named_files, resolve_path
from meshctl.topology.rclone_remotes import parse_remotes, remote_of, scan_command, unchecked_remotes


@rule(Severity.WARNING)
def named_file(topology: Topology) -> Iterator[Hit]:
    """Check that the files that the topology names exist, and that only its owner can read a secret file.

    `bootstrap` refuses to run if a file that it needs is missing. Loose permissions would let other users of this
    machine read a password.
    """
    for file in named_files(topology):
        try:
            mode = stat.S_IMODE(file.path.stat().st_mode)
        except OSError as error:
            yield file.where, f"{file.path}: {error.strerror}"
        else:
            if file.secret and mode & (stat.S_IRWXG | stat.S_IRWXO):
                yield file.where, f"{file.path} has mode {mode:04o}; run `chmod 600` on it"


@rule(Severity.RISK)
def sftp_host_key(topology: Topology) -> Iterator[Hit]:
    """Check that rclone verifies the host key of each SFTP server to which the cluster backs up.

    rclone accepts any server by default. An impostor would get the password, with which it can delete the backups.
    """
    for key, timer in topology.backup_timers.items():
        if timer.known_hosts or not timer.rclone_config:
            continue
        try:
            remotes = parse_remotes(resolve_path(topology, timer.rclone_config).read_text(encoding="utf-8-sig"))
        except (OSError, UnicodeError):
            continue  # `bootstrap` refuses such a file.
        for name in unchecked_remotes(remotes, remote_of(timer.to)):
            fix = f"run `{scan_command(remotes[name])}` beside the topology, and add `known_hosts: known_hosts`"
            yield (*key.split("."), "rclone_config"), f"rclone accepts any server as the SFTP remote {name}; {fix}"
