"""Destroying a cluster: the order, what each role takes away, and what none of them touches."""

import json

import pytest

from meshctl.contract.cluster import Cluster
from meshctl.contract.removal import Removal
from meshctl.contract.role import Problem, Role
from meshctl.engine.abilities import offered, ordered
from meshctl.engine.discovery import roles_of
from meshctl.engine.plan import Plan
from meshctl.errors import HostError, RefusedError
from meshctl.host.base import Files, text
from meshctl.host.fake import FakeHost
from meshctl.host.managed import HEADER
from meshctl.operations.destroy import destroy_steps, holdings, remove_role_action
from meshctl.roles.system import hosts
from meshctl.services.systemd.removal import erase, stop, withdraw
from meshctl.topology import Node
from tests.clusters import cluster_of
from tests.fakes.ceph import UUID
from tests.fakes.disk_facts import FINISHED, label, told
from tests.roles import golden

TRIANGLE = golden.topology("triangle")
NODE = TRIANGLE.nodes[0]
FSID = "25ba3556-bf5f-43b4-8b83-afb67ec1f63b"
EMPTY = "sh -c for pattern; do*"
THERE = "sh -c for path; do if*"
FATES = "sh -s -- fates *"


@pytest.fixture
def roles() -> list[Role]:
    return roles_of(TRIANGLE)


async def remove(role: str, host: FakeHost) -> None:
    await offered(role, Removal).remove(NODE, host, cluster_of(TRIANGLE, [host]))


def test_what_builds_on_a_layer_is_gone_from_every_host_before_the_layer_goes(roles: list[Role]) -> None:
    plan = Plan(destroy_steps(roles, TRIANGLE.nodes))
    for role in roles:
        for need in role.needs:
            for node in TRIANGLE.nodes:
                above, below = (f"{name}.remove@{node.name}" for name in (role.name, need))
                if above in plan.steps and below in plan.steps:
                    everywhere = {f"{role.name}.remove@{other.name}" for other in TRIANGLE.nodes}
                    assert everywhere <= plan.ancestors(below), (role.name, need)
    assert plan.order()[-1].id == "traces.verify"


def test_every_role_that_renders_files_is_removed(roles: list[Role]) -> None:
    plan = Plan(destroy_steps(roles, TRIANGLE.nodes))
    for role in roles:
        rendered = role.render(NODE)
        assert (f"{role.name}.remove@node1" in plan.steps) is bool(rendered or offered(role.name, Removal))


def test_roles_come_after_what_they_need(roles: list[Role]) -> None:
    order = [role.name for role, _ in ordered(roles, Removal)]
    for role in roles:
        assert all(order.index(need) < order.index(role.name) for need in role.needs)
    assert order.index("incus") > max(order.index("ovn"), order.index("ceph_osd"))


async def test_only_what_exists_is_removed_and_only_what_runs_is_stopped() -> None:
    host = (
        FakeHost()
        .on(THERE, "/etc/a\n")
        .on(
            "systemctl show *",
            "Id=a.service\nActiveState=active\nUnitFileState=enabled\n\nId=b.service\nActiveState=inactive\nUnitFileState=disabled\n",
        )
    )
    host.on("rm *").on("systemctl stop *").on("systemctl disable *")
    await erase(host, "/etc/a", "/etc/b", reason="why")
    await stop(host, "a.service", "b.service", reason="why")
    assert host.ran == [
        "rm -rf --one-file-system -- /etc/a",
        "systemctl stop -- a.service",
        "systemctl disable -- a.service",
    ]
    host.on(THERE, "").on("systemctl show *", "Id=a.service\nActiveState=inactive\nUnitFileState=disabled\n")
    host.ran.clear()
    await erase(host, "/etc/a", reason="why")
    await stop(host, "a.service", reason="why")
    assert host.ran == []


@pytest.mark.parametrize(
    ("content", "unread", "restarts"),
    [("Size=1\n", "", True), ("", "/etc/a/meshctl.conf", True), ("", "", False)],
    ids=["first run", "killed before the restart", "killed after it"],
)
async def test_a_daemon_forgets_a_file_before_it_is_removed(content: str, unread: str, *, restarts: bool) -> None:
    path = "/etc/a/meshctl.conf"
    host = (
        FakeHost(files={path: text(f"# {HEADER}\n{content}")}).on(EMPTY, path).on(f"sh -c * a.service {path}", unread)
    )
    host.on("systemctl try-restart a.service").on(FATES, f"gone {path}\n").on("sh -s -- give_back *")
    await withdraw(host, path, "a.service", reason="why")
    assert host.ran == [*["systemctl try-restart a.service"] * restarts, f"sh -s -- give_back {path}"]
    assert host.files[path].content.decode() == f"# {HEADER}\n"


async def test_a_layer_without_a_removal_loses_its_files() -> None:
    path = "/etc/motd.d/meshctl"

    class Greeting(Role):
        name = "greeting"

        def render(self, node: Node) -> Files:
            return {path: text(node.name)}

        async def verify(self, cluster: Cluster) -> list[Problem]:
            return []

    host = FakeHost(files={path: text("node1")})
    host.on(f"sh -s -- fates ={path}", f"gone {path}\n").on(f"sh -s -- give_back ={path}", then=host.files.clear)
    await remove_role_action(Greeting(TRIANGLE), None)(NODE, host, cluster_of(TRIANGLE, [host]))
    assert host.files == {}


