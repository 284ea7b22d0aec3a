"""Report that the agents have restored Ceph's own read lease (`meshctl/agent/failover/lease_fallback.py`)."""

import json

from meshctl.agent.failover.lease_fallback import KEY
from meshctl.contract.condition import Finding, KnownIssue
from meshctl.services.ceph import Answer, read_lease
from meshctl.services.parsing import parser

SLOW_DISK = KnownIssue(
    "slow-disk",
    "The disk of an OSD has stalled repeatedly, so a lost host would stall the instances for up to 20 s.",
    advisory=True,
)


def slow_disk_findings(config: Answer, keys: Answer) -> tuple[Finding, ...]:
    """Return a finding for the disk that was reported last, if the fallback is in force."""
    ratio = config.read(read_lease.configured_ratios).get(read_lease.FALLBACK.who)
    if ratio != read_lease.FALLBACK.value or not (report := keys.read(_reported_disk)):
        return ()
    host, osd = report
    evidence = f"the disk of {osd} has stalled repeatedly, so Ceph's own read lease applies"
    fix = (
        "The short lease returns after two days without repeated stalls. If you have removed the cause, run "
        f"`ceph config-key rm {KEY}` and `systemctl restart meshctl-ceph-failover` on {host}."
    )
    return (SLOW_DISK.on(host, evidence, fix, "ceph osd perf"),)


@parser
def _reported_disk(config_key_dump: str) -> tuple[str, str] | None:
    report = json.loads(json.loads(config_key_dump).get(KEY, "{}"))
    return (report["host"], report["osd"]) if report else None
