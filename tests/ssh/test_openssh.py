# ruff: noqa: ASYNC240  (small local files)
"""What `ssh HOST` does with a configuration, meshctl does."""

import asyncio
import socket
import sys
from collections.abc import AsyncIterator
from pathlib import Path
from tempfile import TemporaryDirectory

import asyncssh
import pytest

from meshctl.cli.options import Options
from meshctl.host.connect import HostsUnreachableError
from meshctl.host.sshconfig import logins
from meshctl.operations.connection import connect_all_hosts, probe_hosts
from meshctl.state import StateFolder
from meshctl.topology.settings import Ssh
from tests.ssh.agents import give, key
from tests.ssh.sshd import Server, public, serving
from tests.ssh.vagrant_hosts import NAMES, TRIANGLE, reached


@pytest.fixture
def hosts(server: Server) -> str:
    """The beginning of an entry for all three: this machine."""
    return f"Host node*\n HostName {server.address}\n Port {server.port}\n StrictHostKeyChecking accept-new\n"


async def names(config: Path, text: str) -> list[str]:
    """The hosts that a configuration leads to; each has run a command."""
    config.write_text(text)
    options, state = Options(ssh_config=config), StateFolder(config.parent / "state")
    async with connect_all_hosts(TRIANGLE, options, state, accept_new=False) as found:
        return [(await host.query(["echo", name])).stdout.strip() for name, host in found.items()]


async def why_not(config: Path, text: str) -> str:
    with pytest.raises(HostsUnreachableError) as caught:
        await names(config, f"{text}\nHost *\n ConnectTimeout 8\n")
    return str(caught.value)


async def test_comments_times_and_match(config: Path, hosts: str, client_key: Path) -> None:
    text = hosts.replace("127.0.0.1", "127.0.0.1   # rack 3")
    text += f" IdentityFile {client_key}\n ConnectTimeout 10s\n ServerAliveInterval 1m\n"
    assert await names(config, f"{text} PubkeyAuthentication host-bound\nMatch originalhost else\n User x\n") == NAMES


async def test_a_configuration_in_utf_16(config: Path, hosts: str, client_key: Path, state: StateFolder) -> None:
    config.write_bytes(f"{hosts} IdentityFile {client_key}\n".encode("utf-16"))
    assert await reached(config, state) == NAMES


def test_what_is_said_of_all_does_not_hide_what_is_said_of_an_address(config: Path) -> None:
    config.write_text("Host 172.31.0.*\n User admin\n Port 2222\nHost *\n IdentityFile ~/.ssh/mine\n")
    login = logins(config, TRIANGLE.nodes, Ssh())["node2"]
    assert (login.address, login.ssh.user, login.ssh.port) == ("172.31.0.12", "admin", 2222)


async def test_all_keys_are_tried(config: Path, hosts: str, client_key: Path, tmp_path: Path) -> None:
    key(tmp_path / "other")
    files = "".join(f" IdentityFile {file}\n" for file in (tmp_path / "none", tmp_path / "other", client_key))
    assert await names(config, hosts + files) == NAMES


async def test_keys_of_an_agent(config: Path, hosts: str, server: Server, agent: Path, tmp_path: Path) -> None:
    server.authorized = key(tmp_path / "mine").convert_to_public()
    key(tmp_path / "other")
    give(agent, tmp_path / "other", tmp_path / "mine")
    (tmp_path / "mine").unlink()
    hosts += f" IdentityAgent {agent}\n"
    assert await names(config, f"{hosts} IdentityFile {tmp_path}/other\n") == NAMES
    only = f"{hosts} IdentitiesOnly yes\n IdentityFile {tmp_path}"
    assert await names(config, f"{only}/mine.pub\n") == NAMES
    assert await names(config, f"{only}/mine\n") == NAMES
    assert "rejects the login of root with" in await why_not(config, f"{only}/other\n")


@pytest.mark.parametrize("kept", ["in a file", "in the agent"])
async def test_a_named_key_is_offered_before_all_others_of_a_full_agent(
    config: Path, hosts: str, server: Server, agent: Path, tmp_path: Path, *, kept: str
) -> None:
    """sshd hangs up after six keys that it doesn't know: "Too many authentication failures"."""
    for number in range(8):
        key(tmp_path / f"other{number}")
        give(agent, tmp_path / f"other{number}")
    server.authorized = key(tmp_path / "mine").convert_to_public()
    if kept == "in the agent":
        give(agent, tmp_path / "mine")
        (tmp_path / "mine").unlink()
    assert await names(config, f"{hosts} IdentityAgent {agent}\n IdentityFile {tmp_path}/mine\n") == NAMES
    assert set(server.offered) == {server.authorized}


@pytest.fixture
def certificate(server: Server, tmp_path: Path) -> Path:
    """Create the key `mine`, and return its certificate from an authority that the server trusts."""
    authority = asyncssh.generate_private_key("ssh-ed25519")
    mine = key(tmp_path / "mine")
    signed = authority.generate_user_certificate(mine.convert_to_public(), "me", principals=["root"])
    signed.write_certificate(tmp_path / "signed")
    server.authority = authority.convert_to_public()
    return tmp_path / "signed"


async def test_a_certificate(config: Path, hosts: str, certificate: Path, tmp_path: Path) -> None:
    hosts += f" IdentityFile {tmp_path}/mine\n IdentityAgent none\n"
    assert "rejects the login of root" in await why_not(config, hosts)
    assert await names(config, f"{hosts} CertificateFile {certificate}\n") == NAMES


