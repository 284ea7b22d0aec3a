"""Run an operation: connect to the hosts, lock them, log the run, and record it in the cluster's history."""

import asyncio
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import AbstractAsyncContextManager, asynccontextmanager, nullcontext, suppress
from dataclasses import KW_ONLY, dataclass, replace
from functools import partial
from pathlib import Path

from meshctl.agent import reserved
from meshctl.contract.cluster import Cluster
from meshctl.engine.discovery import discover, roles_of
from meshctl.engine.events import Event, Report
from meshctl.engine.unused import unused_roles
from meshctl.host.clusterlock import locked
from meshctl.host.holder import Holder
from meshctl.host.ssh import SshHost
from meshctl.host.views import ReadOnlyHost
from meshctl.operations import connection, history
from meshctl.operations.operation import Operation, Session
from meshctl.operations.operator import Operator
from meshctl.operations.run_log import RunLog
from meshctl.pki.ca import protect
from meshctl.state import StateFolder
from meshctl.topology import Topology

Reader = Callable[[Event], None]
Disks = frozenset[tuple[str, str]]

_OMITTING = frozenset({"add", "disk replace", "evacuate", "reboot", "replace", "restore", "shutdown", "upgrade"})
"""The commands that omit unused layers. `bootstrap` does that itself. Those that delete data never do."""
_WITH_DETOURS = frozenset({"evacuate", "restore"})
"""The commands that need all hosts, but can reach one through a neighbour."""
_STOPPING = frozenset({"destroy", "recover", "shutdown"})
"""The commands that stop the daemons of all hosts, and so pause all healing. In the others, each step decides."""


@dataclass(frozen=True)
class Job:
    """An operation to run on a cluster."""

    command: str
    """The name of the command as the operator types it, such as "certs renew"."""
    topology: Topology
    options: Operator
    operation: Operation
    _: KW_ONLY
    accept_new: bool = False
    """Whether unknown SSH host keys are accepted without asking."""
    some: bool = False
    """Whether the job may run when some hosts are unreachable."""
    majority: bool = False
    """Whether the job needs only a majority of the hosts, because it changes nothing but instances."""
    wipe: Disks = frozenset()
    """The disks that may be wiped, as (node, path) pairs."""
    watch: tuple[Reader, ...] = ()
    """Additional event handlers, which are called after each event is logged."""

    @property
    def slug(self) -> str:
        """The command name as it appears in the names of log files and JSON schemas."""
        return self.command.replace(" ", "-")


async def run_job(job: Job) -> tuple[Report, tuple[Path, ...]]:
    """Return the report of the run and its log files. Raises MeshctlError if the run could not start."""
    state = job.options.state(job.topology)
    state.ensure()
    for text in protect(state) if job.operation.changes else ():  # The topology may now require an encrypted CA key.
        job.options.say(text)
    with RunLog.of(job.slug, state.runs, job.options.log_file) as log:
        began, count = Holder.here(log.files[0].stem), len(job.topology.nodes)
        importing = asyncio.create_task(asyncio.to_thread(discover))  # The SSH logins proceed meanwhile.
        job.options.say(f"connecting to {count} host{'s' * (count != 1)}")
        async with _connect(job, state) as hosts:
            await importing
            cluster = Cluster(job.topology, hosts, state, wipe=job.wipe)
            return await _look(job, cluster, log) or await _run(job, cluster, hosts, log, began), log.files


def _connect(job: Job, state: StateFolder) -> AbstractAsyncContextManager[dict[str, SshHost]]:
    if (job.majority or job.command in _WITH_DETOURS) and not job.accept_new:
        return connection.connect_with_detours(job.topology, job.options, state, majority=job.majority)
    return connection.connect_for_job(job.topology, job.options, state, accept_new=job.accept_new, some=job.some)


async def _look(job: Job, cluster: Cluster, log: RunLog) -> Report | None:
    """Run the operation's read-only checks. If they finish the run, show their events and return the report."""
    events: list[Event] = []
    noting = replace(cluster, note=lambda text: job.options.say(f"note: {text}"))
    if report := await job.operation.look(noting, events.append):
        async with job.options.progress() as show:
            for event in events:
                _to_all(log.take, show)(event)
    return report


async def _run(job: Job, cluster: Cluster, hosts: Mapping[str, SshHost], log: RunLog, began: Holder) -> Report:
    lock = partial(_cluster_lock, job, cluster, hosts, log)
    async with lock() if job.operation.changes else nullcontext() as lease, job.options.progress() as show:
        emit, roles = _to_all(log.take, *job.watch, show), roles_of(job.topology)
        unused = await unused_roles(roles, cluster) if job.command in _OMITTING else frozenset()
        report = await job.operation.run(Session(cluster, roles, emit, hosts, lease, unused, lock))
        if job.operation.recorded and (why := await history.record_run(hosts, job.command, began, report)):
            log.note("not_in_the_history", why=why)
    return replace(report, stopped=lease.lost) if lease else report


@asynccontextmanager
async def _cluster_lock(job: Job, cluster: Cluster, hosts: Mapping[str, SshHost], log: RunLog) -> AsyncIterator[locked]:
    holder = Holder.here(log.files[0].stem)
    async with locked(hosts, holder, say=job.options.say) as lease:
        log.note("locked", holder=str(holder))
        throughout = (reserved.CLUSTER,) if job.command in _STOPPING else job.operation.reserves
        async with cluster.reservations.published(hosts, holder, *throughout):
            yield lease
    if lease.lost:
        log.note("lock_lost", error=str(lease.lost))


def _to_all(*readers: Reader) -> Reader:
    """Return an event handler that forwards every event to all given handlers."""

    def emit(event: Event) -> None:
        for reader in readers:
            with suppress(OSError):  # a closed pipe must not stop the run
                reader(event)

    return emit


@asynccontextmanager
async def inspect_cluster(
    operator: Operator, topology: Topology, *, some: bool = False, wipe: Disks = frozenset()
) -> AsyncIterator[Cluster]:
    """Connect to the hosts and yield a read-only cluster. If `some` is true, unreachable hosts are skipped."""
    state = operator.state(topology)
    state.ensure()
    async with connection.connect_for_job(topology, operator, state, accept_new=False, some=some) as hosts:
        yield read_only_cluster(topology, hosts, state, wipe)


def read_only_cluster(
    topology: Topology, hosts: Mapping[str, SshHost], state: StateFolder, wipe: Disks = frozenset()
) -> Cluster:
    """Return a read-only view of the cluster, in which any attempt to change a host raises an error."""
    return Cluster(topology, {name: ReadOnlyHost(host) for name, host in hosts.items()}, state, wipe=wipe)
