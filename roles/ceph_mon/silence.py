"""Diagnose a monitor that does not respond."""

import re

from meshctl.contract.role import Problem
from meshctl.host.base import Host
from meshctl.services.systemd.units import UnitFailure, unit_failure
from meshctl.topology import Node

_DAMAGED = re.compile(
    r"corruption|checksum mismatch|error opening mon data|missing files|not an sstable", re.IGNORECASE
)
_UNWRITABLE = re.compile("Read-only file system|No space left on device")


async def read_failure(node: Node, host: Host) -> UnitFailure:
    """Return the state of the monitor's systemd unit and the end of its log."""
    return await unit_failure(host, _unit(node))


def _unit(node: Node) -> str:
    return f"ceph-mon@{node.name}.service"


def problem(node: Node, failure: UnitFailure, topology: str) -> Problem:
    """Describe an unresponsive monitor as a problem.

    If systemd has given up restarting the monitor, the problem is marked as final, so that meshctl stops waiting.
    """
    command = f"ceph daemon mon.{node.name} mon_status"
    what = "the monitor does not answer"
    advice = _advice(node, failure, topology)
    return Problem(
        node.name, what, "an answer", str(failure), command, advice, final=failure.failed, unit=_unit(node)
    ).with_alert("monitor-down")


def _advice(node: Node, failure: UnitFailure, topology: str) -> str:
    if _UNWRITABLE.search(str(failure)):
        return (
            f"The monitor cannot write to the system disk. Leave its store alone, and run `meshctl doctor {topology}`."
        )
    if not _DAMAGED.search(str(failure)):
        return f"journalctl -u ceph-mon@{node.name}"
    store = f"/var/lib/ceph/mon/ceph-{node.name}"
    return (
        "The monitor's store is damaged. If the other monitors have a quorum, rebuild the store. "
        "On the affected host, run "
        f"`systemctl stop ceph-mon@{node.name}; mv {store} /var/lib/ceph/damaged-{node.name}`, then "
        f"`meshctl bootstrap {topology}`. Without a quorum, leave the store alone and run `meshctl doctor {topology}`."
    )
