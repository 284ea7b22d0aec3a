# ruff: noqa: ASYNC240  (small local files)
"""Hosts reached as an SSH configuration says, instead of the topology."""

import asyncio
import re
import subprocess
from pathlib import Path

import asyncssh
import pytest

from meshctl.cli.options import Options
from meshctl.errors import AuthError, UsageError
from meshctl.host.connect import HostsUnreachableError
from meshctl.host.known_hosts import KnownHosts, StrangeKeyError
from meshctl.host.sshconfig import logins
from meshctl.operations.connection import connect_all_hosts, connect_available_hosts, probe_hosts
from meshctl.state import StateFolder
from meshctl.topology.settings import Ssh
from tests.ssh.sshd import Server, public
from tests.ssh.vagrant_hosts import NAMES, TRIANGLE, reached, vagrant


@pytest.fixture
def config(tmp_path: Path, server: Server, client_key: Path) -> Path:
    path = tmp_path / "ssh_config"
    path.write_text(vagrant(NAMES, server, client_key))
    return path


async def test_the_topology_is_used_unchanged(config: Path, state: StateFolder, server: Server) -> None:
    async with connect_all_hosts(TRIANGLE, Options(ssh_config=config), state, accept_new=False) as hosts:
        assert list(hosts) == NAMES
        assert (await hosts["node2"].query(["echo", "here"])).stdout == "here\n"
    assert f"[127.0.0.1]:{server.port} " in state.known_hosts.read_text(), "StrictHostKeyChecking no: recorded unasked"
    assert TRIANGLE.node("node1").management == "172.31.0.11"


async def test_status_and_lifecycle_come_the_same_way(config: Path, state: StateFolder) -> None:
    options = Options(ssh_config=config)
    async with probe_hosts(TRIANGLE, options, state, knock=2, login=5) as (hosts, errors):
        assert (list(hosts), errors) == (NAMES, ())
    async with connect_available_hosts(TRIANGLE, options, state) as (hosts, errors):
        assert (list(hosts), errors) == (NAMES, ())


async def test_a_changed_key_is_refused_whatever_the_file_says(config: Path, state: StateFolder) -> None:
    other = asyncssh.generate_private_key("ssh-ed25519").export_public_key().decode()
    port = config.read_text().split("Port ")[1].split()[0]
    state.write_secret("known_hosts", f"[127.0.0.1]:{port} {other}".encode())
    with pytest.raises(HostsUnreachableError) as caught:
        await reached(config, state, accept_new=True)
    assert {type(error) for error in caught.value.errors} == {StrangeKeyError}
    assert "ssh-keygen -f" in caught.value.advice


async def test_its_known_hosts_count_and_are_only_read(
    config: Path, state: StateFolder, server: Server, tmp_path: Path
) -> None:
    known = tmp_path / "theirs"
    known.write_text(f"[127.0.0.1]:{server.port} {server.host_key.export_public_key().decode()}")
    before = known.read_text()
    strict = config.read_text().replace("/dev/null", str(known)).replace("Checking no", "Checking yes")
    config.write_text(strict)
    assert await reached(config, state) == NAMES
    assert known.read_text() == before
    known.write_text("")
    assert await reached(config, state) == NAMES, "once met, a host is on the cluster's own record"
    other = StateFolder(tmp_path / "other")
    with pytest.raises(HostsUnreachableError, match=r"host key of 127\.0\.0\.1 is unknown"):
        await reached(config, other)


async def test_the_clusters_own_record_outweighs_the_files(
    config: Path, state: StateFolder, server: Server, tmp_path: Path
) -> None:
    """A machine that was replaced and comes back is one that `ssh` still knows."""
    known, other = tmp_path / "theirs", asyncssh.generate_private_key("ssh-ed25519")
    known.write_text(f"[127.0.0.1]:{server.port} {public(server.host_key)}")
    config.write_text(config.read_text().replace("/dev/null", str(known)))
    state.write_secret("known_hosts", f"[127.0.0.1]:{server.port} {public(other)}".encode())
    with pytest.raises(
        HostsUnreachableError, match=re.escape(f"{other.get_fingerprint()} is recorded in {state.path}")
    ):
        await reached(config, state, accept_new=True)


async def test_a_revoked_key_is_refused_whoever_says_so(
    config: Path, state: StateFolder, server: Server, tmp_path: Path
) -> None:
    known, line = tmp_path / "theirs", f"[127.0.0.1]:{server.port} {public(server.host_key)}"
    known.write_text(f"@revoked {line}")
    config.write_text(config.read_text().replace("/dev/null", str(known)))
    state.write_secret("known_hosts", line.encode())
    with pytest.raises(HostsUnreachableError, match="marked as revoked"):
        await reached(config, state, accept_new=True)


