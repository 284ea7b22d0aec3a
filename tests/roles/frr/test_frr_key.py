"""OSPF's packets are signed: one key per cluster, which nobody but FRR gets to see."""

import stat
from pathlib import Path

import pytest

from meshctl.contract.cluster import Cluster
from meshctl.errors import SecretsError
from meshctl.roles.frr import key, parse
from meshctl.roles.frr.role import Frr
from meshctl.roles.frr.vty import CONF
from meshctl.state import StateFolder, VolatileState
from meshctl.topology import Topology
from tests.clusters import cluster_of
from tests.fakes.frr_host import FrrHost, apply
from tests.roles import golden
from tests.roles.frr.routed_topologies import signed
from tests.roles.frr.routing_hosts import INTERFACES, Hosts, verify

KEY = "0123456789abcdef0123456789abcdef"


@pytest.fixture
def mesh() -> Topology:
    return signed(golden.topology("triangle"))


@pytest.fixture
def host() -> FrrHost:
    return FrrHost()


def keep(folder: Path, content: str = f"{KEY}\n") -> None:
    StateFolder(folder).write_secret(key.FILE, content.encode())


def kept(folder: Path) -> str:
    return (folder / key.FILE).read_text()


async def test_only_the_first_run_makes_a_key_that_only_its_owner_and_frr_can_read(
    mesh: Topology, host: FrrHost, tmp_path: Path
) -> None:
    await apply(mesh, host, tmp_path)
    found = kept(tmp_path).strip()
    assert len(found) == 64
    assert stat.S_IMODE((tmp_path / key.FILE).stat().st_mode) == 0o600
    file = host.files[CONF]
    assert (file.mode, file.owner, file.group, file.secret) == (0o640, "frr", "frr", True)
    assert parse.routing_key(file.content.decode()) == found
    assert not any(found in line for line in host.ran + host.queried)
    host.forget()
    await apply(mesh, host, tmp_path)
    assert (host.ran, host.written) == ([], [])


async def test_frr_has_another_key_before_frr_reload_could_log_it(
    mesh: Topology, host: FrrHost, tmp_path: Path
) -> None:
    await apply(mesh, host, tmp_path)
    keep(tmp_path)
    host.forget()
    host.stdins.clear()
    await apply(mesh, host, tmp_path)
    assert [line.split()[0] for line in host.ran] == ["sh", "systemctl"]
    assert f"  key-string {KEY}\n".encode() in host.stdins[0]
    assert not any(KEY in line for line in host.ran)


async def test_signing_is_switched_on_in_a_running_frr(mesh: Topology, host: FrrHost, tmp_path: Path) -> None:
    await apply(golden.topology("triangle"), host, tmp_path)
    host.forget()
    await apply(mesh, host, tmp_path)
    assert [line.split()[0] for line in host.ran] == ["sh", "systemctl"]


async def test_a_lost_state_folder_gets_the_key_of_most_hosts(mesh: Topology, tmp_path: Path) -> None:
    hosts = {node.name: FrrHost(node.name) for node in mesh.nodes}
    for name, own in zip(hosts, (KEY, KEY, KEY[::-1]), strict=True):
        role = Frr(mesh)
        role._key = own
        hosts[name].files[CONF] = role.render(mesh.node(name))[CONF]
    notes: list[str] = []
    await Frr(mesh).prepare(cluster_of(mesh, hosts, tmp_path, note=notes.append))
    assert kept(tmp_path).strip() == KEY
    assert "recovered from node1, node2" in notes[0]


async def test_a_plan_keeps_no_key(mesh: Topology, host: FrrHost, tmp_path: Path) -> None:
    hosts = {node.name: host for node in mesh.nodes}
    await Frr(mesh).prepare(Cluster(mesh, hosts, VolatileState(tmp_path)))
    assert not (tmp_path / key.FILE).exists()


@pytest.mark.parametrize("content", ["", "short", "two lines of\nsomething long enough", "k" * 200])
async def test_a_damaged_key_stops_the_run(mesh: Topology, host: FrrHost, tmp_path: Path, content: str) -> None:
    keep(tmp_path, content)
    with pytest.raises(SecretsError, match=r"routing\.key does not contain a valid OSPF authentication key"):
        await apply(mesh, host, tmp_path)
    assert (host.ran, host.written) == ([], [])


async def test_a_rejected_configuration_does_not_show_the_key(mesh: Topology, host: FrrHost, tmp_path: Path) -> None:
    keep(tmp_path)
    host.on("sh -c cat | vtysh *", f"line 9: % Unknown command:   key-string {KEY}", status=2)
    with pytest.raises(Exception, match=r"key-string \(not shown\)") as caught:
        await apply(mesh, host, tmp_path)
    assert KEY not in str(caught.value)
    assert KEY not in repr(vars(caught.value))


# --- the gate


async def test_an_interface_that_does_not_sign_and_a_host_with_another_key(mesh: Topology, converged: Hosts) -> None:
    assert await verify(mesh, converged) == []
    for interface in converged["node2"].frr[INTERFACES]["interfaces"].values():
        interface["keychain"] = ""
    converged["node2"].on("sh -c *vtysh*sha256sum", "bb  -\n")
    found = await verify(mesh, converged)
    assert [(p.host, p.what) for p in found] == [
        ("node2", "OSPF packets on eth2 are not signed"),
        ("node2", "OSPF packets on eth1 are not signed"),
        ("node2", "the OSPF authentication key differs from the key of the other hosts"),
    ]
    assert found[-1].expected == "the key that node1, node3 use"
