# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `upgrade` command, which upgrades the cluster's packages or the Debian release."""

from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

import click

from meshctl.cli.helptext import examples
from meshctl.cli.options import Options
from meshctl.cli.prompt.consent import must_ask, yes_option
from meshctl.cli.topology_path import topology_argument
from meshctl.cli.view.output import counted, emit_json
from meshctl.cli.view.tables import table
from meshctl.cli.view.wrapping import echo, echo_lines

if TYPE_CHECKING:
    from meshctl.operations.operation import Operation
    from meshctl.operations.upgrade import UpgradeCluster
    from meshctl.operations.versions import Offers
    from meshctl.services.apt.distributions import Distribution
    from meshctl.topology import Topology

RELEASE_VERDICTS = ("every host runs the new release", "not every host runs the new release yet")
KEY_VERDICTS = ("Ceph has new keys", "not all of Ceph's keys are replaced yet")
VERDICTS = ("every host runs the newest available versions", "the upgrade is not complete")


@click.command(
    short_help="Upgrade FRR, OVN, Ceph and Incus, or the Debian release.",
    epilog=examples("upgrade --dry-run", "upgrade --release trixie"),
)
@topology_argument
@click.option("--release", metavar="NAME", help="Upgrade the hosts to this Debian release, one at a time.")
@click.option(
    "--backports", is_flag=True, help="Upgrade Incus to the next long-term support series, from Debian backports."
)
@click.option("--allow-untested", is_flag=True, help="Install a version of Incus that meshctl was not tested with.")
@click.option("--rotate-keys", is_flag=True, help="Replace all of Ceph's keys instead. Hosts reboot twice, one by one.")
@click.option("--dry-run", is_flag=True, help="Show the new versions and the planned steps without changing anything.")
@yes_option
@click.pass_obj
def upgrade(
    options: Options,
    topology: Path,
    *,
    release: str | None,
    backports: bool,
    allow_untested: bool,
    rotate_keys: bool,
    dry_run: bool,
    yes: bool,
) -> int:
    """Upgrade FRR, OVN, Ceph and Incus host by host, and restart their daemons in the order that upstream requires.

    The command refuses (exit code 6) if upstream does not support the combination of versions, or if the hosts'
    repositories differ. An interrupted run is resumed. Upgrade other packages with apt, then run `meshctl reboot
    --if-needed`.

    With --release, each host is drained, has all its packages upgraded, and is rebooted.
    """
    import asyncio

    from meshctl.cli import converge
    from meshctl.errors import UsageError
    from meshctl.operations.release_backports import UpgradeFromBackports
    from meshctl.operations.upgrade import UpgradeCluster, as_json
    from meshctl.topology import load

    loaded = load(topology)
    operation = (UpgradeFromBackports if backports else UpgradeCluster)(allow_untested=allow_untested)
    if release and backports:
        raise UsageError(
            "--release and --backports cannot be used together",
            advice="Upgrade with --release first, then with --backports.",
        )
    if rotate_keys and (release or backports):
        raise UsageError("--rotate-keys installs no packages", advice="Upgrade first, then run with --rotate-keys.")
    if rotate_keys:
        return _rotate_keys(options, loaded, dry_run=dry_run, yes=yes)
    if release:
        return _to_release(options, loaded, release, dry_run=dry_run, yes=yes)
    if backports and options.lab is not None:
        asyncio.run(_supply_lab_packages(options.lab_name(loaded), None))
    question = "Upgrade"
    if dry_run or must_ask(options, yes=yes):
        offers, steps = asyncio.run(_plan_upgrade(options, loaded, operation))
        if dry_run and options.json:
            emit_json("upgrade-dry-run", {"packages": as_json(offers), "runbook": steps})
            return 0
        echo_lines(show(offers, steps), err=not dry_run)
        if dry_run:
            return 0
        question = question if steps else "Clean up after interrupted runs and evacuations in"
    announced = _with_announcement(options, loaded, operation, question, yes=yes)
    flags = " --backports" if backports else ""
    if allow_untested:
        flags += " --allow-untested"
    return converge.run(converge.Job("upgrade", loaded, options, announced, flags, VERDICTS))


def _rotate_keys(options: Options, topology: "Topology", *, dry_run: bool, yes: bool) -> int:
    from meshctl.cli import converge
    from meshctl.operations.key_rotation.steps import RUNBOOK, RotateKeys

    if dry_run and options.json:
        emit_json("upgrade-dry-run", {"packages": {}, "runbook": RUNBOOK})
    elif dry_run or must_ask(options, yes=yes):
        echo_lines(show_steps([*RUNBOOK]), err=not dry_run)
    if dry_run:
        return 0
    announced = _with_announcement(options, topology, RotateKeys(), "Replace Ceph's keys in", yes=yes)
    return converge.run(converge.Job("upgrade", topology, options, announced, " --rotate-keys", KEY_VERDICTS))


