"""Remove the remains of a lost OSD from the cluster's maps and from its host."""

import json
import re
from collections.abc import Collection, Sequence
from dataclasses import dataclass

from meshctl.host.base import Host
from meshctl.services.ceph import CONFIG_DUMP, Command, Setting, ask, tell
from meshctl.services.parsing import parse_output, parser
from meshctl.services.systemd.removal import stop

ENV_DIRECTORY = "/etc/ceph/meshctl-osd"

_RECORDS = f"""
for file in {ENV_DIRECTORY}/*.env; do
    if [ -e "$file" ]; then . "$file"; name=${{file##*/}}; echo "raw ${{name%.env}} $OSD_UUID"; fi
done
for unit in /etc/systemd/system/*.wants/ceph-volume@lvm-*.service; do
    if [ -L "$unit" ]; then basename "$unit" .service | sed 's/.*@lvm-\\([0-9]*\\)-/lvm \\1 /'; fi
done
"""
_CLEAR = 'mountpoint -q "$1" && umount "$1"; rm -f -- "$2"; if [ -d "$1" ]; then rmdir -- "$1"; fi'
# The mapping of a logical volume outlives its disk, and stops the kernel from reusing the disk's name.
_UNMAP = """
name=$(dmsetup ls 2>/dev/null | cut -f 1 | grep -F "osd--block--$(echo "$1" | sed 's/-/--/g')") || exit 0
dmsetup remove --retry "$name"
"""
_CAPACITY = re.compile(r"^osd_mclock_max_capacity_iops_")


@dataclass(frozen=True, slots=True)
class ConfiguredOsd:
    """An OSD that a host is configured to start at boot. `kind` is "raw" or "lvm"."""

    kind: str
    osd: int
    uuid: str


async def records(host: Host) -> tuple[ConfiguredOsd, ...]:
    """Return the OSDs that a host starts at boot."""
    argv = ["sh", "-c", _RECORDS]
    return parse_output(host.name, argv, parse, (await host.query(argv)).stdout)


@parser
def parse(output: str) -> tuple[ConfiguredOsd, ...]:
    """Parse lines that each contain the kind, ID and UUID of an OSD."""
    return tuple(
        ConfiguredOsd(kind, int(osd), uuid) for kind, osd, uuid in (line.split() for line in output.splitlines())
    )


async def purge(host: Host, osds: Collection[int], *, reason: str, keep: Collection[int] = ()) -> None:
    """Purge stopped OSDs from CRUSH, the OSD map and the key database, and remove their disk benchmark results.

    If the benchmark results were kept, a new OSD with the same ID would use them instead of measuring its own disk. The
    OSDs in `keep` are marked as destroyed instead of being purged, which reserves their IDs and CRUSH positions for new
    disks.
    """
    (config,) = await ask(host, CONFIG_DUMP)
    measured = config.read(capacities)
    unset = [Setting(f"osd.{osd}", name, "").remove for osd in osds for name in measured.get(osd, ())]
    await tell(host, unset, *([destroy(osd) if osd in keep else _purge(osd)] for osd in osds), reason=reason)


def destroy(osd: int) -> Command:
    """Return the monitor command that `ceph osd destroy` sends after its safety checks.

    The command deletes the OSD's keys, and keeps its ID and CRUSH position.
    """
    return {"prefix": "osd destroy-actual", "id": osd, "yes_i_really_mean_it": True}


def _purge(osd: int) -> Command:
    """Return the monitor command that `ceph osd purge` sends after its safety checks. It fails if the OSD is up."""
    return {"prefix": "osd purge-actual", "id": osd, "yes_i_really_mean_it": True}


@parser
def capacities(config_dump: str) -> dict[int, tuple[str, ...]]:
    """Return the names of the settings that hold each OSD's disk benchmark results, from `ceph config dump`."""
    found = dict[int, tuple[str, ...]]()
    for line in json.loads(config_dump):
        kind, _, number = line["section"].partition(".")
        if kind == "osd" and number.isdigit() and _CAPACITY.match(line["name"]):
            found[int(number)] = (*found.get(int(number), ()), line["name"])
    return found


async def remove_directory(host: Host, osd: int, *, reason: str) -> None:
    """Unmount and remove the directory of an OSD, and remove its environment file."""
    directory, file = f"/var/lib/ceph/osd/ceph-{osd}", f"{ENV_DIRECTORY}/{osd}.env"
    await host.run(["sh", "-c", _CLEAR, "sh", directory, file], reason=reason)


async def clear_records(host: Host, stale: Sequence[ConfiguredOsd], used: Collection[int | None]) -> None:
    """Remove the systemd units, directories and environment files of purged OSDs from their host.

    `used` holds the IDs of the host's current OSDs. If a current OSD has reused the ID of a purged OSD, the unit and
    directory for that ID are kept.
    """
    for record in stale:
        reason = f"osd.{record.osd} was purged"
        reused = record.osd in used
        daemon = [] if reused else [f"ceph-osd@{record.osd}.service"]
        if record.kind == "lvm":
            daemon.append(f"ceph-volume@lvm-{record.osd}-{record.uuid}.service")
        elif not reused:
            daemon.append(f"meshctl-osd@{record.osd}.service")
        if daemon:
            await stop(host, *daemon, reason=reason)
        if not reused:
            await remove_directory(host, record.osd, reason=reason)
        if record.kind == "lvm":
            await host.run(["sh", "-c", _UNMAP, "unmap", record.uuid], reason=reason, ok=None)
