"""Events for the runs of meshctl, and for the lifecycle of instances."""

import json
import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime

from meshctl.host.holder import TIME, Holder
from meshctl.roles.handover.history import Run

from .events import KINDS, Event
from .messages import Message, instance_name, of_kind

_LONGEST_RUN = 6 * 3600
"""The assumed duration in seconds of a run whose end is not recorded."""
_POWER_OFF = 60
"""The number of seconds after the end of `meshctl shutdown` within which the hosts begin to shut down."""
_HEALED = 60
"""The number of seconds within which Incus and the healing agent report the same start."""

_RUN_TOPICS = {
    "run": "(?!backup|certify|discover).*",
    "network-run": "bootstrap|add|replace|remove|destroy|recover|certify|discover|restore-backup",
    "power-run": "reboot|upgrade|shutdown",
    "instance-run": "bootstrap|add|instance.*|reboot|upgrade|shutdown|evacuate|restore.*"
    "|replace|remove|destroy|recover",
}
"""The commands that can affect each topic."""

_VERBS = {"shutdown": "stopped", "migrated": "moved", "restored": "restored from a snapshot"}
_EXISTENCE = {"created": "instance-created", "deleted": "instance-deleted", "renamed": "instance-deleted"}
"""The kinds of the actions with which an instance's name begins or ceases to exist."""


def run_events(messages: Sequence[Message], history: Sequence[Run]) -> Iterator[Event]:
    """Yield the runs that the journals record, and those that only the history in Ceph records."""
    locks: dict[Holder, list[Message]] = defaultdict(list)
    for message in of_kind(messages, "lock"):
        locks[Holder.decode(message.fields["holder"])].append(message)
    results, marks = {run.log or run.at: run for run in history}, of_kind(messages, "lock", "boot-ended")
    for holder, own in locks.items():
        result, command = results.pop(holder.run, None), _command_of(holder.run)
        end = max(_unlocked_at(last, marks) for last in {one.host: one for one in own}.values())
        if result:
            command, end = result.command, max(own[-1].at, own[0].at + result.wall_s)
        yield from _run(command, f"{holder.who} on {holder.where}", (own[0].at, end), result, own[0].evidence)
    for result in results.values():
        start = started_at(result.at)
        yield from _run(result.command, result.by, (start, start + result.wall_s), result, f"run history: {result.log}")


def _command_of(run: str) -> str:
    """Return the command in the name of a run, which joins a group and its subcommand with a hyphen."""
    return re.sub(r"^(certs|disk|instance)-", r"\1 ", re.sub(r"^\d\S*?Z-", "", run))


def started_at(text: str) -> float:
    """Parse the time of a run in the history. Raises ValueError if it is malformed."""
    return datetime.strptime(text, TIME).replace(tzinfo=UTC).timestamp()


def _unlocked_at(last: Message, marks: Sequence[Message]) -> float:
    if last.fields["action"] == "unlocked":
        return last.at
    return min([last.at + _LONGEST_RUN, *(one.at for one in marks if one.host == last.host and one.at > last.at)])


def _run(command: str, by: str, period: tuple[float, float], result: Run | None, evidence: str) -> Iterator[Event]:
    run = Event(period[0], "run", f"{by} ran `meshctl {command}`", evidence=[evidence])
    run.until = period[1] + (_POWER_OFF if command == "shutdown" else 0)
    run.affects = tuple(topic for topic, commands in _RUN_TOPICS.items() if re.fullmatch(commands, command))
    yield run
    if result:
        failure = f"failed: {'; '.join(result.problems)}" if result.problems else "was interrupted"
        success = f"succeeded with {result.changed} change{'' if result.changed == 1 else 's'}"
        kind, outcome = ("run-succeeded", success) if result.ok else ("run-failed", failure)
        yield Event(period[1], kind, f"The run {outcome}", cause=run)