async def test_packages_get_their_files_back_and_owners_keep_theirs(roles: list[Role]) -> None:
    frr = next(role for role in roles if role.name == "frr")
    loader = next(path for path in frr.render(NODE) if "meshctl" in path)
    host = FakeHost().on(FATES, f"theirs /etc/frr/frr.conf\ngone /etc/frr/daemons\ngone {loader}\n")
    host.on(EMPTY).on("grep *", status=1).on("sh -s -- give_back *")
    cluster = cluster_of(TRIANGLE, [host])
    await remove_role_action(frr, offered("frr", Removal))(NODE, host, cluster)
    assert host.ran == [f"sh -s -- give_back {loader}"]
    assert host.written == ["/etc/frr/daemons"]


def test_every_file_of_a_package_that_is_replaced_has_something_to_come_back(roles: list[Role]) -> None:
    """Else a daemon can't start again on hosts of clusters that are older than the copies."""
    packages = {"/etc/frr/frr.conf", "/etc/frr/daemons", "/etc/default/ovn-central"}
    others = {"/etc/ceph/ceph.conf", "/etc/openvswitch/system-id.conf", "/etc/hostname"}  # no package has them
    rendered = {path for role in roles for path in role.render(NODE) if "meshctl" not in path}
    assert rendered == packages | others | {"/etc/lvm/lvmlocal.conf"}  # LVM works without it
    removals = [offered(role.name, Removal) for role in roles]
    assert {path for removal in removals if removal for path in removal.defaults()} == packages


async def test_an_incus_of_its_own_is_left_alone() -> None:
    host = FakeHost().on(EMPTY, "").on("systemctl show *")  # no cluster.crt
    incus = offered("incus", Removal)
    cluster = cluster_of(TRIANGLE, [host])
    await incus.remove(NODE, host, cluster)
    assert await incus.holdings(NODE, host, cluster) == []
    assert host.ran == []


@pytest.mark.parametrize(
    ("member", "ping"), [("192.0.2.9:8443", 1), ("[fd00::9]:8443", 2), ("other.lan:8443", 2), ("10.50.1.4:8443", 0)]
)
async def test_an_incus_with_an_unlisted_member_is_refused(member: str, ping: int) -> None:
    host = FakeHost().on(EMPTY, "/var/lib/incus/x\n").on("python3 *", f"10.50.1.1:8443\n{member}\n")
    host.on("systemctl show *").on("ping *", status=ping)
    with pytest.raises(RefusedError) as caught:
        await remove("incus", host)
    assert f"with {member}, which the topology does not list" in str(caught.value)
    assert "put them back into the topology" in caught.value.advice
    assert host.ran == []


@pytest.mark.parametrize("ping", [1, 2])
async def test_a_lost_member_does_not_prevent_the_removal(ping: int) -> None:
    host = FakeHost().on(EMPTY, "/var/lib/incus/x\n").on("python3 *", "10.50.1.1:8443\n10.50.1.4:8443\n")
    host.on("systemctl is-active *", "inactive\n" * 5, status=3).on("systemctl show *").on("pgrep *", status=1)
    host.on("ping * 10.50.1.4", status=ping).on("sh -c awk*").on("sh -c set -e*").on("rm *")
    host.on(THERE, "/var/lib/incus/cluster.crt\n")
    await remove("incus", host)
    assert host.ran[-1].endswith("/var/lib/incus/cluster.crt")


def test_incus_runs_everywhere_until_all_instances_are_stopped(roles: list[Role]) -> None:
    plan = Plan(destroy_steps(roles, TRIANGLE.nodes))
    for node in TRIANGLE.nodes:
        assert {f"incus.stop@{other.name}" for other in TRIANGLE.nodes} <= plan.ancestors(f"incus.remove@{node.name}")
        assert "healing.remove@node1" in plan.ancestors(f"incus.stop@{node.name}")


def host_with_instances() -> FakeHost:
    host = FakeHost().on(EMPTY, "/var/lib/incus/x\n").on("python3 *", "10.50.1.1:8443\n")
    return host.on("pgrep *", "77 [lxc monitor] /var/lib/incus/containers c1\n")


async def test_a_host_stops_its_own_instances_and_kills_those_that_do_not_shut_down() -> None:
    places = {"c1": ("node1", "Running"), "deaf": ("node1", "Running"), "off": ("node1", "Stopped")}
    places["far"] = ("node2", "Running")
    listed = [{"name": name, "project": "p", "location": at, "status": state} for name, (at, state) in places.items()]
    host = host_with_instances().on("incus query *", json.dumps(listed)).on("incus stop *")
    host.on("incus stop --project=p deaf --timeout=90", status=1)
    await offered("incus", Removal).stop_users(NODE, host, cluster_of(TRIANGLE, [host]))
    assert sorted(host.ran) == [
        "incus stop --project=p c1 --timeout=90",
        "incus stop --project=p deaf --force",
        "incus stop --project=p deaf --timeout=90",
    ]


