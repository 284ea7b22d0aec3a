"""Report the safeguards that a cluster lacks, unless the topology's `accept` names them."""

from collections.abc import Iterator, Mapping

from meshctl.contract.condition import Condition, Finding, KnownIssue, State
from meshctl.topology import Topology
from meshctl.topology.present_risks import acceptance, unaccepted_risks
from meshctl.topology.risks import CLUSTER_RISKS, NO_ALERTS, NO_BACKUP

SAFEGUARDS = "safeguards"
"""The name of the report, beside those of the roles."""

RISK = KnownIssue("unaccepted-risk", "The topology has a [risk](lint.md) that its list `accept` does not name.")
BACKUP_MISSING = KnownIssue(NO_BACKUP, CLUSTER_RISKS[NO_BACKUP])
RECEIVER_MISSING = KnownIssue(NO_ALERTS, CLUSTER_RISKS[NO_ALERTS])
SAFEGUARD_ISSUES = (RISK, BACKUP_MISSING, RECEIVER_MISSING)


def safeguards_condition(topology: Topology, conditions: Mapping[str, Condition]) -> dict[str, Condition]:
    """Return the report under its name, or nothing if no safeguard is missing."""
    findings = list(_risk_findings(topology))
    if topology.incus.instances or any(one.has_instances for one in conditions.values()):
        findings += (one for one in _instance_findings(topology) if one.issue not in topology.accept)
    if not findings:
        return {}
    return {SAFEGUARDS: Condition(State.DEGRADED, f"{len(findings)} missing", findings=tuple(findings))}


def safeguard_notes(topology: Topology) -> list[str]:
    """Return a note for each missing safeguard that the topology alone shows."""
    findings = (finding for report in safeguards_condition(topology, {}).values() for finding in report.findings)
    return [f"`meshctl doctor` reports a fault, and has its fix: {finding.evidence}" for finding in findings]


def _risk_findings(topology: Topology) -> Iterator[Finding]:
    for risk in unaccepted_risks(topology):
        yield RISK.on(topology.cluster, f"{risk.evidence} [{risk.name}]", risk.advice(topology.source))


def _instance_findings(topology: Topology) -> Iterator[Finding]:
    source = topology.source
    if not any(timer.volumes for timer in topology.backup_timers.values()):
        fix = (
            f"Add a `backup` section to {source}, as docs/how-to/timers.md shows, and run "
            f"`meshctl bootstrap {source}`. {acceptance(NO_BACKUP, source)}"
        )
        yield BACKUP_MISSING.on(topology.cluster, "no scheduled backup holds the instances' data", fix)
    if not (topology.monitoring and topology.monitoring.has_receiver):
        fix = (
            f"Add `mail`, `ntfy`, `matrix` or `webhook` to `monitoring` in {source}, as docs/how-to/alerts.md shows, "
            f"and run `meshctl bootstrap {source}`. {acceptance(NO_ALERTS, source)}"
        )
        yield RECEIVER_MISSING.on(topology.cluster, "nobody is told if a disk, a host or a backup fails", fix)
