"""Track the reboots that a change of Ceph's encryption needs, because daemons read their modes only at startup.

Nothing breaks meanwhile. With Ceph's default, daemons, QEMU and the kernel's client also offer and accept encryption.
"""

from collections.abc import Iterable

from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import Finding, KnownIssue, answer_or_error, split
from meshctl.services.ceph import Command
from meshctl.services.systemd import reboot_request
from meshctl.topology.shared_network import encrypts_ceph

from .settings import MODES

KEY = "ceph.encryption"
PENDING = KnownIssue(
    "ceph-encryption-pending", "Ceph's daemons on a host still exchange unencrypted data, until that host is rebooted."
)


async def request_reboots(cluster: Cluster, changes: Iterable[Command]) -> None:
    """Mark all hosts as needing a reboot if the changes concern encryption. Call this before they are made."""
    if any(change.get("name") in MODES for change in changes):
        cluster.note(f"Ceph's daemons apply {KEY} only after a restart; run {reboot_request.command(cluster.topology)}")
        await cluster.each(lambda _node, host: reboot_request.request(host, [KEY]))


async def findings(cluster: Cluster) -> list[Finding]:
    """Return a finding that names the hosts which have not been rebooted since encryption was switched on."""
    if not encrypts_ceph(cluster.topology):
        return []
    reasons, _ = split(await cluster.each(lambda _node, host: answer_or_error(reboot_request.reasons(host))))
    due = [name for name, keys in reasons.items() if KEY in keys]
    if not due:
        return []
    evidence = f"Ceph's traffic is not encrypted until a reboot of {', '.join(due)}"
    return [
        PENDING.on(
            due[0], evidence, f"Run {reboot_request.command(cluster.topology)}.", f"cat {reboot_request.REASONS}"
        )
    ]
