"""Refuse an rclone remote on the command line that would give its password to any server."""

import os

from meshctl.errors import UsageError
from meshctl.topology import Topology
from meshctl.topology.rclone_remotes import RISK, Remotes, remote_of, scan_command, unchecked_remotes


def require_host_key(remotes: Remotes, name: str, topology: Topology | None) -> None:
    """Raise UsageError for an unchecked SFTP remote.

    A remote of the topology passes, because the lint rule judges it, and an existing cluster must stay restorable.
    """
    scheduled = [remote_of(one.to) for one in topology.backup_timers.values()] if topology else []
    if name in scheduled or (topology and RISK in topology.accept) or os.environ.get("RCLONE_SFTP_KNOWN_HOSTS_FILE"):
        return
    for unchecked in unchecked_remotes(remotes, name):
        raise UsageError(
            f"rclone does not check the host key of the SFTP remote {unchecked}, so an impostor would get its password",
            advice=f"Run `{scan_command(remotes[unchecked])}`, and then "
            "`export RCLONE_SFTP_KNOWN_HOSTS_FILE=$PWD/known_hosts`.",
        )
