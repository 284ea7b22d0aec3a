# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `unlock` command, which shows which run holds the cluster lock and breaks the lock."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from meshctl.cli.helptext import examples
from meshctl.cli.options import Options
from meshctl.cli.prompt import consent
from meshctl.cli.topology_path import topology_argument
from meshctl.cli.view.output import emit_json
from meshctl.cli.view.tables import columns
from meshctl.cli.view.wrapping import echo, echo_lines

if TYPE_CHECKING:
    from meshctl.errors import HostError
    from meshctl.host.base import Host
    from meshctl.host.clusterlock import Shown
    from meshctl.topology import Topology


@dataclass(frozen=True)
class Outcome:
    """The locks that were found on the hosts, and the result of breaking them."""

    cluster: str
    locks: "Mapping[str, Shown]"
    """The locks, by host name."""
    unreachable: "tuple[HostError, ...]"
    """The errors of hosts that were unreachable, lost their connection, or failed to release the lock."""
    broken: frozenset[str] = frozenset()
    """The names of the hosts on which the lock was broken."""
    refusal: str = ""
    """The reason why the operator's confirmation was not accepted, or an empty string."""

    @property
    def exit_code(self) -> int:
        """The exit code, which is 1 if any host may still be locked."""
        return int(bool(self.refusal or self.unreachable))


@click.command(short_help="Break the lock that another run holds on the cluster.", epilog=examples("unlock"))
@topology_argument
@click.option("--yes", metavar="CLUSTER", help="Confirm with the cluster's name instead of being asked.")
@click.pass_obj
def unlock(options: Options, topology: Path, *, yes: str | None) -> int:
    """Show which run holds the cluster lock, and break the lock after you type the cluster's name.

    The run that loses the lock stops before its next change. Only a running meshctl process can hold the lock, so you
    do not need to unlock after a crash.
    """
    import asyncio

    from meshctl.topology import load

    loaded = load(topology)
    outcome = asyncio.run(_unlock(options, loaded, yes))
    if options.json:
        emit_json("unlock", as_json(outcome))
    for line in _result_lines(outcome):
        echo(line, err=True)
    return outcome.exit_code


async def _unlock(options: Options, topology: "Topology", yes: str | None) -> Outcome:
    import asyncio

    from meshctl.contract.condition import answer_or_error
    from meshctl.host.clusterlock import Shown, look
    from meshctl.operations.connection import connect_available_hosts

    async with connect_available_hosts(topology, options, options.state(topology)) as (hosts, errors):
        seen = dict(
            zip(hosts, await asyncio.gather(*(answer_or_error(look(host)) for host in hosts.values())), strict=True)
        )
        locks = {name: shown for name, shown in seen.items() if isinstance(shown, Shown)}
        if not options.json:
            echo_lines(show(topology.cluster, locks))
        refusal = await consent.refusal(topology.cluster, yes, f"break the lock of {topology.cluster}") if locks else ""
        found = Outcome(topology.cluster, locks, (*errors, *_errors(seen.values())), refusal=refusal)
        return found if refusal else await break_locks(hosts, found)


async def break_locks(hosts: "Mapping[str, Host]", found: Outcome) -> Outcome:
    """Break the locks that were found, and return the result. A failure on one host does not affect the others."""
    import asyncio

    from meshctl.contract.condition import answer_or_error
    from meshctl.host.clusterlock import break_lock

    done = await asyncio.gather(
        *(answer_or_error(break_lock(hosts[name], shown)) for name, shown in found.locks.items())
    )
    freed = frozenset(name for name, outcome in zip(found.locks, done, strict=True) if outcome is True)
    return replace(found, broken=freed, unreachable=(*found.unreachable, *_errors(done)))


def _errors(outcomes: "Iterable[object]") -> "list[HostError]":
    from meshctl.errors import HostError

    return [outcome for outcome in outcomes if isinstance(outcome, HostError)]


def show(cluster: str, locks: "Mapping[str, Shown]") -> Iterator[str]:
    """Yield the lines that describe each run that holds a lock, including the hosts that the run has locked."""
    if not locks:
        yield f"{cluster} is not locked."
    for holder in dict.fromkeys(shown.holder for shown in locks.values()):
        yield f"{cluster} is locked by a run that is still active:"
        hosts = ", ".join(name for name, shown in locks.items() if shown.holder == holder)
        yield columns([*asdict(holder).items(), ("hosts", hosts)])


def _result_lines(outcome: Outcome) -> Iterator[str]:
    for error in outcome.unreachable:
        yield f"not unlocked: {error}"
    if outcome.refusal:
        yield f"error: {outcome.refusal}"
        return
    failed = {error.host for error in outcome.unreachable}
    gone = [name for name in outcome.locks if name not in outcome.broken | failed]
    if outcome.broken:
        yield f"the lock was broken on {', '.join(sorted(outcome.broken))}; the other run stops before its next change"
    if gone:
        yield f"the run had already released the lock on {', '.join(gone)}; any lock taken since then is kept"


def as_json(outcome: Outcome) -> dict[str, Any]:
    """Return the JSON output of `unlock`, without the `schema` key."""
    return {
        "cluster": outcome.cluster,
        "locks": [
            {"host": name, **asdict(shown.holder), "broken": name in outcome.broken}
            for name, shown in outcome.locks.items()
        ],
        "unreachable": [{"host": error.host, "what": error.message} for error in outcome.unreachable],
    }
