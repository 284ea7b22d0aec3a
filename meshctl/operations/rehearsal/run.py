"""Build the twin, run the requested trials under load, evaluate the load, and remove the twin."""

import math
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass

from meshctl.agent.instances.capacity import GIB
from meshctl.agent.sizes import format_size
from meshctl.backup.envelope import DamagedError
from meshctl.lab import capabilities, plan, running
from meshctl.lab.releases import BACKPORTS, RELEASES
from meshctl.topology import Topology
from meshctl.topology.standalone import standalone

from . import packages, trials
from .backup_contents import BackupSource, Resources, Selection, check_fit, free_resources, select_contents
from .failures import try_failures
from .instances import entries_with_ports
from .load import Load
from .original import Original
from .repository_copy import RepositoryCopy
from .result import Issue, Result
from .stage import PhaseFailedError, Stage
from .stalls import MESH, OVERLAY, WRITES, longest_stall
from .twin import Twin
from .twin_topology import TwinTopology, added_hardware, twin_topology, untested_edits


@dataclass(frozen=True)
class Request:
    """The trials to run, in the order in which they run."""

    backup: BackupSource | None = None
    edited: Topology | None = None
    upgrade: Sequence[str] | None = None
    """The arguments for `meshctl upgrade`."""
    failures: bool = False
    keep: bool = False


@dataclass(frozen=True)
class Blueprint:
    """The topologies and the data that the twin receives."""

    original: Original
    current: TwinTopology
    edited: TwinTopology | None
    selection: Selection | None


async def rehearse(original: Original, request: Request, twin: Twin, progress: Callable[[str], None]) -> Result:
    """Run a rehearsal in a lab that does not exist yet. The lab is removed even if the task is cancelled."""
    result = Result(original.topology.cluster, left_out=list(original.differences))
    stage = Stage(twin, Load(original.topology), result, progress)
    try:
        blueprint = await _blueprint(stage, original, request)
    except PhaseFailedError:
        return result
    try:
        with suppress(PhaseFailedError):
            await _build(stage, blueprint)
            await _run_trials(stage, blueprint, request)
        if result.loaded:
            with suppress(PhaseFailedError):
                await evaluate_load(stage)
    finally:
        if request.keep:
            result.kept = twin.name
        else:
            progress("remove the twin")
            await running.down(twin.name)
    return result


async def _blueprint(stage: Stage, original: Original, request: Request) -> Blueprint:
    """Check the backup, adapt the topologies, and check that the twin fits on this machine."""
    selection, edited, free, left_out = None, None, free_resources(), stage.result.left_out
    if request.backup:
        with stage.phase("check the backup", failure=DamagedError) as phase:
            selection = await select_contents(request.backup, original.topology.cluster, free, stage.progress)
            phase.summary = f"intact, with {format_size(selection.needs.disk)} to restore"
            left_out += selection.differences
    lacking, source = await capabilities.missing_modules(), original.topology.source
    current = twin_topology(original.text, source, lacking, instances=not selection)
    left_out += current.differences
    if request.edited:
        restored = selection.instances if selection else ()
        edited = twin_topology(standalone(request.edited.source), request.edited.source, lacking, restored)
        left_out += [f"after the edit: {line}" for line in edited.differences if line not in left_out]
        if untested := untested_edits(twin_topology(original.text, source, lacking, restored), edited):
            left_out.insert(0, f"the edits of these keys are NOT tested: {', '.join(untested)}")
    check_fit(current.topology, selection.needs if selection else Resources(), free)
    return Blueprint(original, current, edited, selection)


async def _build(stage: Stage, blueprint: Blueprint) -> None:
    with stage.phase("build the twin", setup=True) as phase:
        await _boot(stage, blueprint)
        phase.finish_step("boot the hosts")
        phase.summary = ", ".join(sorted({RELEASES[key].title for key in blueprint.original.releases.values()}))
        phase.details += await capabilities.missing_features()
        stage.result.left_out.append("hosts are containers with one kernel; `meshctl lab status` lists their limits")
        stage.twin.use_topology(blueprint.current.text)
        stage.progress("bootstrap the twin")
        await stage.twin.run(phase, "bootstrap", "--yes")
        if not phase.problems:
            async with stage.twin.hosts() as hosts:
                stage.result.left_out += await packages.version_differences(hosts, blueprint.original)
                await stage.load.start_on_hosts(hosts)
            phase.finish_step("start the writes and pings")
            stage.result.loaded = True


async def _boot(stage: Stage, blueprint: Blueprint) -> None:
    old, new = blueprint.current.topology, (blueprint.edited or blueprint.current).topology
    if added := added_hardware(old, new):
        stage.result.left_out.append(f"the twin already has the hardware that the edit adds: {', '.join(added)}")
    releases, data = blueprint.original.releases, blueprint.selection.needs.disk if blueprint.selection else 0
    await running.up(
        new if added else old,
        name=stage.twin.name,
        image_name="monitored" if any(one.monitoring or one.floating for one in (old, new)) else "full",
        release=[f"{host}={RELEASES[key].codename}" for host, key in releases.items()],
        backports=BACKPORTS in releases.values(),
        disk_size=plan.DISK_SIZE + math.ceil(2 * data / GIB) * GIB,
        progress=lambda text: None if running.LIMITS in text else stage.progress(text),
    )


async def _run_trials(stage: Stage, blueprint: Blueprint, request: Request) -> None:
    # The test containers start after the restore. They would take the addresses of restored instances, and a restore
    # keeps the settings of any network in which an instance has run.
    if request.backup and isinstance(request.backup.archive, RepositoryCopy):
        request.backup.archive.share(stage.twin.name, (node.name for node in stage.twin.topology.nodes))
    if blueprint.selection:
        stage.ports = entries_with_ports(blueprint.original.topology, blueprint.selection.instances)
        await trials.try_restore(stage, blueprint.selection)
    if blueprint.edited or request.upgrade is not None or request.failures:
        with stage.phase("start test containers", setup=True):
            async with stage.twin.hosts() as hosts:
                silent = await stage.load.start_containers(hosts)
            stage.result.left_out += [f"{series} never got an answer, and are ignored" for series in silent]
    if blueprint.edited:
        stage.ports = []  # The edited topology lists the restored instances, so its gate checks their ports.
        await trials.try_topology(stage, blueprint.edited.text)
    if request.upgrade is not None:
        if not request.upgrade:  # With --release or --backports, `upgrade` provides the packages itself.
            with stage.phase("download updates", setup=True):
                await packages.offer_updates(stage.twin, blueprint.original, stage.progress)
        await trials.try_upgrade(stage, request.upgrade)
    if request.failures:
        await try_failures(stage)


async def evaluate_load(stage: Stage) -> None:
    """Find the longest stall of each trial, and read back all acknowledged writes."""
    tried = [phase for phase in stage.result.phases if not phase.setup]
    with stage.phase("read back the writes") as phase:
        async with stage.twin.hosts() as hosts:
            answers = await stage.load.answers(hosts)
            for one in tried:
                kinds = (WRITES, MESH if one.name == "restore" else OVERLAY)
                one.longest_stall = longest_stall(answers, (one.started, one.started + one.seconds), kinds)
            writes = stage.result.writes = await stage.load.verify_writes(hosts)
        if writes.lost:
            phase.problems.append(Issue("", f"{writes.lost} of {writes.acknowledged} acknowledged writes were lost"))
