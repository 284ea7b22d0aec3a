"""The disks of lab hosts, which are sparse files attached to loop devices."""

import json
from pathlib import Path

from meshctl.lab.plan import HostPlan
from meshctl.lab.proc import run


def create_files(directory: Path, host: HostPlan) -> None:
    """Create an empty backing file for each disk that has none."""
    directory.mkdir(parents=True, exist_ok=True)
    for disk in host.disks:
        if not (directory / disk.file).exists():
            with (directory / disk.file).open("wb") as file:
                file.truncate(disk.size)


async def attach(directory: Path, host: HostPlan) -> dict[str, str]:
    """Give each disk a backing file and a loop device. Return the devices, keyed by their path in the topology."""
    create_files(directory, host)
    devices = {}
    for disk in host.disks:
        backing = directory / disk.file
        attached = await devices_of(backing)
        devices[disk.path] = attached[0] if attached else await _attach(backing)
    return devices


async def _attach(backing: Path) -> str:
    device = (await run(["losetup", "--find", "--show", str(backing)])).strip()
    # The kernel keeps the partitions of whatever was on that device before. partx fails when there are none.
    await run(["partx", "--delete", "--nr", "1:128", device], check=False)
    return device


async def devices_of(backing: Path) -> list[str]:
    """Return the loop devices that are attached to the file."""
    return [device for device, file in await _loops() if file == backing]


async def devices_below(directory: Path) -> list[str]:
    """Return the loop devices that are attached to files under the directory, including deleted files."""
    return [device for device, file in await _loops() if directory in file.parents]


async def _loops() -> list[tuple[str, Path]]:
    """Return all loop devices of this machine with their backing files.

    Callers filter the list, because `losetup --associated` ignores `--json` (seen in util-linux 2.38).
    """
    output = await run(["losetup", "--json", "--list"])
    listed = json.loads(output)["loopdevices"] if output.strip() else []
    return [(d["name"], Path(str(d["back-file"]))) for d in listed]


async def detach_all(directory: Path) -> None:
    """Detach every loop device whose backing file is under the directory."""
    for device in await devices_below(directory):
        await run(["losetup", "--detach", device])


def tmpfiles(devices: dict[str, str]) -> str:
    """Return tmpfiles.d lines that link each disk's configured path to its device at every boot."""
    return "".join(f"L+ {path} - - - - {device}\n" for path, device in sorted(devices.items()) if path != device)
