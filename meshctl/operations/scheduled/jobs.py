"""The scheduled jobs. They run the ordinary operations, with the same safety checks as for an operator."""

import asyncio
import json
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from meshctl.agent import backup_state
from meshctl.agent.system import System
from meshctl.backup.archives import series
from meshctl.backup.archives.offsite import Location, location
from meshctl.backup.archives.target import new_archive
from meshctl.backup.envelope import Envelope
from meshctl.backup.operations.to_archive import BackupCluster
from meshctl.backup.operations.to_repository import BackupToRepository
from meshctl.backup.repository.access import Access
from meshctl.backup.selection import Selection
from meshctl.backup.worker.plain import is_external_storage
from meshctl.contract.maintenance import Move, refuse_what_does_not_fit
from meshctl.errors import LockedError, MeshctlError, single
from meshctl.operations.bootstrap import Verify
from meshctl.operations.forecast import Announced
from meshctl.operations.job import Job, run_job
from meshctl.operations.operation import Operation
from meshctl.operations.operator import Operator
from meshctl.operations.reboot import RebootHosts
from meshctl.operations.report import as_json, not_started
from meshctl.operations.window import Window
from meshctl.roles.timers.files import REPOSITORIES, SSH_CONFIG, STATE
from meshctl.roles.timers.remote import KNOWN_HOSTS
from meshctl.secrets import Seal
from meshctl.topology import Topology
from meshctl.topology.timers import BackupTimer, RebootTimer, Timer

LONGEST = 23 * 3600
"""The timeout for one operation, in seconds. Only a lack of progress ends a backup to a repository."""

_OPERATOR = Operator(state_dir=Path(STATE), ssh_config=Path(SSH_CONFIG))


class BusyError(Exception):
    """The job did not start, because another run holds the cluster lock."""


@dataclass(frozen=True, slots=True)
class Outcome:
    """The result of one attempt to run a job."""

    over: bool
    """Whether no retry follows in this time window, because the job finished or failed after changing something."""
    failure: str = ""
    done: tuple[str, ...] = ()
    left_out: tuple[str, ...] = ()
    """The data that a backup does not hold."""


def run_operation(job: Job) -> dict[str, Any]:
    """Run a job and return its report, as the command would print it. Raises BusyError if another run has the lock."""
    seconds = None if isinstance(job.operation, BackupToRepository) else LONGEST
    try:
        report = as_json(asyncio.run(asyncio.wait_for(run_job(job), seconds))[0])
    except MeshctlError as error:
        if error.exit_code == LockedError.exit_code:
            raise BusyError from error
        report = not_started(single(error))
    return {**report, **job.operation.as_json()}


