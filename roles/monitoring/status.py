"""Report whether the hosts examine the cluster. These are notes, because `doctor` has just examined it itself."""

from dataclasses import replace

from meshctl.agent.examination import FILE, OVERDUE, UNIT
from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import Condition, Finding, KnownIssue, State, Status, answer_or_error, split
from meshctl.host.base import Host
from meshctl.services.parsing import parse_output, parser
from meshctl.services.systemd.resident import unit_file
from meshctl.topology import Topology
from meshctl.topology.duties import watchers
from meshctl.topology.risks import NO_ALERTS

MISSING = KnownIssue("examiner-missing", "No host has the examiner, so most faults send no alert.")
LATE = KnownIssue(
    "examination-overdue",
    "No host has examined the cluster for five minutes, so most faults send no alert.",
    advisory=True,
)

COMMAND = ("sh", "-c", f"date +%s; cut -d. -f1 /proc/uptime; stat -c %Y {unit_file(UNIT)} {FILE} 2>/dev/null; true")


async def condition(cluster: Cluster) -> Condition | None:
    """Return a report if the examinations are lacking, and otherwise None."""
    topology = cluster.topology
    if not topology.monitoring:
        return None
    ages, _ = split(await cluster.each(lambda _node, host: answer_or_error(_read_age(host)), watchers(topology)))
    found = _note(topology, ages) if ages else None
    if found is None:
        return None
    if NO_ALERTS in topology.accept:
        found = replace(found, advisory=True)
    return Condition(State.HEALTHY if found.advisory else State.DEGRADED, "", findings=(found,))


async def _read_age(host: Host) -> int | None:
    return parse_output(host.name, COMMAND, _age, (await host.query(COMMAND)).stdout)


@parser
def _age(output: str) -> int | None:
    """Return the seconds since the last result, the installation or the boot, or None if there is no examiner."""
    now, uptime, *changes = map(int, output.split())
    return min(now - max(changes), uptime) if changes else None


def _note(topology: Topology, ages: dict[str, int | None]) -> Finding | None:
    host, known = next(iter(ages)), [age for age in ages.values() if age is not None]
    if not known:
        fix = bootstrap_first(
            f"Run `meshctl bootstrap {topology.source}`, which installs it, or says what it lacks for that."
        )
        return MISSING.on(host, "the examiner is not installed", fix, f"systemctl status {UNIT}")
    if min(known) < OVERDUE:
        return None
    fix = (
        "Examinations pause while a run of meshctl changes all hosts. If none does, look for an error in the "
        f"examiner's journal, and run `meshctl bootstrap {topology.source}`."
    )
    evidence = f"no host has examined the cluster for {min(known) // 60} minutes"
    return LATE.on(host, evidence, fix, f"journalctl -u {UNIT}")


STATUS = Status(condition=condition, known_issues=(MISSING, LATE), with_gate=True)
