"""Lint rules for `shares`."""

import re
from collections.abc import Iterator

from meshctl.agent.instances.mobility import share_of
from meshctl.topology.lint.rules import Hit, Severity, rule
from meshctl.topology.model import Topology


@rule(Severity.ERROR)
def share_login(topology: Topology) -> Iterator[Hit]:
    """Check that an SMB share has both `user` and `secret` or neither, and that no option holds a password.

    Everyone on a host can read the mount options.
    """
    for name, share in (topology.shares or {}).items():
        if share.kind == "nfs" and (share.user or share.secret):
            yield ("shares", name), "NFS has no login; delete `user` and `secret`"
        elif bool(share.user) != bool(share.secret):
            yield ("shares", name), "set both `user` and `secret`"
        if re.search("(^|,)pass(word)?2?=", share.options or ""):
            yield ("shares", name, "options"), "put the password into a file, and name that file in `secret`"


@rule(Severity.WARNING)
def share_exists(topology: Topology) -> Iterator[Hit]:
    """Check that each folder below /mnt/meshctl belongs to a share, and that each share of a project exists.

    Nothing else creates a folder there, so the instance would not start.
    """
    for name, project in topology.incus.projects.items():
        for share in (one for one in project.shares if one not in (topology.shares or {})):
            known = ", ".join(topology.shares or ()) or "none"
            yield ("incus", "projects", name, "shares"), f"`shares` has no entry {share}; known: {known}"
    for key, instance in topology.incus.instances.items():
        for name, device in instance.devices.items():
            if (share := share_of(device)) and share not in (topology.shares or {}):
                yield ("incus", "instances", key, "devices", name), f"`shares` has no entry {share}"


@rule(Severity.ERROR)
def share_or_all_paths(topology: Topology) -> Iterator[Hit]:
    """Check that no project has both `shares` and the permission `devices.disk`.

    The first limits the project's disks to the listed shares, and the second allows every path of a host.
    """
    for name, project in topology.incus.projects.items():
        if project.shares and "devices.disk" in project.allow:
            text = "`devices.disk` allows every host path, but `shares` allows only the listed ones; delete one of them"
            yield ("incus", "projects", name, "allow"), text


@rule(Severity.RISK)
def share_holds_backups(topology: Topology) -> Iterator[Hit]:
    """Check that no project may attach a share to which the cluster writes its backups.

    The tenant could delete or overwrite the backups.
    """
    for key, timer in topology.backup_timers.items():
        share = share_of({"source": timer.to.removeprefix("restic:")})
        for name, project in topology.incus.projects.items():
            if share in project.shares:
                text = f"the tenant could delete the backups of `{key}` on {share}; give the project a separate share"
                yield ("incus", "projects", name, "shares"), text
