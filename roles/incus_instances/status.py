"""Report configured instances that do not match their entries. They do not count against the cluster's health."""

from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import Condition, Finding, KnownIssue, State, Status, answer_or_error
from meshctl.errors import HostError
from meshctl.topology.instances import entries

from . import checks
from .differences import differences
from .survey import read_survey

DIFFERS = KnownIssue(
    "instance-entry", "An instance in the topology is missing, stopped, different or not answering.", advisory=True
)
RESTART = KnownIssue("instance-restart", "A change to an instance waits for a restart.", advisory=True)


async def condition(cluster: Cluster) -> Condition | None:
    """Return the findings, or None if there are none. If Incus does not answer, the `incus` role reports that.

    The condition has no detail, so `status` shows the findings as notes and has no row for this role.
    """
    found = await answer_or_error(_findings(cluster)) if cluster.topology.incus.instances else ()
    if isinstance(found, HostError) or not found:
        return None
    return Condition(State.HEALTHY, "", findings=found)


async def _findings(cluster: Cluster) -> tuple[Finding, ...]:
    survey = await read_survey(cluster.leader)
    found = [DIFFERS.on(one.host, one.what, one.advice, one.command) for one in await checks.problems(cluster, survey)]
    for entry in entries(cluster.topology.incus.instances):
        instance = survey.instances.get(str(entry))
        changes = differences(cluster, entry, survey) if instance and instance["status"] == "Running" else []
        if instance and (waiting := [one for one in changes if one.needs_restart]):
            found.append(RESTART.on(instance["location"], *checks.restart_notice(cluster, entry, waiting)))
    return tuple(found)


STATUS = Status(condition=condition, known_issues=(DIFFERS, RESTART))