async def test_an_incus_without_a_quorum_does_not_prevent_the_removal() -> None:
    host = host_with_instances().on("incus query *", status=1)
    await offered("incus", Removal).stop_users(NODE, host, cluster_of(TRIANGLE, [host]))
    assert host.ran == []


async def test_nothing_of_incus_is_removed_while_instances_run() -> None:
    host = FakeHost().on(EMPTY, "/var/lib/incus/x\n").on("python3 *", "10.50.1.1:8443\n")
    host.on("systemctl is-active *", "inactive\n" * 5, status=3).on("incus admin shutdown *").on("systemctl show *")
    host.on("pgrep *", "77 [lxc monitor] /var/lib/incus/containers c1\n")
    with pytest.raises(HostError, match=r"instances are still running.*c1") as caught:
        await remove("incus", host)
    assert "Reboot" in caught.value.advice
    assert not [line for line in host.ran if line.startswith("rm")]


def look(fsid: str) -> str:
    """What the look at /dev/sdb prints when an OSD of that cluster is on it."""
    return told("/dev/sdb", label(UUID.format(0), ceph_fsid=fsid, **FINISHED), signatures=["ceph_bluestore"])


@pytest.mark.parametrize(("fsid", "emptied"), [(FSID, True), ("0" * 8 + FSID[8:], False)])
async def test_only_disks_with_osds_of_this_cluster_are_emptied(fsid: str, *, emptied: bool) -> None:
    host = FakeHost().on("grep -E *", f"fsid = {FSID}\n").on("sh -s -- /dev/sdb", look(fsid)).on("systemctl show *", "")
    host.on("sh -c for at *").on("sh -c * wipe *").on(THERE, "")
    cluster = cluster_of(TRIANGLE, [host])
    osd = offered("ceph_osd", Removal)
    assert bool(await osd.holdings(NODE, host, cluster)) is emptied
    await osd.remove(NODE, host, cluster)
    assert any("/dev/sdb" in line for line in host.ran) is emptied


async def test_names_leave_etc_hosts_and_other_lines_stay() -> None:
    block = f"{hosts.BEGIN}\n10.50.1.1\tnode1\n{hosts.END}\n"
    names = f"127.0.0.1\tlocalhost\n\n{block}192.0.2.1\tprinter\n"
    host = FakeHost(files={"/etc/hosts": text(names)}).on(EMPTY, "").on(THERE, "").on(FATES)
    host.on("systemctl show *", "Id=meshctl-chrony.timer\nActiveState=active\n").on("systemctl stop *")
    await remove("system", host)
    assert "systemctl stop -- meshctl-chrony.timer" in host.ran
    assert host.files["/etc/hosts"].content == b"127.0.0.1\tlocalhost\n\n192.0.2.1\tprinter\n"


async def test_saved_standalone_databases_of_ovn_stay() -> None:
    host = (
        FakeHost()
        .on(EMPTY, "/x\n")
        .on("systemctl show *", "")
        .on("rm *")
        .on("ovs-vsctl --timeout=5 list-br", "br-int\nbr-mine\nincusovn1\n")
    )
    host.on(THERE, "/var/lib/ovn/ovnnb_db.db\n").on("ovs-vsctl --timeout=10 *")
    await remove("ovn", host)
    assert not [line for line in host.queried if "standalone-" in line]
    (told,) = [line for line in host.ran if line.startswith("ovs-vsctl")]
    assert "del-br br-int" in told
    assert "del-br incusovn1" in told
    assert "br-mine" not in told


async def test_holdings_are_told_for_every_host(roles: list[Role]) -> None:
    fakes = {}
    for node in TRIANGLE.nodes:
        host = fakes[node.name] = FakeHost(name=node.name).on(EMPTY, "").on(THERE, "").on("grep -E *", "")
        host.on("sh -s -- /dev/sdb", look(FSID)).on("grep *", "", status=1).on("sh -c exec grep *", "", status=1)
        host.on(FATES).on("sh -c sed -n *", "")
    held = await holdings(roles, cluster_of(TRIANGLE, fakes))
    assert held == {"node1": [], "node2": [], "node3": []}


async def test_bridges_of_the_owner_survive_an_open_vswitch_that_does_not_run() -> None:
    host = FakeHost().on(EMPTY, "/x\n").on("systemctl show *", "").on(THERE, "").on("ovs-vsctl --timeout=10 *")
    host.on("ovs-vsctl --timeout=5 list-br", status=1)
    listed = "br-int\nbr-mine\n"
    host.on("systemctl start openvswitch-switch.service", then=lambda: started(host, listed))
    await remove("ovn", host)
    assert "del-br br-int" in host.ran[-1]
    assert not [line for line in host.ran if line.startswith("rm") or "br-mine" in line]


def started(host: FakeHost, bridges: str) -> None:
    host.on("ovs-vsctl --timeout=5 list-br", bridges)
