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
from meshctl.engine.events import Event, NotSettled, Report, RunFinished
from meshctl.engine.unused import unused_roles
from meshctl.errors import MeshctlError, OvertakenError
from meshctl.host.channel import lost
from meshctl.host.clusterlock import locked
from meshctl.host.holder import Holder
from meshctl.host.reconnection import PATIENCE, Reconnection
from meshctl.host.ssh import SshHost
from meshctl.host.views import ReadOnlyHost
from meshctl.operations import connection, history, own_topologies
from meshctl.operations.attempts import Attempts
from meshctl.operations.operation import Operation, Session
from meshctl.operations.operator import Operator
from meshctl.operations.run_log import RunLog
from meshctl.pki.ca import protect
from meshctl.state import StateFolder
from meshctl.topology import Topology
from meshctl.topology.standalone import standalone

Reader = Callable[[Event], None]
Disks = frozenset[tuple[str, str]]

_OMITTING = frozenset({"add", "disk replace", "evacuate", "reboot", "replace", "restore", "shutdown", "upgrade"})
"""The commands that omit unused roles. `bootstrap` does that itself. Those that delete data never do."""
_WITH_DETOURS = frozenset({"evacuate", "restore"})
"""The commands that need all hosts, but can reach one through a neighbour."""
_STORING = frozenset({"add", "bootstrap", "disk remove", "disk replace", "recover", "remove", "replace"})
"""The commands that may store their topology in the cluster."""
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
    patience: float = PATIENCE
    """The seconds for which the run tries to connect again."""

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
    if job.command in _STORING:
        own_topologies.record_use(state, standalone(job.topology.source))
    with RunLog.of(job.slug, state.runs, job.options.log_file) as log:
        began, count = Holder.here(log.files[0].stem), len(job.topology.nodes)
        importing = asyncio.create_task(asyncio.to_thread(discover))  # The SSH logins proceed meanwhile.
        job.options.say(f"connecting to {count} host{'s' * (count != 1)}")
        async with _connect(job, state) as hosts:
            await importing
            state.record_addresses()
            reconnection = Reconnection(hosts if job.operation.resumable else {}, job.options.say, job.patience)
            cluster = Cluster(job.topology, hosts, state, wipe=job.wipe, reconnection=reconnection)
            return await Run(job, cluster, hosts, log, began).until_finished(), log.files


def _connect(job: Job, state: StateFolder) -> AbstractAsyncContextManager[dict[str, SshHost]]:
    if (job.majority or job.command in _WITH_DETOURS) and not job.accept_new:
        return connection.connect_with_detours(job.topology, job.options, state, majority=job.majority)
    return connection.connect_for_job(job.topology, job.options, state, accept_new=job.accept_new, some=job.some)


class Run:
    """A job on connected hosts. After a lost connection, the operation starts again and skips what is done."""

    def __init__(
        self,
        job: Job,
        cluster: Cluster,
        hosts: Mapping[str, SshHost],
        log: RunLog,
        holder: Holder,
        *,
        new_lock: Callable[..., locked] = locked,
    ) -> None:
        self._new_lock = new_lock
        self._job, self._cluster, self._hosts, self._log, self._holder = job, cluster, hosts, log, holder
        self._reconnection = cluster.reconnection
        self._attempts = Attempts(cluster.reconnection)
        self._approved = False
        self._lost_lock: locked | None = None
        self._lock_holder: Holder | None = None

    async def until_finished(self) -> Report:
        """Return the report of all attempts. Raises MeshctlError if the operation could not start."""
        while True:
            try:
                report = await self._look() or await self._operate()
            except OvertakenError as error:
                if not self._job.operation.can_ask_again():
                    return self._stopped_by(error)
                self._job.options.say("another run has changed the cluster meanwhile, so the preview is repeated")
                self._approved = False
                continue
            except MeshctlError as error:
                if not await self._reconnected_after(error):
                    return self._stopped_by(error)
            else:
                if report.stopped or not self._reconnection.restored:
                    return report
            self._log.note("reconnected")
            self._reconnection.begin_attempt()
            if self._approved:
                self._attempts.begin_next()

    async def _reconnected_after(self, error: MeshctlError) -> bool:
        if self._reconnection.restored:  # The cleanup of the interrupted attempt has failed.
            return True
        return await self._reconnection.explains("", error) and await self._reconnection.restore()

    def _stopped_by(self, error: MeshctlError) -> Report:
        if not self._attempts.resumed:
            for note in self._reconnection.notes:
                self._job.options.say(f"note: {note}")
            raise error
        report = self._attempts.stopped_by(error, self._job.topology.cluster)
        self._log.take(RunFinished(report))
        return report

    async def _look(self) -> Report | None:
        """Run the operation's read-only checks. If they finish the run, show their events and return the report."""
        if self._approved:
            return None
        events: list[Event] = []

        def emit(event: Event) -> None:
            if isinstance(event, NotSettled):
                self._log.take(event)
            else:
                events.append(event)

        noting = replace(self._cluster, note=lambda text: self._job.options.say(f"note: {text}"))
        report = await self._job.operation.look(noting, emit)
        if lost_hosts := self._reconnection.lost_hosts:  # The checks tolerate errors, and may have missed a refusal.
            raise lost(lost_hosts[0], "the inspection of the hosts")
        if report:
            async with self._job.options.progress() as show:
                for event in events:
                    _to_all(self._log.take, show)(event)
        self._approved = True
        return report

    async def _operate(self) -> Report:
        job, cluster = self._job, self._cluster
        async with self._lock() if job.operation.changes else nullcontext() as lease, job.options.progress() as show:
            emit, roles = partial(self._emit, show), roles_of(job.topology)
            unused = await unused_roles(roles, cluster) if job.command in _OMITTING else frozenset()
            session = Session(cluster, roles, emit, self._hosts, lease, unused, self._lock, self._attempts.resumed)
            report = self._attempts.merged(await job.operation.run(session))
            if job.operation.recorded and not self._reconnection.restored:
                await self._record(report)
        return replace(report, stopped=lease.lost) if lease else report

    def _emit(self, show: Reader, event: Event) -> None:
        self._attempts.take(event)
        if isinstance(event, RunFinished):
            if self._reconnection.restored:  # The run goes on with another attempt.
                return
            event = RunFinished(self._attempts.merged(event.report))
        _to_all(self._log.take, *self._job.watch, show)(event)

    async def _record(self, report: Report) -> None:
        if why := await history.record_run(self._hosts, self._job.command, self._holder, report):
            self._log.note("not_in_the_history", why=why)

    @asynccontextmanager
    async def _lock(self) -> AsyncIterator[locked]:
        self._lock_holder = self._lock_holder or self._holder.from_now()  # The run may have waited at its question.
        job, holder = self._job, self._lock_holder
        lease = self._new_lock(self._hosts, holder, say=job.options.say, after=self._lost_lock)
        try:
            async with lease:
                self._log.note("locked", holder=str(holder))
                throughout = (reserved.CLUSTER,) if job.command in _STOPPING else job.operation.reserves
                async with self._cluster.reservations.published(self._hosts, holder, *throughout):
                    yield lease
        finally:
            self._lost_lock = lease if lease.cut_off else None
        if lease.lost:
            self._log.note("lock_lost", error=str(lease.lost))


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
