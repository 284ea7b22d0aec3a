"""Find the SFTP remotes in an rclone configuration that accept any server, and would give it their password."""

from collections.abc import Mapping
from configparser import ConfigParser, Error

RISK = "sftp-host-key"

Remotes = Mapping[str, Mapping[str, str]]


def parse_remotes(text: str) -> Remotes:
    """Return the remotes of a configuration file. One that is encrypted or malformed has none that meshctl can use."""
    parsed = ConfigParser(strict=False, interpolation=None)
    try:
        parsed.read_string(text)
    except Error:
        return {}
    return {name: dict(parsed[name]) for name in parsed.sections()}


def remote_of(destination: str) -> str:
    """Return the name of the remote in a destination, or "" if rclone does not serve it.

    >>> [remote_of(one) for one in ("rclone:nas:a", "restic:rclone:nas:a", "restic:sftp:nas:a")]
    ['nas', 'nas', '']
    """
    kind, _, rest = destination.removeprefix("restic:").partition(":")
    return rest.partition(":")[0] if kind == "rclone" else ""


def unchecked_remotes(remotes: Remotes, name: str) -> list[str]:
    """Return the SFTP remotes without a host key that a remote is, or that it wraps as `crypt` or `union` do."""
    reached, pending = set(), [name]
    while pending:
        if (current := pending.pop()) in remotes and current not in reached:
            reached.add(current)
            wrapped = [remotes[current].get("remote", ""), *remotes[current].get("upstreams", "").split()]
            pending += [one.partition(":")[0].rpartition("=")[2].strip('"') for one in wrapped if ":" in one]
    return sorted(one for one in reached if _is_unchecked(remotes[one]))


def _is_unchecked(remote: Mapping[str, str]) -> bool:
    return remote.get("type") == "sftp" and remote.get("known_hosts_file", "") in {"", "none"}


def scan_command(remote: Mapping[str, str]) -> str:
    """Return the command that saves the host keys of an SFTP remote."""
    return f"ssh-keyscan -p {remote.get('port') or 22} {remote.get('host', 'SERVER')} >known_hosts"