def _with_announcement(
    options: Options, topology: "Topology", operation: "Operation", question: str, *, yes: bool
) -> "Operation":
    """Wrap the operation so that it first lists the planned instance migrations and asks for confirmation.

    The list covers every host, although the upgrade may not need to drain all hosts.
    """
    from meshctl.cli.prompt.moves import AND_BACK, announcement
    from meshctl.operations.forecast import Announced, forecast
    from meshctl.operations.single_host import OUTAGE

    remark = f"This applies to the hosts that the upgrade must drain.\n{AND_BACK}"
    if topology.is_single_host:
        remark = (
            f"This applies if Ceph, OVN or FRR is upgraded, or all keys are replaced, which needs a reboot.\n{OUTAGE}"
        )
    announce = announcement(options, topology, question, yes=yes, remark=remark, certain=False)
    return Announced(operation, lambda cluster: forecast(cluster, topology.nodes, topology.nodes), announce)


async def _plan_upgrade(
    options: Options, topology: "Topology", operation: "UpgradeCluster"
) -> "tuple[Offers, list[str]]":
    """Return the package versions that are available to each host, and the steps of the upgrade."""
    from meshctl.engine.discovery import roles_of
    from meshctl.operations.job import inspect_cluster
    from meshctl.operations.upgrade import runbook

    roles = roles_of(topology)
    async with inspect_cluster(options, topology) as cluster:
        offers = await operation.ask(roles, cluster)
    return offers, runbook(roles, offers)


def _to_release(options: Options, topology: "Topology", release: str, *, dry_run: bool, yes: bool) -> int:
    import asyncio

    from meshctl.cli import converge
    from meshctl.engine.discovery import roles_of
    from meshctl.operations.job import inspect_cluster
    from meshctl.operations.release import UpgradeRelease, runbook, survey, target_release
    from meshctl.operations.release_checks import notes

    operation = UpgradeRelease(target_release(release))
    roles = roles_of(topology)
    if options.lab is not None:
        asyncio.run(_supply_lab_packages(options.lab_name(topology), operation.release))

    async def look() -> None:
        async with inspect_cluster(options, topology) as cluster:
            operation.outlooks = await survey(roles, cluster, operation.release)

    question = f"Upgrade to {operation.release.title} all hosts of"
    if dry_run or must_ask(options, yes=yes):
        asyncio.run(look())
        steps = runbook(roles, topology.nodes, operation.outlooks, operation.release)
        if dry_run and options.json:
            emit_json("upgrade-dry-run", {**operation.as_json(), "runbook": steps})
            return 0
        note_lines = [f"note: {note}" for note in notes(operation.outlooks, operation.release)]
        echo_lines([*show_steps(steps), *note_lines], err=not dry_run)
        if dry_run:
            return 0
        question = question if steps else "Finish the upgrade of"
    announced = _with_announcement(options, topology, operation, question, yes=yes)
    return converge.run(
        converge.Job("upgrade", topology, options, announced, f" --release {release}", RELEASE_VERDICTS)
    )


async def _supply_lab_packages(lab: str, release: "Distribution | None") -> None:
    """Provide the packages of a Debian release to lab hosts, which have no internet access.

    If `release` is None, the packages from Debian backports are provided instead.
    """
    from meshctl.lab import running
    from meshctl.lab.image import nextrelease

    def supply(old: "Distribution") -> "nextrelease.Supply | None":
        if release is None:
            return nextrelease.backports(old) if old.newer else None
        return nextrelease.next_release(old, release) if old != release else None

    await nextrelease.offer(running.existing_plan(lab), supply, lambda text: echo(text, err=True))


def show(offers: "Offers", runbook: list[str]) -> Iterator[str]:
    """Yield a table of installed and available package versions, followed by the steps of the upgrade."""
    from meshctl.operations.versions import unreadable_list_notes
    from meshctl.operations.versions import upgrades as changes

    rows: dict[tuple[str, ...], list[str]] = defaultdict(list)
    for host, offer in offers.items():
        for name, change in sorted(changes(offer).items()):
            rows[name, change.old, change.new, change.origin].append(host)
    if rows:
        header = ("package", "installed", "available", "from", "on")
        yield table([header, *((*row, ", ".join(on)) for row, on in rows.items())])
    else:
        yield "Every installed package is up to date."
    yield from (f"note: {note}" for note in unreadable_list_notes(offers))
    yield from show_steps(runbook)


def show_steps(runbook: list[str]) -> Iterator[str]:
    """Yield the steps of the upgrade as a numbered list."""
    if runbook:
        yield f"\n{counted(len(runbook), 'step')}:"
        yield from (f"{number:4}. {step}" for number, step in enumerate(runbook, 1))
    else:
        yield "Nothing to do."
