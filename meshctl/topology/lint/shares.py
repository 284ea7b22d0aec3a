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
    """Check that each folder below /mnt/meshctl belongs to a share.

    Nothing else creates a folder there, so the instance would not start.
    """
    for key, instance in topology.incus.instances.items():
        for name, device in instance.devices.items():
            if (share := share_of(device)) and share not in (topology.shares or {}):
                yield ("incus", "instances", key, "devices", name), f"`shares` has no entry {share}"
