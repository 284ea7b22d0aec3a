# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `plan` command, which shows what a bootstrap would change."""

import sys
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

import click

from meshctl.cli.exits import CHANGES, UNHEALTHY
from meshctl.cli.helptext import examples
from meshctl.cli.limits import LimitedCommand, limit_options, limits_of, skip_instances_option
from meshctl.cli.options import Options
from meshctl.cli.prompt.adoption import adopt_option
from meshctl.cli.prompt.wiping import named_disks, wipe_option
from meshctl.cli.topology_path import topology_argument
from meshctl.cli.view.output import coloured, emit_json
from meshctl.cli.view.wrapping import echo_lines

if TYPE_CHECKING:
    from meshctl.contract.cluster import Cluster
    from meshctl.engine.limits import Limits
    from meshctl.engine.plan import Plan
    from meshctl.engine.preview import Preview
    from meshctl.topology import Topology


@click.command(
    cls=LimitedCommand,
    short_help="Show what bootstrap would change.",
    epilog=examples("plan", "plan --only frr ovn"),
)
@topology_argument
@limit_options
@skip_instances_option
@wipe_option
@adopt_option
@click.pass_obj
def plan(
    options: Options, /, topology: Path, *, adopt_incus: bool, skip_instances: bool, **chosen: tuple[str, ...]
) -> int:
    """Show the files that a bootstrap would write, the commands it would run and the services it would change.

    This command changes nothing. Parts that depend on the result of earlier changes are listed separately. Pass -v to
    see the name of each step, long commands in full, and the commands that install packages or run the smoke test.

    Exits with 0 if there is nothing to do, 2 if there are changes, and 4 if a problem would stop a bootstrap, such as
    an unhealthy layer that no change would fix.
    """
    import asyncio

    from meshctl.topology import load

    loaded = load(topology)
    limits = limits_of(loaded, chosen["only"], chosen["node"], skip_instances=skip_instances)
    disks = named_disks(loaded, chosen["wipe"], limits)
    preview = asyncio.run(_preview(loaded, options, limits, disks, adopt_incus=adopt_incus))
    _show(preview, options)
    if preview.problems:
        return UNHEALTHY
    return 0 if preview.empty else CHANGES


async def _preview(
    topology: "Topology",
    options: Options,
    limits: "Limits",
    wipe: frozenset[tuple[str, str]],
    *,
    adopt_incus: bool = False,
) -> "Preview":

    from meshctl.contract.cluster import Cluster
    from meshctl.engine.foresight import with_foreseen_refusals
    from meshctl.operations.connection import connect_all_hosts
    from meshctl.operations.edit_history import read_history_and_unused_roles

    state = options.state(topology)
    async with connect_all_hosts(topology, options, state, accept_new=False) as hosts:
        cluster = Cluster(topology, hosts, state, wipe=wipe, adopt_incus=adopt_incus)
        edits, unused = await read_history_and_unused_roles(cluster)
        cluster = edits.given_to(cluster)
        if cluster.earlier and (refused := await _edit_refusals(cluster)):
            return refused
        preview = await preview_bootstrap(cluster, limits, unused - limits.roles)
        if not (cluster.earlier or preview.empty) and (refused := await _edit_refusals(cluster)):
            return refused
        preview = await with_foreseen_refusals(preview, _steps(cluster, limits, unused - limits.roles), cluster)
        preview = replace(preview, notes=(*preview.notes, *edits.notes))
        return await _with_margin(preview, cluster) if preview.changes else preview


async def _edit_refusals(cluster: "Cluster") -> "Preview | None":
    """Check whether a running cluster can apply the edited topology, and return None if it can.

    Otherwise, return a preview that lists the reasons for the refusal. That preview lists no changes, because none
    would be applied.
    """
    from meshctl.contract.role import problem_of
    from meshctl.engine.preview import Preview
    from meshctl.errors import HostsError, RefusedError, single
    from meshctl.operations.fixed_values import refuse_changes

    try:
        await refuse_changes(cluster)
    except (RefusedError, HostsError) as error:
        return Preview((), (), tuple(("preflight.verify", problem_of(one, "")) for one in single(error)))
    return None


async def _with_margin(preview: "Preview", cluster: "Cluster") -> "Preview":
    """Add the failure margin before and after the changes to the preview, if the cluster already exists."""
    from meshctl.condition.planned_margin import margin_change
    from meshctl.errors import MeshctlError
    from meshctl.services.ceph import CONF

    try:
        return replace(preview, margin=await margin_change(cluster)) if await cluster.leader.read(CONF) else preview
    except MeshctlError as error:
        return replace(preview, notes=(*preview.notes, f"the current failure margin could not be determined: {error}"))


async def preview_bootstrap(cluster: "Cluster", limits: "Limits", unused: frozenset[str] = frozenset()) -> "Preview":
    """Return a preview of what a bootstrap without the roles in `unused` would change.

    If a health check fails, the preview is repeated for as long as `meshctl verify` would wait. Query results are
    cached during each attempt.
    """
    previews = [await _preview_once(cluster, limits, unused)]
    if not previews[-1].passing:
        return previews[-1]

    from meshctl.engine.steps import UNCHANGED_GATE_TIMEOUT
    from meshctl.errors import WaitError
    from meshctl.host.wait import until

    async def look() -> str:
        previews.append(await _preview_once(cluster, limits, unused))
        return previews[-1].passing

    # The timeout starts only now, because the first attempt alone can take that long on a busy machine.
    with suppress(WaitError):
        seconds = cluster.topology.timeouts.stretched(UNCHANGED_GATE_TIMEOUT)
        await until("all health checks to pass", look, timeout=seconds, every=1)
    return previews[-1]


def _steps(cluster: "Cluster", limits: "Limits", unused: frozenset[str]) -> "Plan":
    from meshctl.engine.discovery import roles_of
    from meshctl.engine.plan import bootstrap_plan

    return bootstrap_plan(cluster.topology, roles_of(cluster.topology), limits).without(unused)


async def _preview_once(cluster: "Cluster", limits: "Limits", unused: frozenset[str]) -> "Preview":
    from meshctl.engine.preview import Previewer
    from meshctl.host.views import remembering

    steps = _steps(cluster, limits, unused)
    async with remembering(cluster.hosts) as hosts:
        return await Previewer(steps, replace(cluster, hosts=hosts)).run()


def _show(preview: "Preview", options: Options) -> None:
    if options.json:
        from meshctl.cli.view.diffs import as_json

        emit_json("plan", as_json(preview))
        return
    from meshctl.cli.view.diffs import lines

    echo_lines(lines(preview, style=coloured(sys.stdout), whole=options.verbose > 0))
