"""Check that the configured instances exist, match their entries, run and answer."""

import asyncio
from collections.abc import Sequence
from dataclasses import replace

from meshctl.agent.instances import keys, marks
from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem
from meshctl.services.incus import ports, unanswered, virtualization
from meshctl.topology.instances import Entry, entries

from .differences import Difference, describe, differences
from .growth import unfinished_disks
from .renaming import former_entry, rename_advice
from .survey import Json, Survey

_PORT_OPEN = "an accepted connection"
_TRUE = frozenset({"true", "1", "yes", "on"})


async def problems(cluster: Cluster, survey: Survey) -> list[Problem]:
    """Return the first problem of each instance. A change that waits for a restart is not a problem.

    The problems are final if waiting can resolve none of them. They are not final in a run that has changed instances,
    because a guest may reboot itself after its first start.
    """
    configured = entries(cluster.topology.incus.instances)
    results = await asyncio.gather(*(_problem(cluster, one, survey) for one in configured))
    found = {str(entry): one for entry, one in zip(configured, results, strict=True) if one}
    changed = any(step.startswith("incus_instances") for step in cluster.changed())
    waiting = changed or any(_may_resolve(one, survey.instances.get(name)) for name, one in found.items())
    return [replace(one, final=not waiting) for one in found.values()]


def _may_resolve(problem: Problem, instance: Json) -> bool:
    """Return whether an instance's problem can disappear without an action of the operator."""
    if instance is None:
        return False
    if instance["status"] == "Stopped":
        return problem.expected == "Running" and _will_be_started(instance["expanded_config"])
    return problem.expected == _PORT_OPEN or instance["status"] not in {"Running", "Frozen"}


def _will_be_started(config: Json) -> bool:
    """Return whether Incus at boot, the healing agent or a maintenance run is going to start a stopped instance."""
    if config.get(marks.START) == marks.PENDING:
        return True
    autostart = config.get("boot.autostart", "")
    return config.get(marks.POWER) == "RUNNING" if keys.follows_last_state(autostart) else autostart.lower() in _TRUE


async def _problem(cluster: Cluster, entry: Entry, survey: Survey) -> Problem | None:
    section, instance = entry.section, survey.instances.get(str(entry))
    host, expected = instance["location"] if instance else cluster.leader.name, _expected_status(entry)

    def problem(what: str, wanted: str, seen: str, advice: str) -> Problem:
        return Problem(host, f"the instance {entry} {what}", wanted, seen, " ".join(entry.command("info")), advice)

    if instance is None:
        return problem("does not exist", expected, "missing", _missing_advice(cluster, entry, survey))
    if instance["status"] != expected:
        what, advice = _wrong_status(entry, instance)
        return problem(what, expected, instance["status"], advice)
    if found := [one for one in differences(cluster, entry, survey) if not one.needs_restart]:
        return problem(
            "differs from its entry",
            "no difference",
            describe(found),
            bootstrap_first("Run bootstrap, or edit the entry."),
        )
    if section.running and (disks := ", ".join(unfinished_disks(instance))):
        return problem(
            "has not finished growing its disks", "no unfinished growth", disks, bootstrap_first("Run bootstrap.")
        )
    if section.port and section.running and (why := await ports.why_closed(cluster, entry)):
        return problem(f"does not answer on port {section.port}", _PORT_OPEN, why, closed_port_advice(instance))
    return None


def closed_port_advice(instance: Json) -> str:
    """Return the advice for an instance that runs, but does not answer. A virtual machine may not have booted."""
    advice = "Check the service in the instance, and `cloud-init status --long` if it uses cloud-init."
    has_secure_boot = instance["expanded_config"].get("security.secureboot", "true").lower() in _TRUE
    if instance["type"] == "virtual-machine" and has_secure_boot:
        return f"{advice} {virtualization.SECURE_BOOT_ADVICE}"
    return advice


def _wrong_status(entry: Entry, instance: Json) -> tuple[str, str]:
    """Return a description of an instance's unexpected status, and the advice for it."""
    if unanswered.is_unanswered(instance):
        return f"waits for its host {instance['location']}, where Incus does not answer", unanswered.ADVICE
    if instance["status"] == "Error":
        command = " ".join(entry.command("stop", "--force"))
        return "is unavailable", f"If it stays so, cut its power with `{command}` on a host, and then run bootstrap."
    return f"is {instance['status'].lower()}", bootstrap_first("Run bootstrap, or change `running` in its entry.")


def _missing_advice(cluster: Cluster, entry: Entry, survey: Survey) -> str:
    if former := former_entry(cluster.topology, entry, survey):
        return rename_advice(cluster.topology, former, entry, survey)
    restore = f"meshctl restore-backup {cluster.topology.source} ARCHIVE --only {entry}"
    return f"To get it back from a backup, run `{restore}`. A bootstrap would create it with an empty root disk."


def _expected_status(entry: Entry) -> str:
    return "Running" if entry.section.running else "Stopped"


def restart_notice(cluster: Cluster, entry: Entry, waiting: Sequence[Difference]) -> tuple[str, str]:
    """Return a description of the changes that wait for a restart, and the command that applies them."""
    command = f"meshctl instance restart {cluster.topology.source} {entry}"
    return f"{entry} needs a restart for {describe(waiting)}", f"Run `{command}`."
