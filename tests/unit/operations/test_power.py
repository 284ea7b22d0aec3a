"""Which hosts need a reboot, and one seen from outside."""

import shutil
import subprocess
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, nullcontext
from pathlib import Path

import pytest

from meshctl.errors import CommandError, ConnectError, ConnectionLost, HostKeyError
from meshctl.host.base import Result
from meshctl.host.fake import FakeHost
from meshctl.operations.power import BOOT_ID, REASONS, hosts_needing_reboot, reboot
from tests.clusters import cluster_of
from tests.roles import golden

TRIANGLE = golden.topology("triangle")


class Machine:
    """Gone after the order; back at the third attempt, the first time still with the old boot id."""

    def __init__(self) -> None:
        self.connected = True
        self.attempts = 0
        self.stranger = False

    async def reconnect(self) -> None:
        self.attempts += 1
        if self.stranger:
            raise HostKeyError("node1", "another key")
        if self.attempts == 2:
            raise ConnectError("node1", "port 22 is closed")

    async def query(self, argv: tuple[str, ...]) -> Result:
        return Result(argv, 0, "old\n" if self.attempts < 3 else "new\n", "")


class Lease:
    def __init__(self) -> None:
        self.said: list[str] = []

    @asynccontextmanager
    async def maintenance(self, name: str) -> AsyncIterator[None]:
        self.said.append(f"{name} goes")
        yield
        self.said.append(f"{name} is back")


def host(machine: Machine) -> FakeHost:
    def gone() -> None:
        machine.connected = False

    return FakeHost("node1").on(" ".join(BOOT_ID), "old\n").on("systemctl reboot", then=gone)


async def test_back_means_another_boot_id() -> None:
    machine, lease = Machine(), Lease()
    node1 = host(machine)
    await reboot(node1, machine, lease)
    assert node1.ran == ["systemctl reboot"]
    assert machine.attempts == 3
    assert lease.said == ["node1 goes", "node1 is back"]


async def test_a_stranger_at_its_address_is_not_waited_for() -> None:
    machine, lease = Machine(), Lease()
    machine.stranger = True
    node1 = host(machine)
    with pytest.raises(HostKeyError):
        await reboot(node1, machine, lease)
    assert lease.said == ["node1 goes"]


@pytest.mark.parametrize("state", ["running", "stopping"])
async def test_an_unanswered_request_is_awaited_only_if_the_host_shuts_down(state: str) -> None:
    class Asked(Machine):
        async def query(self, argv):
            return await super().query(argv) if argv == BOOT_ID else Result(argv, 0, f"{state}\n", "")

    def lose_connection():
        machine.connected = False
        raise ConnectionLost("node1", "lost")

    machine = Asked()
    node1 = host(machine).on("systemctl reboot", then=lose_connection)
    with pytest.raises(ConnectionLost) if state == "running" else nullcontext():
        await reboot(node1, machine, Lease())
    assert machine.attempts == (1 if state == "running" else 3)


async def test_an_inhibited_reboot_is_an_error() -> None:
    machine = Machine()
    node1 = host(machine).on("systemctl reboot", status=1, stderr='Operation inhibited by "apt"')
    with pytest.raises(CommandError, match="inhibited"):
        await reboot(node1, machine, Lease())


async def test_only_hosts_with_a_reason() -> None:
    hosts = [FakeHost(node.name).on("sh -c *") for node in TRIANGLE.nodes]
    hosts[1].on("sh -c *", "kernel 6.12.9-amd64 is installed, 6.12.6-amd64 runs\n")
    found = await hosts_needing_reboot(cluster_of(TRIANGLE, hosts))
    assert found == {"node2": ("kernel 6.12.9-amd64 is installed, 6.12.6-amd64 runs",)}


def look(root: Path) -> str:
    """The script on a root folder of the test's own, where 6.12.6-amd64 runs."""
    script = (
        REASONS.replace("/run/", f"{root}/run/").replace("/boot/", f"{root}/boot/").replace("/proc/", f"{root}/proc/")
    )
    return subprocess.run(
        ["sh", "-c", script.replace("$(uname -r)", "6.12.6-amd64")], capture_output=True, text=True, check=True
    ).stdout.replace(str(root), "")


def test_a_host_without_reason(tmp_path: Path) -> None:
    for folder in ("run", "boot", "proc/1"):
        (tmp_path / folder).mkdir(parents=True)
    (tmp_path / "boot/vmlinuz-6.12.6-amd64").touch()
    (tmp_path / "proc/1/maps").write_text("7f00-7f01 r-xp 0 08:01 1  /usr/lib/x86_64-linux-gnu/libc.so.6\n")
    assert look(tmp_path) == ""


def test_every_reason(tmp_path: Path) -> None:
    for folder in ("run", "boot", "proc/1", "proc/7"):
        (tmp_path / folder).mkdir(parents=True)
    (tmp_path / "run/reboot-required").touch()
    (tmp_path / "run/reboot-required.pkgs").write_text("linux-image-amd64\ndbus\ndbus\n")
    for kernel in ("6.12.6-amd64", "6.12.10-amd64"):
        (tmp_path / f"boot/vmlinuz-{kernel}").touch()
    (tmp_path / "proc/1/maps").write_text("7f00 r-xp 0 08:01 1  /usr/lib/x86_64-linux-gnu/libc.so.6 (deleted)\n")
    (tmp_path / "proc/self").symlink_to("1")
    shutil.copytree(tmp_path / "proc/1", tmp_path / "proc/9")  # the same in a container
    for process in ("1", "7", "9"):
        (tmp_path / "proc" / process / "ns/pid").mkdir(parents=True)
    (tmp_path / "proc/7/maps").write_text("7f00 rw-p 0 00:01 2  /memfd:x (deleted)\n7f01 r 0 0 3 /tmp/a.so (deleted)\n")
    assert look(tmp_path).splitlines() == [
        "the system asks for it (/run/reboot-required: dbus linux-image-amd64 )",
        "kernel 6.12.10-amd64 is installed, 6.12.6-amd64 runs",
        "processes that use replaced libraries: 1",
    ]
