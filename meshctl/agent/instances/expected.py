"""Find the instances that should be running but are not, for `status` and for the alerts."""

from collections.abc import Collection

from meshctl.agent.host_processes import COMMAND_LINES

from . import marks
from .inventory import Instance, Inventory

# LXC's monitor process is named after its container, and QEMU's arguments name the virtual machine's directory.
PROCESSES = rf"""{COMMAND_LINES} | sed -n -e 's|^\[lxc monitor\] /var/lib/incus/containers \([^ ]*\).*|\1|p' \
-e 's|^[^ ]*qemu-system[^ ]* .* /run/incus/\([^/ ]*\)/qemu\.conf.*|\1|p'"""


def missing(
    found: Inventory, members: Collection[str], running: Collection[str], failed: Collection[int]
) -> list[Instance]:
    """Return the instances on the given members that should be running but are stopped.

    `running` names the instances that have processes, and `failed` holds the IDs of the instances that failed to start
    at boot. Instances that meshctl itself has yet to start (key `user.meshctl.start`) are omitted, because they are
    reported separately.
    """
    there = (one for one in found.instances if one.member in members and found.members[one.member].serves)
    stopped = (one for one in there if one.directory not in running and marks.START not in one.config)
    return [one for one in stopped if one.resumes or one.id in failed]
