"""Install, update and remove the services that meshctl runs permanently on a host."""

import asyncio
from collections.abc import Mapping

from meshctl.agent import watchdog
from meshctl.contract.cluster import Cluster
from meshctl.host.base import Files, Host
from meshctl.services.systemd.removal import erase, give_back, present, stop
from meshctl.services.systemd.units import refuse_masked, reload_if_stale, start_units, units, unread
from meshctl.topology import Topology


def unit_file(unit: str) -> str:
    """Return the path of a unit's file."""
    return f"/etc/systemd/system/{unit}"


def watchdog_settings(topology: Topology) -> str:
    """Return the lines of a unit with which systemd restarts a daemon that has stopped reporting.

    SIGTERM replaces SIGABRT, so that a child can clean up: `release` must not leave Incus frozen.
    """
    seconds = round(topology.timeouts.stretched(watchdog.TIMEOUT))
    return f"WatchdogSec={seconds}\nWatchdogSignal=SIGTERM\nTimeoutAbortSec=5"


def _units_in(files: Files) -> list[str]:
    """Return the units whose files are among these. systemd cannot show a template, so those are left out."""
    names = {path: path.rpartition("/")[2] for path in files}
    return [name for path, name in names.items() if path == unit_file(name) and "@." not in name]


async def keep_running(host: Host, unit: str, files: Files) -> bool:
    """Write a service's files, enable it, and restart it if needed. Return whether it was newly enabled."""
    names = list(dict.fromkeys([unit, *_units_in(files)]))  # The files of a timer include those of its service.
    written, seen, behind = await asyncio.gather(host.put(files), units(host, *names), unread(host, unit, *files))
    refuse_masked(host, [seen[unit]])
    if not seen[unit].enabled:
        await host.run(["systemctl", "enable", unit], reason="the service would not start at boot")
    if written or any(one.stale for one in seen.values()):
        await reload_if_stale(host, *names, reason=f"{unit} has changed")
    if written or behind or not seen[unit].runs:
        await start_units(host, unit, reason="the service is stopped or its files have changed", restart=True)
    return not seen[unit].enabled


async def retire(host: Host, unit: str, *paths: str, reason: str) -> None:
    """Stop a service and delete its files. The unit file is deleted last, so that an interrupted run can resume."""
    if await present(host, unit_file(unit)):
        await stop(host, unit, reason=reason)
        await erase(host, *paths, reason=reason)
        await give_back(host, [unit_file(unit)], reason=reason)


def note_missing(cluster: Cluster, unit: str, installed: Mapping[str, bool]) -> None:
    """Ask for a bootstrap if a service is not installed on some hosts. `installed` is keyed by the hosts' names.

    A missing service fails no gate. `bootstrap` needs all hosts, so a cluster that an earlier release has built must
    get through `replace` or maintenance first.
    """
    if hosts := ", ".join(name for name, has_unit in installed.items() if not has_unit):
        cluster.note(f"{unit} is not installed on {hosts}; run bootstrap to install it")
