"""The ceph_config role against fake hosts."""

import base64
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

import pytest

from meshctl.contract.cluster import Cluster
from meshctl.errors import ConnectionLost, ParseError, RefusedError
from meshctl.host.base import Files
from meshctl.host.fake import Answer, FakeHost
from meshctl.roles.ceph_config import parse
from meshctl.roles.ceph_config.role import (
    ADMIN,
    FOUNDING_KEYRING,
    FOUNDING_MONMAP,
    INCUS,
    MGR_DROPIN,
    CephConfigRole,
)
from meshctl.services.ceph import CONF
from meshctl.services.ceph.fsid import fsid
from meshctl.topology import Topology
from tests.fakes.ceph import FSID, changes, plain
from tests.roles import golden
from tests.roles.applying import apply_role, changes_of_next_run

DATA = Path(__file__).parent / "data"
RELOAD = "systemctl show * ceph-mgr@*"


@dataclass
class Bare(FakeHost):
    """A host with Ceph's packages and nothing else. `dies_before` loses the connection at such a change."""

    dies_before: str = "never"

    def __post_init__(self) -> None:
        self.on("sh -c *store.db/CURRENT* sh /var/lib/ceph/mon/ceph-*", "absent\n")
        self.on(RELOAD, f"Id=ceph-mgr@{self.name}.service\nActiveState=inactive\nNeedDaemonReload=no\n")
        self.on("sh -c *auth-allowed-ciphers*", status=1).on("sh -c *libceph*", status=1)
        self.on("stat -c *", "", status=1)
        self.on("test -d /usr/share/ceph/mgr/__pycache__", status=1)
        self.on("install -d *", then=self._folders)
        self.on("sh -c *compileall*", then=lambda: self.on("test -d /usr/share/ceph/mgr/__pycache__"))
        self.on("ceph-mon --version", (DATA / "version.txt").read_text())
        monmap = base64.b64encode(f"monmap by {self.name}".encode()).decode()
        self.on("sh -c *monmaptool* --create *", monmap)
        self.on("sh -c *ceph-mon --mkfs*", then=self._store)

    def _folders(self) -> None:
        paths = ("/var/lib/ceph/meshctl", f"/var/lib/ceph/mgr/ceph-{self.name}")
        self.on("stat -c *", "".join(f"ceph:ceph 750 {path}\n" for path in paths))

    def _store(self) -> None:
        self.on("sh -c *store.db/CURRENT* sh /var/lib/ceph/mon/ceph-*", "complete\n")
        keys = parse.keyring(self.files[FOUNDING_KEYRING].content.decode())
        own = parse.render_keyring({"mon.": keys["mon."]}, {})
        self.files[f"/var/lib/ceph/mon/ceph-{self.name}/keyring"] = plain(own)

    def _lookup(self, argv: Sequence[str]) -> Answer:
        line = " ".join(argv)
        if self.dies_before in line and line in self.ran:
            raise ConnectionLost(self.name, "the controller was killed")
        if line.startswith("base64 "):
            file = self.files.get(FOUNDING_MONMAP)
            return Answer(base64.b64encode(file.content).decode()) if file else Answer("", 1, "No such file")
        return super()._lookup(argv)

    async def put(self, files: Files) -> frozenset[str]:
        if any(self.dies_before in path for path in files):
            raise ConnectionLost(self.name, "the controller was killed")
        return await super().put(files)


@pytest.fixture
def hosts(mesh: Topology) -> list[Bare]:
    return [Bare(name=node.name) for node in mesh.nodes]


def test_files_are_as_reviewed() -> None:
    cases = {name: golden.topology(name) for name in ("triangle", "five", "ring", "ipv6-only", "homelab-single")}
    golden.check(__file__, CephConfigRole, {**cases, "triangle-slow": golden.slowed("triangle", 2.5)})