async def test_a_key_that_ssh_knows_otherwise_is_refused_and_one_command_solves_it(
    config: Path, state: StateFolder, server: Server, tmp_path: Path
) -> None:
    known, other = tmp_path / "theirs", asyncssh.generate_private_key("ssh-ed25519")
    known.write_text(f"[127.0.0.1]:{server.port} {public(other)}")
    config.write_text(config.read_text().replace("/dev/null", str(known)))
    with pytest.raises(HostsUnreachableError, match=f"is recorded in {known}") as caught:
        await reached(config, state)
    other_state = StateFolder(tmp_path / "other")
    assert await reached(config, other_state, accept_new=True) == NAMES, "--accept-new-host-keys: new to the cluster"
    _, command = caught.value.advice.splitlines()
    await asyncio.to_thread(subprocess.run, ["sh", "-c", command], check=True, capture_output=True)
    assert await reached(config, state) == NAMES


async def test_a_key_that_is_not_let_in_is_named_in_the_files_own_words(
    config: Path, state: StateFolder, server: Server
) -> None:
    server.users = {"somebody"}
    with pytest.raises(HostsUnreachableError) as caught:
        await reached(config, state)
    assert {type(error) for error in caught.value.errors} == {AuthError}
    assert f"the key (IdentityFile) or the user (User) in {config}" in caught.value.advice
    assert "ssh.identity" not in caught.value.advice


async def test_each_machine_has_a_key_of_its_own(config: Path, state: StateFolder, tmp_path: Path) -> None:
    text = config.read_text()
    key = text.split("IdentityFile ")[1].split()[0]
    first, rest = text.split("Host node2")
    config.write_text(f"{first.replace(key, str(tmp_path / 'gone'))}Host node2{rest}")
    with pytest.raises(HostsUnreachableError) as caught:
        await reached(config, state)
    (error,) = caught.value.errors
    assert (error.host, error.advice) == ("node1", f"Check IdentityFile in {config}.")


# What the file may say


def one(tmp_path: Path, text: str) -> Path:
    path = tmp_path / "config"
    path.write_text(text)
    return path


def test_what_the_file_leaves_open_is_the_topologys(tmp_path: Path) -> None:
    path = one(tmp_path, "Host 172.31.0.13\n  Port 2222\nHost node*\n  User admin\n  ConnectTimeout 40\n")
    ssh = Ssh(identity="/keys/mine", port=22022)
    found = logins(path, TRIANGLE.nodes, ssh)
    assert {name: login.address for name, login in found.items()} == {
        "node1": "172.31.0.11",
        "node2": "172.31.0.12",
        "node3": "172.31.0.13",
    }
    assert found["node1"].ssh == Ssh(identity="/keys/mine", port=22022, user="admin", connect_timeout=40)
    by_address = logins(one(tmp_path, "Host 172.31.0.*\n  User admin\n"), TRIANGLE.nodes, ssh)
    assert by_address["node2"].ssh.user == "admin"
    assert not found["node1"].unasked


@pytest.mark.parametrize(
    ("text", "message", "advice"),
    [
        ("", "has no entry for node1, node2, node3", "vagrant ssh-config > "),
        ("Host node1 node3\n User root\n", "has no entry for node2", "each node in the topology"),
        ("Host node*\n Port many\n", "is not a valid SSH configuration: line 2: Bad port", "ssh -G -F"),
        ('Host node*\n User "a\n', r"line 2: ", "ssh -G -F"),
        ("Host node*\n Port 70000\n", "line 2: Bad port '70000'", "ssh -G -F"),
        ("Host node*\n User A/B\n", "User of node1: ", ""),
        ("Host node*\n HostName a;b\n", "HostName of node1 is not a valid address: 'a;b'", ""),
    ],
)
def test_faults_of_the_file_are_sentences(tmp_path: Path, text: str, message: str, advice: str) -> None:
    with pytest.raises(UsageError, match=message) as caught:
        logins(one(tmp_path, text), TRIANGLE.nodes, Ssh())
    assert advice in caught.value.advice


def test_a_file_that_is_not_there(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="can't be read: No such file") as caught:
        logins(tmp_path / "none", TRIANGLE.nodes, Ssh())
    assert f"vagrant ssh-config > {tmp_path}/none" in caught.value.advice


def test_known_hosts_of_the_file_come_beside_the_clusters_own(tmp_path: Path, state: StateFolder) -> None:
    public = asyncssh.generate_private_key("ssh-ed25519").export_public_key().decode()
    (tmp_path / "bad").write_bytes(b"\xff\n172.31.0.11 " + public.encode())
    path = one(tmp_path, f"Host node*\n User root\n UserKnownHostsFile {tmp_path}/bad {tmp_path}/none\n")
    login = logins(path, TRIANGLE.nodes, Ssh())["node1"]
    assert login.known_hosts[:2] == (tmp_path / "bad", tmp_path / "none")
    [key] = login.trusting(KnownHosts(state)).trust(TRIANGLE.node("node1"), 22).keys
    assert key.export_public_key().decode() == public, "lines that nobody understands are left out, as by ssh"
