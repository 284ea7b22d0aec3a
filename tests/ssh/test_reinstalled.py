"""All hosts show other SSH host keys than before: one question, or one command, for all of them."""

import asyncio
import subprocess
from collections.abc import AsyncIterator
from pathlib import Path

import asyncssh
import pytest

from meshctl.cli.options import Options
from meshctl.host.connect import HostsUnreachableError
from meshctl.operations.connection import connect_all_hosts, connect_available_hosts
from meshctl.state import StateFolder
from tests.ssh.sshd import Server
from tests.ssh.vagrant_hosts import NAMES, TRIANGLE, vagrant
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
    public = asyncssh.read_private_key(client_key).convert_to_public()
    started = [Server(tmp_path, asyncssh.generate_private_key("ssh-ed25519"), public) for _ in NAMES]
    for server in started:
        await server.start()
    yield started
    for server in started:
        await server.stop()


@pytest.fixture
async def reinstalled(tmp_path: Path, servers: list[Server], client_key: Path) -> Options:
    """Three hosts that were known, and have new keys."""
    entries = (vagrant([name], server, client_key) for name, server in zip(NAMES, servers, strict=True))
    (tmp_path / "config").write_text("".join(entries))
    options = Options(ssh_config=tmp_path / "config")
    async with connect_all_hosts(TRIANGLE, options, StateFolder(tmp_path / "state"), accept_new=False):
        pass
    for server in servers:
        await server.stop()
        server.host_key = asyncssh.generate_private_key("ssh-ed25519")
        await server.start()
    return options


@pytest.mark.parametrize("program", [ALL, SOME])
async def test_one_question_with_all_fingerprints(
    tmp_path: Path, reinstalled: Options, servers: list[Server], program: str
) -> None:
    code, shown = await asyncio.to_thread(on_terminal, ["-c", program], "y\n", tmp_path, ())
    assert (code, shown.count("[y/N]")) == (0, 1), shown
    words = " ".join(shown.split())
    assert all(f"key {server.host_key.get_fingerprint()}; a different key is on record" in words for server in servers)
    assert "connected: node1 node2 node3" in shown
    async with connect_all_hosts(TRIANGLE, reinstalled, StateFolder(tmp_path / "state"), accept_new=False) as hosts:
        assert list(hosts) == NAMES


async def test_no_is_no(tmp_path: Path, reinstalled: Options) -> None:
    assert reinstalled
    before = (tmp_path / "state/known_hosts").read_text()
    code, shown = await asyncio.to_thread(on_terminal, ["-c", ALL], "\n", tmp_path, ())
    assert code == 1
    assert "3 of 3 hosts can't be reached" in shown
    assert (tmp_path / "state/known_hosts").read_text() == before


async def test_without_a_terminal_one_command_solves_it(tmp_path: Path, reinstalled: Options) -> None:
    """Does exactly what the text says."""
    state = StateFolder(tmp_path / "state")
    with pytest.raises(HostsUnreachableError) as caught:
        async with connect_all_hosts(TRIANGLE, reinstalled, state, accept_new=True):
            pass
    _, command = caught.value.advice.splitlines()
    done = await asyncio.to_thread(subprocess.run, ["sh", "-c", command], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    async with connect_available_hosts(TRIANGLE, reinstalled, state) as (hosts, errors):
        assert (list(hosts), errors) == (NAMES, ())