async def test_all_hosts_become_one_cluster_and_a_second_run_changes_nothing(
    cluster: Cluster, hosts: list[Bare]
) -> None:
    role = await apply_role(CephConfigRole, cluster)
    fsids = {fsid(host.files[CONF].content.decode()) for host in hosts}
    assert len(fsids) == 1
    for path in (ADMIN, INCUS, FOUNDING_KEYRING, FOUNDING_MONMAP):
        assert len({host.files[path] for host in hosts}) == 1, path
        assert hosts[0].files[path].mode == 0o600
    assert hosts[2].files[FOUNDING_MONMAP].content == b"monmap by node1"
    assert sum("monmaptool" in line for line in changes(hosts)) == 1
    assert "--addv node3 [v2:10.50.1.3:3300]" in next(line for line in hosts[0].ran if "monmaptool" in line)
    assert await role.verify(cluster) == []
    assert all(MGR_DROPIN in host.files for host in hosts)
    assert await changes_of_next_run(CephConfigRole, cluster) == []


async def test_no_secret_is_in_a_command_line(cluster: Cluster, hosts: list[Bare]) -> None:
    await apply_role(CephConfigRole, cluster)
    keys = parse.keyring(hosts[0].files[FOUNDING_KEYRING].content.decode()).values()
    assert len(keys) == 7
    lines = [line for host in hosts for line in [*host.ran, *host.queried]]
    assert not [line for line in lines for key in keys if key in line]
    for path, file in hosts[0].files.items():
        assert file.secret == any(key.encode() in file.content for key in keys) or path.endswith("-node1/keyring")


@pytest.mark.parametrize(
    "moment", ["founding.keyring", "ceph.conf", "compileall", "monmaptool", "founding.monmap", "--mkfs", "install -d"]
)
@pytest.mark.parametrize("victim", [0, 1])
async def test_killed_anywhere_the_next_run_ends_at_one_cluster(
    cluster: Cluster, hosts: list[Bare], moment: str, victim: int
) -> None:
    hosts[victim].dies_before = moment
    if moment != "monmaptool" or victim == 0:
        with pytest.raises(ConnectionLost):
            await apply_role(CephConfigRole, cluster)
    before = {bytes(host.files[path].content) for host in hosts for path in [FOUNDING_KEYRING] if path in host.files}
    hosts[victim].dies_before = "never"
    role = await apply_role(CephConfigRole, cluster)
    assert await role.verify(cluster) == []
    after = {host.files[FOUNDING_KEYRING].content for host in hosts}
    assert len(after) == 1
    assert before <= after, "keys that were on a host already were replaced"


async def test_a_store_that_is_none_is_refused(cluster: Cluster, hosts: list[Bare]) -> None:
    hosts[1].on("sh -c *store.db/CURRENT* sh /var/lib/ceph/mon/ceph-*", "partial\n")
    with pytest.raises(
        RefusedError, match="/var/lib/ceph/mon/ceph-node2 is neither empty nor a complete monitor store"
    ):
        await apply_role(CephConfigRole, cluster)
    assert hosts[1].written == []


async def test_a_running_mgr_with_an_old_unit_file_means_reload(cluster: Cluster, hosts: list[Bare]) -> None:
    hosts[0].on(RELOAD, "Id=ceph-mgr@node1.service\nActiveState=active\nNeedDaemonReload=yes\n")
    hosts[0].on("systemctl daemon-reload")
    await apply_role(CephConfigRole, cluster)
    assert "systemctl daemon-reload" in hosts[0].ran


async def test_a_broken_keyring_is_an_error_without_its_text(cluster: Cluster, hosts: list[Bare]) -> None:
    hosts[0].files[ADMIN] = plain("key AQtopsecret")
    with pytest.raises(ParseError) as caught:
        await apply_role(CephConfigRole, cluster)
    assert "topsecret" not in str(caught.value)


async def test_verify_names_the_host_without_a_store_or_with_another_fsid(cluster: Cluster, hosts: list[Bare]) -> None:
    role = await apply_role(CephConfigRole, cluster)
    hosts[2].on("sh -c *store.db/CURRENT* sh /var/lib/ceph/mon/ceph-*", "absent\n")
    hosts[1].files[CONF] = plain(f"fsid = {FSID}\n")
    problems = await role.verify(cluster)
    assert ("node3", "the monitor has no store") in [(p.host, p.what) for p in problems]
    assert FSID in [p.seen for p in problems]