async def test_a_certificate_for_a_key_in_the_agent(
    config: Path, hosts: str, certificate: Path, agent: Path, tmp_path: Path
) -> None:
    give(agent, tmp_path / "mine")
    hosts += f" IdentityAgent {agent}\n IdentityFile {tmp_path}/mine.pub\n CertificateFile {certificate}\n"
    assert await names(config, hosts) == NAMES


async def test_a_host_key_under_another_name(
    config: Path, hosts: str, server: Server, client_key: Path, tmp_path: Path
) -> None:
    (tmp_path / "known").write_text(f"rack3 {public(server.host_key)}\n")
    text = hosts.replace("accept-new", "yes") + f" IdentityFile {client_key}\n UserKnownHostsFile {tmp_path}/known\n"
    assert "is unknown" in await why_not(config, text)
    assert await names(config, f"{text} HostKeyAlias rack3\n") == NAMES


async def test_a_name_that_has_an_ipv6_address_only(config: Path, server: Server, client_key: Path) -> None:
    await server.stop()
    server.address = "::1"
    await server.start()
    loop, asked = asyncio.get_running_loop(), []

    async def resolve(host: str, port: int, *, family: int, **_: object) -> list[object]:
        """What DNS would say; nobody may change this machine's /etc/hosts for a test."""
        asked.append((host, family))
        addresses = [(socket.AF_INET6, ("::1", port, 0, 0)), (socket.AF_INET, ("127.0.0.1", port))]
        return [(one, socket.SOCK_STREAM, 6, "", place) for one, place in addresses if family in {0, one}]

    loop.getaddrinfo = resolve  # type: ignore[method-assign,assignment]  # the test's own loop
    text = f"Host node*\n HostName rack.example\n Port {server.port}\n IdentityFile {client_key}\n"
    text += " StrictHostKeyChecking no\n"
    assert await names(config, text) == NAMES
    assert asked == [("rack.example", 0)] * 3
    assert await names(config, f"{text} AddressFamily inet6\n") == NAMES
    assert "connection refused" in await why_not(config, f"{text} AddressFamily inet\n")


# Through other hosts


@pytest.fixture
async def gate(tmp_path: Path, client_key: Path) -> AsyncIterator[Server]:
    """A host that only passes others on."""
    async with serving(tmp_path, client_key, users={"guest"}) as gate:
        yield gate


def through(gate: Server, key: Path) -> str:
    """Its entry."""
    key.chmod(0o600)
    return (
        f"Host gate\n HostName 127.0.0.1\n Port {gate.port}\n User guest\n IdentityFile {key}\n"
        " StrictHostKeyChecking no\n UserKnownHostsFile /dev/null\n LogLevel ERROR\n"
    )


async def test_proxy_jump(config: Path, hosts: str, server: Server, gate: Server, client_key: Path) -> None:
    text = f"{through(gate, client_key)}{hosts} IdentityFile {client_key}\n ProxyJump gate\n"
    assert await names(config, text) == NAMES
    assert gate.forwarded == [f"127.0.0.1:{server.port}"] * 3
    options, state = Options(ssh_config=config), StateFolder(config.parent / "state")
    async with probe_hosts(TRIANGLE, options, state, knock=1, login=20) as (found, errors):
        assert (list(found), errors) == (NAMES, ())


async def test_a_jump_leaves_no_master_behind(config: Path, hosts: str, gate: Server, client_key: Path) -> None:
    """Of people who keep connections open: a master that a run started would hold its pipes, and outlive it."""
    with TemporaryDirectory() as short:  # a socket's path has 108 bytes at most
        shared = f" ControlMaster auto\n ControlPersist 600\n ControlPath {short}/%C\n"
        text = f"{through(gate, client_key)}{shared}{hosts} IdentityFile {client_key}\n ProxyJump gate\n"
        assert await names(config, text) == NAMES
        assert not list(Path(short).iterdir())


async def test_a_jump_that_fails_is_told_in_its_own_words(
    config: Path, hosts: str, gate: Server, client_key: Path
) -> None:
    gate.users = set()
    text = f"{through(gate, client_key)}{hosts} IdentityFile {client_key}\n ProxyJump gate\n"
    assert "Permission denied" in await why_not(config, text)


async def test_proxy_command(config: Path, hosts: str, client_key: Path, tmp_path: Path) -> None:
    """It ends with the connection, though it doesn't mind the end of its input."""
    (tmp_path / "relay.py").write_text(RELAY)
    line = f"{sys.executable} {tmp_path}/relay.py %h %p {tmp_path}/pids"
    assert await names(config, f"{hosts} IdentityFile {client_key}\n ProxyCommand {line}\n") == NAMES
    pids = (tmp_path / "pids").read_text().split()
    assert len(pids) == 3
    async with asyncio.timeout(10):
        while any(Path(f"/proc/{pid}").exists() for pid in pids):
            await asyncio.sleep(0.05)


RELAY = """
import os, socket, sys, threading, time
with open(sys.argv[3], "a") as pids:
    print(os.getpid(), file=pids)
peer = socket.create_connection(sys.argv[1:3])
def back():
    while data := peer.recv(65536):
        os.write(1, data)
threading.Thread(target=back, daemon=True).start()
while data := os.read(0, 65536):
    peer.sendall(data)
time.sleep(3600)
"""
