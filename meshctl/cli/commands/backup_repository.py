"""The part of the `backup` command that writes to a repository or verifies one."""

import shlex
from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

from meshctl.agent.sizes import format_size
from meshctl.backup.archives.archive import Contents
from meshctl.backup.envelope import DamagedError
from meshctl.backup.operations.to_repository import BackupToRepository
from meshctl.backup.repository import checking
from meshctl.backup.repository.access import access_for, configured
from meshctl.backup.repository.inventory import Inventory
from meshctl.backup.repository.stored import open_point
from meshctl.backup.repository.workers import Worker
from meshctl.backup.selection import Selection
from meshctl.cli import converge
from meshctl.cli.backup_keys import envelope_of
from meshctl.cli.backup_options import in_repository
from meshctl.cli.exits import UNHEALTHY
from meshctl.cli.options import Options
from meshctl.cli.view.backup_contents import as_json, show_omissions
from meshctl.cli.view.output import counted, emit_json
from meshctl.cli.view.wrapping import echo
from meshctl.errors import UsageError
from meshctl.topology import Topology
from meshctl.topology.timers import Retention

VERDICTS = ("the backup is written", "the backup has NOT succeeded in full")


def _operation(options: Options, topology: Topology, place: str, given: Mapping[str, Any]) -> BackupToRepository:
    """Add the limit and the exclusions that the topology has for this destination."""
    if given["passphrase_file"] or not (topology.secrets.age_recipients or given["recipients"]):
        advice = "Create a key with `age-keygen -o KEY`, and add its public key to secrets.age_recipients."
        raise UsageError("a repository needs a public key, and cannot use a passphrase", advice=advice)
    if given["only"] and given["keep"]:
        raise UsageError("--keep concerns all guests, and cannot be used with --only", advice="Omit --keep.")
    access, timer = access_for(place, topology), configured(topology, place)
    exclude, without = (timer.exclude, timer.without) if timer else ([], [])
    return BackupToRepository(
        replace(access, limit=given["limit"] or access.limit),
        envelope_of(options, topology, given["recipients"], None, again=True),
        Selection(given["only"], [*exclude, *given["exclude"]], [*without, *given["without"]]),
        given["keep"] and Retention.of(given["keep"]),
        standstill=given["mon_store"],
        manual=not given["keep"],
        may_start_anew=given["new_repository"],
        changes_password=given["new_password"],
    )


def write(options: Options, topology: Topology, place: str, given: Mapping[str, Any]) -> int:
    operation = _operation(options, topology, place, given)
    words = [f"--out={place}", *(f"--{key}={one}" for key in ("only", "exclude", "without") for one in given[key])]
    words += [f"--to={one}" for one in given["recipients"]]
    if given["keep"]:
        words.append(f"--keep={given['keep']}")
    if given["limit"]:
        words.append(f"--limit={given['limit'] // 125}kbit")
    if given["new_repository"]:
        words.append("--new-repository")
    if given["new_password"]:
        words.append("--new-password")
    code = converge.run(
        converge.Job("backup", topology, options, operation, f" {shlex.join(words)}", VERDICTS, some=True)
    )
    if given["new_password"] and not operation.changes_password:
        echo(f"{place} has a new password.", err=True)
    if (contents := operation.contents) and operation.upload and not options.json:
        echo(
            f"{place}: saved {counted(len(operation.saved), 'guest')}, "
            f"with {format_size(operation.upload.added)} of new data"
        )
        show_omissions(contents)
    return code or (UNHEALTHY if contents and contents.missing else 0)


def verify(options: Options, topology: Topology, place: str) -> int:
    """Read all data back, and decrypt the newest backup."""

    async def read(worker: Worker, inventory: Inventory) -> Contents:
        await checking.check(worker, inventory)
        now = datetime.now(UTC)
        if not inventory.points:
            raise UsageError(f"{place} has no backup yet", advice="Repeat the backup if it was interrupted.")
        newest = min(inventory.points, key=lambda one: (one.is_in_future(now), not one.whole))
        contents = (await open_point(worker, inventory, options.age_identity, newest)).contents
        lost = inventory.describe_backups(inventory.recently_lost(now))
        if lost and not newest.pruned:
            raise DamagedError(f"{place} has lost the backups of {', '.join(lost)}", advice="Back up again.")
        return contents

    contents = in_repository(options, topology, place, read)
    if options.json:
        emit_json("backup-verify", as_json(place, contents))
    else:
        echo(f"{place} is intact. The backup of {contents.at} is {'INCOMPLETE' if contents.missing else 'complete'}.")
        show_omissions(contents)
    return UNHEALTHY if contents.missing else 0