def instance_events(messages: Sequence[Message]) -> list[Event]:
    """Return the lifecycle events, which every host logs, with the crashes and the restarts by meshctl."""
    events: dict[str, list[Event]] = defaultdict(list)
    for message in {one.fields["event"]: one for one in reversed(of_kind(messages, "lifecycle"))}.values():
        fields = json.loads(message.fields["event"])
        if fields["project"] != "meshctl-smoke":
            event = _lifecycle_event(message, fields)
            events[event.instances[0]].append(event)
    for message in of_kind(messages, "healed"):
        _add_restart(events[message.fields["instances"]], message)
    for message in of_kind(messages, "crashed"):
        _explain_exit(events[message.fields["instances"]], message)
    for message in of_kind(messages, "restarted"):
        if start := _last_before(events[message.fields["instances"]], "instance-started", message):
            start.text = f"Instance {start.instances[0]} was restarted on {message.host} after its crash"
            start.evidence.append(message.evidence)
    return [event for own in events.values() for event in own]


def _last_before(events: Sequence[Event], kind: str, message: Message) -> Event | None:
    earlier = (one for one in events if one.kind == kind and one.at <= message.at)
    return max(earlier, key=lambda one: one.at, default=None)


def _explain_exit(events: Sequence[Event], message: Message) -> None:
    """Turn the stop that the guard has identified as a crash into a fault. No run of meshctl causes a crash."""
    if event := _last_before(events, "instance-exited", message):
        name, host = message.fields["instances"], message.host
        event.kind, event.text = "instance-crashed", f"Instance {name} crashed on {host}: {message.fields['cause']}"
        event.depends, event.affects = (f"memory:{host}",), (f"crash:{name}",)
        event.evidence.append(message.evidence)


def _lifecycle_event(message: Message, fields: Mapping[str, str]) -> Event:
    name, host = instance_name(fields["project"], fields["name"]), fields["location"]
    action = fields["action"].removeprefix("instance-")
    verb, user = _VERBS.get(action, action), fields["user"]
    requestor = f"the client {user[:12]}" if fields["protocol"] == "tls" else user
    place = "" if verb == "moved" else f" on {host}"
    text = f"Instance {name} was {verb}{place}{f' by {requestor}' if user else ''}"
    event = Event(message.at, "instance-changed", text, (host,), instances=(name,), evidence=[message.evidence])
    if verb in {"started", "stopped"}:
        event.kind, event.state = f"instance-{verb}", f"instance:{name}"
    if action in _EXISTENCE:  # The outage of a host never creates or deletes an instance.
        event.kind, event.state = _EXISTENCE[action], "" if action == "created" else f"instance:{name}"
        event.depends = ("instance-run",) if user in {"", "root"} or fields["protocol"] == "cluster" else ()
    elif not user:
        event.depends = (f"host:{host}", f"memory:{host}", f"incus:{host}", "instance-run")
        if verb == "stopped":
            event.kind, event.text = "instance-exited", f"Instance {name} stopped on {host} without a request to Incus"
    elif user == "root" or fields["protocol"] == "cluster":  # meshctl and its services act as root.
        event.depends = (f"instances:{host}", f"move:{name}", "instance-run")
    return event


def _add_restart(events: list[Event], message: Message) -> None:
    """Add a restart by the healing agent to an instance's events, in place of Incus' reports of the same restart."""
    name = message.fields["instances"]
    starts = (one for one in events if one.kind in {"instance-started", "instance-changed"})
    reports = [one for one in starts if -KINDS[one.kind].lead < message.at - one.at < _HEALED]
    events[:] = [one for one in events if one not in reports]
    hosts = next((one.hosts for one in reports if one.kind == "instance-started"), ())
    text = f"Instance {name} restarted on {hosts[0] if hosts else 'another host'}"
    event = Event(message.at, "instance-healed", text, hosts, depends=(f"host:{message.fields['host']}",))
    event.instances, event.evidence = (name,), [message.evidence, *(one.evidence[0] for one in reports)]
    events.append(event)