@dataclass(frozen=True)
class Jobs:
    """The scheduled jobs of one host. A job raises OSError if it cannot start."""

    topology: Topology
    host: str
    daemons: System
    runner: Callable[[Job], dict[str, Any]] = run_operation
    busy: Callable[[], bool] = System().lock_is_held

    def run(self, timer: Timer, done: tuple[str, ...]) -> Outcome | None:
        """Run the timer's job, or return None if a different host must do the remaining work.

        `done` lists the hosts that earlier attempts in this window have handled.
        """
        try:
            if isinstance(timer, RebootTimer):
                return self._reboot(timer, done)
            if isinstance(timer, BackupTimer):
                return self._backup(timer)
        except MeshctlError as error:
            raise OSError(error.message) from error
        raise TypeError(f"there is no job for a {type(timer).__name__}")

    def _operate(self, command: str, operation: Operation, *, some: bool = False) -> dict[str, Any]:
        return self.runner(Job(command, self.topology, _OPERATOR, operation, some=some))

    async def _check_room(self, moves: Sequence[Move]) -> None:
        refuse_what_does_not_fit(moves, self.topology)

    def _reboot(self, timer: RebootTimer, done: tuple[str, ...]) -> Outcome | None:
        """Reboot the hosts that are not in `done`, except the host that runs this job.

        The job refuses to run if any host is evacuated. Such a host may be under maintenance or unstable, and `meshctl
        reboot` would put it back into service.
        """
        left = [node.name for node in self.topology.nodes if node.name not in {*done, self.host}]
        if not left:
            return None
        if self._is_uploading():
            raise BusyError
        members = self.daemons.incus("GET", "/1.0/cluster/members?recursion=1", seconds=60)
        for name in (
            one["server_name"] for one in members if one["status"] in {"Evacuated", "Evacuating", "Restoring"}
        ):
            raise OSError(f"{name} is evacuated; run `meshctl restore` to return it to service")
        # Verify first, because `reboot` would wait for failing gates while its lock silences alerts.
        if failure := _failure(self._operate("verify", Verify(self.daemons.stretched(10)))):
            raise OSError(failure)
        reboot = RebootHosts(list(map(self.topology.node, left)), Window.parse(timer.window), if_needed=timer.if_needed)
        report = self._operate("reboot", Announced(reboot, reboot.foresee, self._check_room))
        remaining, failure = report.get("remaining", left), _failure(report)
        untouched = {f"{step}@{name}" for step in ("leftovers", "survives") for name in left}
        begun = any(
            entry["changed"] and entry["id"].partition("@")[2] in remaining and entry["id"] not in untouched
            for entry in report.get("steps", ())
        )
        over = begun if failure else self.host in done and not remaining
        return Outcome(over, failure, tuple(name for name in left if name not in remaining))

    def _backup(self, timer: BackupTimer) -> Outcome:
        """Write a backup, and prune old archives only if the new archive is complete.

        The name of the backup directory includes the Ceph fsid. A rebuilt cluster with the same name therefore uses a
        new directory and never prunes the archives of its predecessor.
        """
        if timer.is_repository:
            return self._upload(timer)
        if not timer.remote:
            self._check_outside(timer.to)
        (ceph,) = self.daemons.ceph({"prefix": "fsid", "format": "json"})
        place = location(timer.to, known_hosts=KNOWN_HOSTS if timer.known_hosts else "")
        return self._write(timer, place / f"meshctl-{self.topology.cluster}-{ceph['fsid'][:8]}")

    def _upload(self, timer: BackupTimer) -> Outcome:
        """Write to a repository. Until a backup has been recorded, each attempt in the window resumes it."""
        operation = BackupToRepository(
            Access(**json.loads(self.daemons.read(REPOSITORIES))[timer.to]),
            Envelope(Seal(tuple(self.topology.secrets.age_recipients), None)),
            Selection((), timer.exclude, timer.without),
            None if timer.append_only else timer.keep,
            timer.check,
        )
        report = self._operate("backup", operation, some=True)
        advice = "".join(f". {one['advice']}" for one in report.get("problems", ())[:1] if one.get("advice"))
        failure = "; ".join(report["missing"]) or _failure(report) + advice
        return Outcome(bool(report["file"]), failure, left_out=tuple(report["left_out"]))

    def _is_uploading(self) -> bool:
        dump = self.daemons.ceph(backup_state.DUMP)[0] if self.topology.repositories else {}
        return any(one.running_until > time.time() for one in backup_state.states(dump).values())

    def _write(self, timer: BackupTimer, directory: Location) -> Outcome:
        directory.mkdir(mode=0o700, exist_ok=True)
        drafts: list[Location] = list(directory.glob(".*.tar.age.*"))
        envelope = Envelope(Seal(tuple(self.topology.secrets.age_recipients), None))
        file, entry = new_archive(directory, self.topology, volumes=timer.volumes)
        without = tuple(timer.without) if timer.volumes else ()
        report = self._operate("backup", BackupCluster(file, envelope, False, entry, without), some=True)
        if not report.get("complete"):
            return Outcome(bool(report.get("steps")), "; ".join(report.get("missing", ())) or _failure(report))
        for file in drafts:
            file.unlink(missing_ok=True)
        series.prune(directory, self.topology.cluster, timer.keep.last)
        return Outcome(over=True, left_out=tuple(report.get("left_out", ())))

    def _check_outside(self, directory: str) -> None:
        """Raise OSError unless the directory is on a mounted file system outside the cluster.

        If a share is not mounted, backups would fill the system disk, which stops the Ceph monitor.
        """
        if not (Path(directory).is_dir() and is_external_storage(directory)):
            raise OSError(f"no external storage is mounted at {directory}; mount the backup storage on all hosts")


def _failure(report: dict[str, Any]) -> str:
    for problem in report.get("problems", ()):
        return f"{problem['host']}: {problem['what']}".removeprefix(": ")
    return "" if report["ok"] else "the run was interrupted"
