"""Who we are: the operator's keys, the agent, sudo; and what to say when the host doesn't let us in."""

import asyncio
from pathlib import Path

import asyncssh
import pytest

from meshctl.errors import AuthError
from meshctl.host.connect import connect
from meshctl.host.known_hosts import KnownHosts
from meshctl.state import StateFolder
from meshctl.topology import Node
from meshctl.topology.settings import Ssh
from tests.ssh.agents import give, key
from tests.ssh.sshd import Server

WORDS = "correct horse"


async def test_a_user_or_key_that_is_not_let_in(node: Node, ssh: Ssh, server: Server, known_hosts: KnownHosts) -> None:
    with pytest.raises(AuthError) as caught:
        await connect(node, ssh.model_copy(update={"user": "stranger"}), known_hosts)
    assert "stranger" in caught.value.message
    assert str(ssh.identity) in caught.value.message
    assert "ssh-copy-id" in caught.value.advice
    assert server.logins == 1, "a refused login is no reason to try again"


@pytest.mark.parametrize(("name", "message"), [("missing", "No such file"), ("nonsense", "not a private key")])
async def test_an_identity_that_is_none(node: Node, ssh: Ssh, tmp_path: Path, name: str, message: str) -> None:
    (tmp_path / "nonsense").write_text("nonsense")
    with pytest.raises(AuthError, match=message):
        await connect(
            node, ssh.model_copy(update={"identity": str(tmp_path / name)}), KnownHosts(StateFolder(tmp_path / "state"))
        )


async def test_an_identity_with_a_passphrase(
    node: Node, ssh: Ssh, known_hosts: KnownHosts, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    locked = tmp_path / "locked"
    asyncssh.generate_private_key("ssh-ed25519").write_private_key(locked, "pkcs8-pem", WORDS)
    with pytest.raises(AuthError, match="has a passphrase") as caught:
        await connect(node, ssh.model_copy(update={"identity": str(locked)}), known_hosts)
    assert f"ssh-add {locked}" in caught.value.advice


async def test_an_identity_with_a_passphrase_that_the_agent_holds(
    node: Node, ssh: Ssh, server: Server, known_hosts: KnownHosts, agent: Path, *, monkeypatch: pytest.MonkeyPatch
) -> None:
    identity = Path(ssh.identity)
    mine = key(identity)
    server.authorized = mine.convert_to_public()
    give(agent, identity)
    mine.write_private_key(identity, "pkcs8-pem", WORDS)
    monkeypatch.setenv("SSH_AUTH_SOCK", str(agent))
    await (await connect(node, ssh, known_hosts)).close()


SUDO = """#!/bin/sh
echo "$*" >>"$SUDO_LOG"
[ "$1 $2" = "-n --" ] || exit 9
shift 2
exec "$@"
"""


def install_sudo(server: Server, tmp_path: Path, script: str) -> Path:
    folder = tmp_path / "bin"
    folder.mkdir()
    (folder / "sudo").write_text(script)
    (folder / "sudo").chmod(0o755)
    server.users.add("ops")
    log = tmp_path / "sudo.log"
    server.environment |= {"PATH": f"{folder}:{server.environment['PATH']}", "SUDO_LOG": str(log)}
    return log


async def test_other_users_work_through_sudo(
    node: Node, ssh: Ssh, server: Server, known_hosts: KnownHosts, tmp_path: Path
) -> None:
    log = install_sudo(server, tmp_path, SUDO)
    async with await connect(node, ssh.model_copy(update={"user": "ops"}), known_hosts) as host:
        ran = await host.run(
            ["sh", "-c", 'cat; echo "$PATH $LC_ALL $1"; pwd', "sh", "a'b\n$x"], reason="t", stdin=b"in "
        )
        assert ran.stdout == "in /usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin C a'b\n$x\n/\n"
        both = await asyncio.gather(*(host.query(["sh", "-c", 'echo "$LC_ALL"']) for _ in range(2)))
        assert [result.stdout for result in both] == ["C\n"] * 2
    lines = log.read_text().splitlines()
    assert "timeout -k 5 40.000 true" in lines[0]
    assert lines[-1].startswith("-n -- env ")
    assert lines[-1].endswith(" perl -")


async def test_sudo_that_wants_a_password(
    node: Node, ssh: Ssh, server: Server, known_hosts: KnownHosts, tmp_path: Path
) -> None:
    install_sudo(server, tmp_path, "#!/bin/sh\necho 'sudo: a password is required' >&2\nexit 1\n")
    with pytest.raises(AuthError, match="a password is required") as caught:
        await connect(node, ssh.model_copy(update={"user": "ops"}), known_hosts)
    assert "NOPASSWD" in caught.value.advice


async def test_no_sudo_at_all(node: Node, ssh: Ssh, server: Server, known_hosts: KnownHosts, tmp_path: Path) -> None:
    install_sudo(server, tmp_path, "")
    (tmp_path / "bin/sudo").unlink()
    server.environment["PATH"] = str(tmp_path / "bin")
    with pytest.raises(AuthError, match="sudo: not found") as caught:
        await connect(node, ssh.model_copy(update={"user": "ops"}), known_hosts)
    assert "Install sudo" in caught.value.advice
