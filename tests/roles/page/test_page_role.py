"""The hosts serve the status page with a hashed password, and leave an owner's nginx alone."""

import pytest

from meshctl.errors import RefusedError
from meshctl.host.base import text
from meshctl.roles.page import files, packages
from meshctl.roles.page.role import PageRole
from meshctl.roles.pki import names
from meshctl.services import tls
from meshctl.services.page_server import UNIT
from meshctl.topology import TopologyError, loads
from tests.clusters import cluster_of
from tests.roles import golden

PASSWORD = "correct horse battery"  # noqa: S105
PAGE = "monitoring: {page: {secret: password}}\n"
RESTART = f"systemctl restart {UNIT}"
DISABLE = "systemctl disable nginx.service"


@pytest.fixture
def topology_with(tmp_path):
    (tmp_path / "password").write_text(f"{PASSWORD}\n")

    def load(lines=PAGE, example="triangle"):
        return loads((golden.TOPOLOGIES / f"{example}.yaml").read_text() + lines, tmp_path / "my.yaml")

    return load


def prepared(topology):
    """Return a cluster whose hosts have the packages, and whose servers answer correctly."""
    cluster = cluster_of(topology)
    for host in cluster.hosts.values():
        host.on("dpkg-query *", "nginx\tinstalled\tok\nlibjs-chart.js\tinstalled\tok\n").on("sh -c *").on("systemctl *")
        host.on("systemctl show *", f"Id={UNIT}\nActiveState=active\nUnitFileState=enabled\n")
        host.on("openssl passwd -6 -salt * -stdin", "$6$0123456789abcdef$hash\n").on("python3 *")
    return cluster


async def apply(cluster):
    await PageRole(cluster.topology).apply(cluster.topology.nodes[0], cluster.leader, cluster)
    return cluster.leader


def test_files_are_as_reviewed(topology_with):
    floating = topology_with(f"{PAGE}floating: 172.31.0.10\n")
    golden.check(__file__, PageRole, {"triangle": floating})


def test_a_witness_serves_nothing_and_no_host_does_without_the_key(topology_with):
    for topology, expected in ((topology_with(example="witness"), 2), (topology_with("monitoring: {}\n"), 0)):
        assert sum(bool(PageRole(topology).render(node)) for node in topology.nodes) == expected


def test_the_certificate_needs_the_addresses_of_the_page(topology_with):
    floating = "floating: {address: 172.31.0.10, names: [cluster.example.net]}\n"
    topology, without = topology_with(PAGE + floating), topology_with(floating)
    assert {"172.31.0.11", "172.31.0.10", "cluster.example.net"} <= set(
        map(str, names.host_names(topology, topology.nodes[0]))
    )
    assert (names.https_servers(topology), names.https_servers(without)) == (list(topology.nodes), [])


async def test_the_hosts_get_only_a_hash_of_the_password(topology_with):
    host = await apply(prepared(topology_with()))
    assert (host.files[files.LOGIN].content, host.files[files.LOGIN].mode) == (
        b"admin:$6$0123456789abcdef$hash\n",
        0o600,
    )
    assert PASSWORD not in repr([host.queried, host.ran, [file.content for file in host.files.values()]])


async def test_later_runs_keep_the_salt_and_restart_the_server_only_for_a_new_certificate(topology_with):
    cluster = prepared(topology_with())
    await apply(cluster)
    host = await apply(cluster)
    assert "openssl passwd -6 -salt 0123456789abcdef -stdin" in host.queried
    assert (host.ran.count(RESTART), len(host.written)) == (1, 4)
    host.on(f"sh -c * {UNIT} {tls.HTTPS_CERTIFICATE} *", tls.HTTPS_KEY)
    await apply(cluster)
    assert host.ran[-2:] == [RESTART, RESTART]


@pytest.mark.parametrize("content", ["short", "x" * 300, "two\nlines of a password", None])
async def test_an_unusable_password_is_refused_before_any_change(topology_with, tmp_path, content):
    cluster = prepared(topology_with())
    (tmp_path / "password").unlink()
    if content:
        (tmp_path / "password").write_text(content)
    with pytest.raises(RefusedError, match=r"monitoring\.page\.secret"):
        await PageRole(cluster.topology).foresee(cluster)


@pytest.mark.parametrize("setting", ["user: 'a:b'", "port: 9483", "port: 22", "port: 6900"])
def test_a_user_or_port_that_cannot_work_is_refused(topology_with, setting):
    with pytest.raises(TopologyError):
        topology_with(f"monitoring: {{page: {{secret: password, {setting}}}}}\n")


@pytest.mark.parametrize("owner_has_nginx", [False, True])
async def test_only_an_nginx_that_meshctl_installs_is_disabled(topology_with, owner_has_nginx):
    cluster = prepared(topology_with())
    host = cluster.leader

    def finish():
        host.on("dpkg-query *", "nginx\tinstalled\tok\nlibjs-chart.js\tinstalled\tok\n")
        found = [path for path in (packages.PRESET, files.PROGRAM) if path in host.files or path == files.PROGRAM]
        host.on(f"sh -c * sh {packages.PRESET} {files.PROGRAM}", "\n".join(found))

    host.files["/etc/os-release"] = text("ID=debian\nVERSION_ID=13\n")
    host.on("dpkg-query *").on("sh -s -- -- *", then=finish).on("sh -s -- give_back *")
    host.on("sh -s -- fates *", f"gone {packages.PRESET}\n")
    host.on(f"sh -c * sh {files.PROGRAM}", files.PROGRAM if owner_has_nginx else "")
    await apply(cluster)
    expected = [] if owner_has_nginx else [DISABLE, f"sh -s -- give_back {packages.PRESET}"]
    assert host.ran[1:] == [*expected, RESTART]


async def test_the_gate_names_the_host_that_does_not_serve(topology_with):
    cluster = prepared(topology_with())
    assert await PageRole(cluster.topology).verify(cluster) == []
    cluster.hosts["node2"].on("python3 *", "Connection refused")
    (problem,) = await PageRole(cluster.topology).verify(cluster)
    assert (problem.host, problem.seen, problem.unit) == ("node2", "Connection refused", UNIT)
