"""All hosts show other SSH host keys than before: one question, or one command, for all of them."""

import asyncio
import subprocess
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from pathlib import Path

import pytest

from meshctl.cli.options import Options
from meshctl.host.connect import HostsUnreachableError
from meshctl.operations.connection import connect_available_hosts
from meshctl.state import StateFolder
from tests.ssh.sshd import Server, serving
from tests.ssh.vagrant_hosts import NAMES, TRIANGLE, reached, vagrant
from tests.unit.cli.terminal import on_terminal

CONNECT = """
import asyncio, sys
from pathlib import Path
from meshctl.cli import failures
from meshctl.cli.options import Options
from meshctl.operations.connection import {way}
from meshctl.state import StateFolder
from tests.ssh.vagrant_hosts import TRIANGLE

async def main():
    async with {way}(TRIANGLE, Options(ssh_config=Path("config")), StateFolder(Path("state")){more}) as found:
        print("connected:", *(found if isinstance(found, dict) else found[0]))

try:
    asyncio.run(main())
except BaseException as error:
    sys.exit(failures.report(error, sys.stderr))
"""
ALL = CONNECT.format(way="connect_all_hosts", more=", accept_new=False")
SOME = CONNECT.format(way="connect_available_hosts", more="")


@pytest.fixture
async def servers(tmp_path: Path, client_key: Path) -> AsyncIterator[list[Server]]:
    async with AsyncExitStack() as stack:
        yield [await stack.enter_async_context(serving(tmp_path, client_key)) for _ in NAMES]


@pytest.fixture(autouse=True)
async def reinstalled(tmp_path: Path, state: StateFolder, servers: list[Server], client_key: Path) -> None:
    """Record the keys of three hosts, and then give the hosts new keys."""
    entries = (vagrant([name], server, client_key) for name, server in zip(NAMES, servers, strict=True))
    (tmp_path / "config").write_text("".join(entries))
    await reached(tmp_path / "config", state)
    for server in servers:
        await server.reinstall()


@pytest.mark.parametrize("program", [ALL, SOME])
async def test_one_question_with_all_fingerprints(
    tmp_path: Path, config: Path, state: StateFolder, servers: list[Server], program: str
) -> None:
    code, shown = await asyncio.to_thread(on_terminal, ["-c", program], "y\n", tmp_path, ())
    assert (code, shown.count("[y/N]")) == (0, 1), shown
    words = " ".join(shown.split())
    assert all(f"key {server.host_key.get_fingerprint()}; a different key is on record" in words for server in servers)
    assert "connected: node1 node2 node3" in shown
    assert await reached(config, state) == NAMES


async def test_no_is_no(tmp_path: Path) -> None:
    before = (tmp_path / "state/known_hosts").read_text()
    code, shown = await asyncio.to_thread(on_terminal, ["-c", ALL], "\n", tmp_path, ())
    assert code == 1
    assert "3 of 3 hosts can't be reached" in shown
    assert (tmp_path / "state/known_hosts").read_text() == before


async def test_without_a_terminal_one_command_solves_it(config: Path, state: StateFolder) -> None:
    """Does exactly what the text says."""
    with pytest.raises(HostsUnreachableError) as caught:
        await reached(config, state, accept_new=True)
    _, command = caught.value.advice.splitlines()
    done = await asyncio.to_thread(subprocess.run, ["sh", "-c", command], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    async with connect_available_hosts(TRIANGLE, Options(ssh_config=config), state) as (hosts, errors):
        assert (list(hosts), errors) == (NAMES, ())
