"""Install and configure rclone on the hosts if the backup timer writes to an rclone remote."""

from configparser import ConfigParser, Error
from hashlib import sha256

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem
from meshctl.errors import RefusedError
from meshctl.host.base import File, Host
from meshctl.services.apt.distributions import RCLONE
from meshctl.services.apt.software import install_for_section
from meshctl.services.systemd.removal import erase, present
from meshctl.topology import Topology
from meshctl.topology.named_files import resolve_path
from meshctl.topology.timers import BackupTimer

from .files import RCLONE_CONFIG

KNOWN_HOSTS = f"{RCLONE_CONFIG}.known_hosts"
"""The copy of the file that `backup.known_hosts` names."""
_COPIED = f"{RCLONE_CONFIG}.sha256"
"""The checksum of the owner's file when it was last copied to the host."""


def configuration(topology: Topology, host: str) -> File | None:
    """Return the rclone configuration for the hosts, or None if backups do not use an rclone configuration.

    Raise RefusedError if the file is unusable. The error never includes the file's content.
    """
    timer = topology.timers.get("backup")
    if not (isinstance(timer, BackupTimer) and timer.remote and timer.rclone_config):
        return None
    path, remote, parsed = (
        resolve_path(topology, timer.rclone_config),
        timer.to.split(":")[1],
        ConfigParser(strict=False),
    )
    try:
        content = path.read_text(encoding="utf-8-sig")
        parsed.read_string(content)
        fault = "" if parsed.has_section(remote) else f"the file has no section [{remote}]"
    except OSError as error:
        fault = str(error.strerror)
    except (Error, UnicodeError):
        fault = "the file is encrypted or is not an rclone configuration"
    if fault:
        advice = f"Create the remote '{remote}' in that file with `rclone --config {path} config`."
        raise RefusedError(host, f"backup.rclone_config: {path}: {fault}", advice=advice)
    return File(content.encode(), mode=0o600, secret=True)


async def converge(host: Host, cluster: Cluster) -> None:
    """Install rclone and write its configuration, or remove the configuration when no timer uses it."""
    if file := configuration(cluster.topology, host.name):
        await install_for_section(host, cluster, "backup", [RCLONE])
        await _copy_if_changed(host, file)
        await _copy_host_keys(host, cluster.topology)
    else:
        await erase(
            host, RCLONE_CONFIG, _COPIED, KNOWN_HOSTS, reason="scheduled backups no longer use an rclone remote"
        )


async def _copy_host_keys(host: Host, topology: Topology) -> None:
    if not (topology.backup and topology.backup.known_hosts):
        await erase(host, KNOWN_HOSTS, reason="the topology no longer names the SFTP server's host keys")
        return
    path = resolve_path(topology, topology.backup.known_hosts)
    try:
        content = path.read_bytes()
    except OSError as error:
        advice = "Create that file with `ssh-keyscan SERVER`."
        raise RefusedError(host.name, f"backup.known_hosts: {path}: {error.strerror}", advice=advice) from None
    await host.put({KNOWN_HOSTS: File(content)})


async def _copy_if_changed(host: Host, file: File) -> None:
    """Write the configuration only if the host lacks it, or if the owner's file has changed since the last copy.

    rclone itself edits the host's copy, in which it saves renewed tokens and what it has learned about an SFTP server.
    """
    checksum = f"{sha256(file.content).hexdigest()}\n"
    if await host.read(_COPIED) != checksum or not await present(host, RCLONE_CONFIG):
        await host.put({RCLONE_CONFIG: file})
        await host.put({_COPIED: File(checksum.encode(), mode=0o600, secret=True)})


def rclone_command(host: Host, timer: BackupTimer) -> list[str]:
    """Return the rclone command with which a host looks at the remote, without waiting long for it."""
    limits = (f"--contimeout={host.patience(5)}s", "--retries=1", "--low-level-retries=1")
    options = [f"--config={RCLONE_CONFIG}", *limits]
    if timer.known_hosts:
        options.append(f"--sftp-known-hosts-file={KNOWN_HOSTS}")
    return ["rclone", "-q", *options]


async def remote_problems(host: Host, topology: Topology) -> list[Problem]:
    """Return a problem if the host cannot list the backup directory on the rclone remote.

    A missing directory is not a problem, because the first backup creates it.
    """
    timer = topology.timers.get("backup")
    if not (isinstance(timer, BackupTimer) and timer.remote):
        return []
    argv = [*rclone_command(host, timer), "lsd", timer.to.removeprefix("rclone:")]
    result = await host.query(argv, ok=None)
    if result.status in {0, 3}:
        return []
    advice = "Check `backup.to`, the file named by `backup.rclone_config`, and that the hosts can reach the server."
    what = f"the host cannot reach {timer.to}"
    return [Problem(host.name, what, "a directory listing", result.stderr.strip(), " ".join(argv), advice)]
