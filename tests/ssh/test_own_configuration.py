"""Without `--ssh-config` hosts are reached as `ssh ADDRESS` reaches them: by the operator's own configuration."""

from dataclasses import replace
from pathlib import Path

import pytest

from meshctl.errors import UsageError
from meshctl.host.connect import connect_all
from meshctl.host.known_hosts import KnownHosts
from meshctl.host.sshconfig import Login, own_file, own_logins
from meshctl.host.tunnel import Tunnel
from meshctl.state import StateFolder
from meshctl.topology import loads
from meshctl.topology.settings import Ssh
from tests.ssh.agents import give, key
from tests.ssh.sshd import Server, public
from tests.ssh.vagrant_hosts import NAMES, TRIANGLE


def found(config: Path, text: str, ssh: Ssh = TRIANGLE.ssh, *, systems: str = "") -> dict[str, Login]:
    config.write_text(text)
    config.with_name("systems").write_text(systems)
    return own_logins(config, TRIANGLE.nodes, ssh, config.with_name("systems"))


def test_an_entry_of_the_address_counts(config: Path) -> None:
    login = found(config, "Host 172.31.0.*\n User admin\n Port 2222\nHost *\n IdentityFile ~/.ssh/mine\n")["node2"]
    assert (login.address, login.ssh.user, login.ssh.port) == ("172.31.0.12", "admin", 2222)
    assert login.stated.keys is not None
    assert login.stated.keys.files == (Path("~/.ssh/mine").expanduser(),)


def test_an_entry_of_the_name_counts_if_it_leads_to_the_address(config: Path) -> None:
    """Many clusters have a node1, and `~/.ssh/config` knows them all."""
    text = "Host node1\n HostName 172.31.0.11\n User admin\nHost node2\n HostName 192.0.2.12\n User other\n"
    logins = found(config, text + "Host node3\n User third\n")
    assert [(login.address, login.ssh.user) for login in logins.values()] == [
        ("172.31.0.11", "admin"),
        ("172.31.0.12", "root"),
        ("172.31.0.13", "root"),
    ]


def test_that_entry_may_be_in_another_file(config: Path) -> None:
    config.with_name("more").write_text("Host node1\n HostName 172.31.0.11\n User admin\n")
    assert found(config, f"Include {config.parent}/more\n")["node1"].ssh.user == "admin"


def test_what_the_topology_states_wins(config: Path) -> None:
    text = TRIANGLE.source.read_text() + "ssh: {user: root, identity: ~/.ssh/cluster}\n"
    ssh = loads(text, TRIANGLE.source).ssh
    login = found(config, "Host *\n User kim\n Port 2222\n IdentityFile ~/.ssh/mine\n", ssh)["node1"]
    assert (login.ssh.user, login.ssh.port, login.ssh.identity) == ("root", 2222, "~/.ssh/cluster")
    assert login.stated.keys is None


def test_patience_and_trust_are_no_matter_of_this_file(config: Path) -> None:
    text = "Host *\n ConnectTimeout 1\n ServerAliveInterval 120\n StrictHostKeyChecking no\n"
    login = found(config, text)["node1"]
    assert (login.ssh, login.unasked) == (TRIANGLE.ssh, False)


def test_the_systems_configuration_comes_after_it(config: Path) -> None:
    systems = "Host *\n User all\n ProxyJump gate\n"
    login = found(config, "Host *\n User kim\n", systems=systems)["node1"]
    assert login.ssh.user == "kim"
    assert isinstance(login.open_socket, Tunnel)
    assert "-F" not in login.open_socket.argv
    config.unlink()
    (config.with_name("systems")).write_text(systems)
    assert own_logins(config, TRIANGLE.nodes, Ssh(), config.with_name("systems"))["node1"].ssh.user == "all"


def test_a_file_that_ssh_refuses(config: Path) -> None:
    with pytest.raises(UsageError, match=r"config:? line 2: Bad configuration option: usr") as caught:
        found(config, "Host *\n Usr kim\n")
    assert "--ssh-config none" in caught.value.advice


def test_without_ssh_the_topology_alone_counts(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", "/nowhere")
    assert own_file() is None
    assert own_logins(None, TRIANGLE.nodes, Ssh()) == {}


async def names(config: Path, text: str, ssh: Ssh = TRIANGLE.ssh, *, accept_new: bool = True) -> list[str]:
    """The hosts that are reached that way."""
    logins = found(config, text, ssh)
    nodes = tuple(replace(node, management=logins[node.name].address) for node in TRIANGLE.nodes)
    known = KnownHosts(StateFolder(config.parent / "state"), accept_new=accept_new)
    hosts = await connect_all(replace(TRIANGLE, nodes=nodes), known, logins=logins)
    for host in hosts.values():
        await host.close()
    return list(hosts)


async def test_hosts_that_ssh_knows_are_no_strangers(config: Path, server: Server, client_key: Path) -> None:
    known = config.with_name("known")
    known.write_text(f"[127.0.0.1]:{server.port} {public(server.host_key)}\n")
    text = f"Host 172.31.0.*\n HostName 127.0.0.1\n Port {server.port}\n IdentityFile {client_key}\n"
    assert await names(config, f"{text} UserKnownHostsFile {known}\n", accept_new=False) == NAMES


@pytest.mark.parametrize("named", ["mine", "mine.pub"])
async def test_the_topologys_key_is_asked_of_the_agent_that_the_file_names(
    config: Path, server: Server, agent: Path, named: str
) -> None:
    """Its private half is in the agent alone, like a YubiKey's or 1Password's."""
    mine = config.with_name("mine")
    server.authorized = key(mine).convert_to_public()
    give(agent, mine)
    mine.unlink()
    ssh = Ssh(identity=str(config.with_name(named)))
    text = f"Host *\n HostName 127.0.0.1\n Port {server.port}\n IdentityAgent {agent}\n IdentityFile ~/.ssh/other\n"
    assert await names(config, text, ssh) == NAMES
    assert set(server.offered) == {server.authorized}


async def test_nobody_but_openssh_reads_it(
    config: Path, server: Server, client_key: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """asyncssh reads `~/.ssh/config` as well unless it is told not to, and gives up over a time like this."""
    home = config.parent / "home/.ssh"
    home.mkdir(parents=True)
    (home / "config").write_text("ServerAliveInterval 2m\n")
    monkeypatch.setenv("HOME", str(home.parent))
    text = f"Host *\n HostName 127.0.0.1\n Port {server.port}\n IdentityFile {client_key}\n"
    assert await names(config, text) == NAMES
