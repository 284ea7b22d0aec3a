"""Fence a host that an operator removes, and lift the fence for its successor. See `meshctl/agent/fencing.py`."""

import errno
import json

from meshctl.agent import fencing
from meshctl.errors import CommandError, HostError, RefusedError, WaitError
from meshctl.host.base import Host
from meshctl.services.ceph import OSD_DUMP, Command, ask, tell
from meshctl.services.parsing import parser
from meshctl.services.systemd import agent
from meshctl.services.systemd.units import units
from meshctl.topology import Node, Topology, bracketed

_NO_COMMAND = 127
"""The exit code for "command not found". A new machine may not have Python yet."""

_CLIENT_UNITS = ("ceph-mgr@*", "ceph-mds@*", "ceph-radosgw@*")
"""The daemons that are clients of the OSDs, and so lose their connections while their host is fenced."""


def _address(node: Node) -> str:
    return fencing.whole_host(bracketed(node.loopback))


async def _send_with_retries(other: Host, command: Command, reason: str) -> None:
    """Send a Ceph command, and retry it if it times out.

    The monitor on the fenced host may leave or join the quorum at any moment. The monitors then hold an election,
    during which they do not respond.
    """

    async def unanswered() -> str:
        try:
            await tell(other, [command], reason=reason)
        except CommandError as error:
            if error.status != errno.ETIMEDOUT:
                raise
            return error.message
        return ""

    await other.until("Ceph to update its list of fenced hosts", unanswered, timeout=fencing.ELECTION)


async def fence(topology: Topology, node: Node, other: Host) -> None:
    """Blocklist a host, so that no OSD accepts its requests. `other` is a host that can reach a monitor quorum."""
    argv = agent.command(topology, "fence", node.name, bracketed(node.loopback))
    reason = f"{node.name} may still be running and must not write to its instances' disks"
    await agent.call(other, argv, reason=reason, seconds=4 * fencing.ELECTION)


async def end_healing(node: Node, other: Host) -> None:
    """Delete the record of a host's automatic failover, so that its instances do not move back automatically.

    Raises HostError if the host remains on Ceph's blocklist, because no instance could start on such a host.
    """

    async def fenced() -> str:
        (osds,) = await ask(other, OSD_DUMP)
        return "this host is still on Ceph's blocklist" if is_fenced(node, osds.read(blocklist)) else ""

    if (await ask(other, fencing.record("get", node.name), ok=(0, -errno.ENOENT)))[0].status:
        return
    try:
        await other.until(f"{node.name} to unmap its Ceph images", fenced, timeout=fencing.ELECTION)
    except WaitError as error:
        advice = "Reboot the host with `incus.healing` enabled, then run the same command again."
        raise HostError(
            node.name, f"other hosts took over this host's instances, and {error.seen}", advice=advice
        ) from error
    await _send_with_retries(
        other, fencing.record("rm", node.name), f"instances must no longer move back to {node.name} automatically"
    )


async def unfence(topology: Topology, node: Node, host: Host, other: Host) -> None:
    """Remove a host's address from the blocklist. Raises RefusedError if the host still has disks open."""
    argv, reason = agent.command(topology, "open-disks"), f"{node.name} must not have disks of other hosts open"
    if images := (await agent.call(host, argv, reason=reason, seconds=120, ok=(0, _NO_COMMAND))).stdout.splitlines():
        raise RefusedError(
            host.name,
            "the host was removed permanently, but still has disks open that other hosts took over: "
            f"{', '.join(images[:5])}",
            advice="The host cannot write to these disks. Reboot it, then run the same command again.",
        )
    await _send_with_retries(
        other, fencing.blocklist("rm", _address(node)), f"{node.name} belongs to the cluster again"
    )
    await _restart_clients(host)


async def _restart_clients(host: Host) -> None:
    """Restart the daemons that ran while their host was fenced. A new machine has none."""
    seen = await units(host, *_CLIENT_UNITS, files=False)
    if names := [name for name, unit in seen.items() if unit.runs or unit.state == "failed"]:
        reason = "Ceph has rejected these daemons while their host was fenced"
        await host.run(
            ["systemctl", "reset-failed", *names], reason=reason
        )  # They may start three times in 30 minutes.
        await host.run(["systemctl", "restart", "--no-block", *names], reason=reason)


async def unfence_newcomer(topology: Topology, node: Node, host: Host, other: Host) -> None:
    """Remove a joining host from the blocklist, if it is listed, before the host maps any image.

    Waits until `other` can reach a monitor quorum.
    """
    fenced: list[bool] = []

    async def unanswered() -> str:
        try:
            (osds,) = await ask(other, OSD_DUMP)
        except CommandError as error:
            return error.stderr.strip() or error.message
        fenced.append(is_fenced(node, osds.read(blocklist)))
        return ""

    await other.until("Ceph's list of fenced hosts", unanswered, timeout=fencing.ELECTION)
    if fenced[-1]:
        await unfence(topology, node, host, other)


def is_fenced(node: Node, blocklist: frozenset[str]) -> bool:
    """Return whether Ceph's blocklist has an entry that blocks all clients at the host's IP address."""
    return _address(node) in blocklist


@parser
def blocklist(osd_dump: str) -> frozenset[str]:
    """Return the blocklisted addresses in the output of `ceph osd dump`."""
    return frozenset(json.loads(osd_dump).get("blocklist", {}))
