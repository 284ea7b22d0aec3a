"""Report the schedule and the last result of each timer."""

import asyncio
import shlex
import time
from collections.abc import Iterator
from dataclasses import replace

from meshctl.agent.backup_state import BackupState
from meshctl.backup.repository.access import key_of
from meshctl.backup.repository.state import read_states
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import (
    Condition,
    Finding,
    KnownIssue,
    State,
    Status,
    answer_or_error,
    host_parts,
    no_answer,
    split,
)
from meshctl.host.base import Host
from meshctl.topology import Topology

from .files import SERVICE
from .record import TimerRecord
from .role import TimersRole, read_records

FAILED = KnownIssue("timer-failed", "A scheduled backup or reboot failed or was refused.")
LEFT_OUT = KnownIssue("not-in-backup", "The topology excludes some data from the nightly backup.", advisory=True)
MISSED = KnownIssue("timer-missed", "A scheduled job did not finish within its time window.")
OUTDATED = KnownIssue("backup-outdated", "A guest's last backup in a repository is overdue by more than a day.")


async def condition(cluster: Cluster) -> Condition | None:
    """Return the health, schedules and last results of the scheduled jobs.

    The hours for Ceph scrubs are displayed but not checked, because Ceph enforces them and warns about late scrubs.
    """
    topology, role = cluster.topology, TimersRole(cluster.topology)
    if not topology.timers:
        return Condition(State.HEALTHY, _detail(topology, {}, {})) if topology.ceph.scrub else None
    _, down = split(await cluster.each(lambda _node, host: answer_or_error(host.query(["true"]))))
    gates, dumps = await asyncio.gather(
        cluster.each(lambda node, host: answer_or_error(role.problems(node, host, down))),
        cluster.each(lambda _node, host: answer_or_error(_read_results(topology, host))),
    )
    by_host, silent = split(gates)
    if not by_host:
        return no_answer(silent)
    records, states = next(iter(split(dumps)[0].values()), (dict[str, TimerRecord](), dict[str, BackupState]()))
    problems = tuple(one for own in by_host.values() for one in own)
    found = tuple(
        one for name in topology.timers if name in records for one in findings(name, records[name], time.time())
    )
    found += tuple(outdated(topology, states, time.time()))
    faults = [one for one in found if not one.advisory]
    state = State.DEGRADED if problems or faults or silent or not records else State.HEALTHY
    return Condition(
        state, _detail(topology, records, states), host_parts(by_host, problems, {}) | silent, found, problems=problems
    )


async def _read_results(topology: Topology, host: Host) -> tuple[dict[str, TimerRecord], dict[str, BackupState]]:
    """Return the records and the states of the backups by timer. A backup that is still running has missed nothing."""
    records, stored = await read_records(host), await read_states(host) if topology.repositories else {}
    states = {name: stored.get(key_of(one.to), BackupState()) for name, one in topology.repositories.items()}
    for name in states.keys() & records.keys():
        records[name] = replace(records[name], due=max(records[name].due, states[name].running_until))
    return records, states


def outdated(topology: Topology, states: dict[str, BackupState], now: float) -> Iterator[Finding]:
    for name, state in states.items():
        timer = topology.repositories[name]
        if guests := state.outdated(now, timer.oldest):
            evidence = f"{timer.to} has no backup from the last {timer.oldest / 86400:g} days of {', '.join(guests)}"
            again = f"Run `meshctl backup {topology.source} --out {shlex.quote(timer.to)}`, which names any obstacle."
            fix = f"Wait for the running backup ({state.progress})." if state.running_until > now else again
            finding = OUTDATED.on(topology.nodes[0].name, evidence, fix, f"journalctl -u {SERVICE}")
            yield finding.with_alert(OUTDATED.name, timer=name, guests=", ".join(guests))


def _detail(topology: Topology, kept: dict[str, TimerRecord], states: dict[str, BackupState]) -> str:
    last = {name: f" (done {one.window[5:10]})" for name, one in kept.items() if one.over and not one.failure}
    last |= {name: f" (running: {one.progress})" for name, one in states.items() if one.running_until > time.time()}
    schedules = [f"{name} {one.schedule}{last.get(name, '')}" for name, one in topology.timers.items()]
    scrubs = ["scrubs {:02}:00-{:02}:00".format(*topology.ceph.scrub)] if topology.ceph.scrub else []
    return ", ".join(schedules + scrubs)


def findings(name: str, record: TimerRecord, now: float) -> Iterator[Finding]:
    """Report whether the job's last run failed, was missed, or left data out of the backup."""
    again, journal = f"The job runs again {record.schedule}.", f"journalctl -u {SERVICE}"
    if record.failure:
        finding = FAILED.on(record.host, f"{name}: {record.failure}", f"Fix the cause. {again}", journal)
        yield finding.with_alert(FAILED.name, timer=name, why=record.failure)
    elif now > record.due:
        fix = (
            "Check whether the hosts were powered off, a different meshctl run held the cluster lock, "
            f"or the job's time window is too short. {again}"
        )
        evidence = f"the last scheduled {name} job did not finish within its time window"
        yield MISSED.on(record.host, evidence, fix, journal).with_alert(MISSED.name, timer=name)
    if record.left_out:
        fix = (
            "The topology excludes this data with `volumes: false`, `without` or `exclude`. To back it up, delete that "
            "entry. docs/reference/archives.md lists the data that no backup can hold."
        )
        yield LEFT_OUT.on(record.host, record.left_out, fix, journal)


STATUS = Status(condition=condition, known_issues=(FAILED, MISSED, OUTDATED, LEFT_OUT))
