"""What a host needs to start an instance, beyond the daemons that the layers below check.

The health check of the `instances` role and the guard run the same commands. Each prints why the need is
not met, and nothing if it is.
"""

import shlex
from dataclasses import dataclass

from meshctl.agent.system import ANSWER, System


@dataclass(frozen=True)
class Need:
    """One precondition for starting an instance. `fault` says what is wrong if `command` prints anything.

    `shown` is a short command with which the operator can see the fault.
    """

    name: str
    fault: str
    expected: str
    command: str
    shown: str
    advice: str
    is_met_by_bootstrap: bool = False


# Until its first restart, Incus may keep a connection to the local socket, which was its default when it joined.
_OVN = """own=$(ss -Htxnp state established | grep '"incusd"')
for server in 6641:ovnnb 6642:ovnsb; do
ends=$(echo ":${server%:*} "; ss -Hxn src "*/${server#*:}_db.sock" | awk '{ print " " $NF " " }')
echo "$own" | grep -qF "$ends" || echo "no connection to ${server#*:}_db"; done"""
# Ceph's own layers report a cluster that does not answer in time (110 is ETIMEDOUT).
_CEPH = """limit=$((2 * ${{MESHCTL_SLOW:-1}}))
error=$(rbd --id incus --client-mount-timeout=$limit --rados-osd-op-timeout=$limit ls {pool} 2>&1 >/dev/null) ||
[ $? = 110 ] || echo "$error" | tail -n 1"""
_IDS = """! command -v newuidmap >/dev/null || grep -sLE '^(root|0):' /etc/subuid /etc/subgid | sed 's/$/ has none/'"""
# Every start writes a profile to this directory.
_SPACE = """path=/var/lib/incus/security
[ -w $path ] || echo "$path is read-only"
[ "$(stat -fc %f $path)" -gt 256 ] || echo "$path is on a full file system"
"""


def needs(pool: str, source: str) -> tuple[Need, ...]:
    """Return the needs of a host whose instances use this Ceph pool. `source` is the topology's path, for advice."""
    return (
        Need(
            "OVN",
            "Incus is not connected to OVN, so instances on OVN networks would not start",
            "a connection to each of OVN's databases",
            _OVN,
            "ss -txp state established | grep incusd",
            "If OVN is healthy, run `systemctl restart incus` on this host. Instances keep running.",
        ),
        Need(
            "Ceph",
            "Incus cannot open its pool in Ceph, so instances on Ceph would not start",
            f"the list of the images in {pool}",
            _CEPH.format(pool=shlex.quote(pool)),
            f"rbd --id incus ls {shlex.quote(pool)}",
            f"Run `meshctl bootstrap {source}` to restore this host's configuration and key for Ceph.",
            is_met_by_bootstrap=True,
        ),
        Need(
            "subordinate IDs",
            "root has no subordinate IDs, so containers would not start",
            "a range for root in /etc/subuid and /etc/subgid",
            _IDS,
            "cat /etc/subuid /etc/subgid",
            "Run `usermod --add-subuids 1000000-1000999999 --add-subgids 1000000-1000999999 root` and then "
            "`systemctl restart incus` on this host. Instances keep running.",
        ),
        Need(
            "system disk",
            "Incus cannot write its files, so instances would not start",
            "a writable directory with free space",
            _SPACE,
            "findmnt -T /var/lib/incus -o TARGET,AVAIL,VFS-OPTIONS",
            "Free some space. If the file system is read-only, read the kernel's log for disk errors.",
        ),
    )


def ovn_controller_fault(system: System) -> str:
    """Return why ovn-controller could not connect a new instance, or "". Raises OSError if it does not answer."""
    status = system.run("ovn-appctl", "-t", "ovn-controller", "connection-status", seconds=ANSWER)
    return "" if status.strip() == "connected" else "ovn-controller is not connected to the southbound database"
