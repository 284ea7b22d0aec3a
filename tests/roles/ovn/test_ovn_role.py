"""The ovn role against simulated hosts: first run, second run, killed runs, drift, and what it asks at its gate."""

import asyncio
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest

from meshctl.errors import CommandTimeout, ConnectionLost, HostsError, RefusedError
from meshctl.host.base import text
from meshctl.roles.ovn.role import OPTIONS, Ovn
from meshctl.topology import Topology
from tests.clusters import cluster_of
from tests.fakes.ovn_host import DROP_IN, OvnHost, World
from tests.roles import golden


class Lab:
    """A cluster of simulated hosts, and runs of the role against it."""

    def __init__(self, mesh: Topology) -> None:
        self.mesh = mesh
        self.world = World(mesh)
        self.hosts = {node.name: OvnHost(node.name, self.world) for node in mesh.nodes}
        self.cluster = cluster_of(mesh, self.hosts)

    async def run(self) -> list[str]:
        """Run the role on all hosts, and return the changes of this run."""
        for host in self.hosts.values():
            host.ran.clear()
            host.written.clear()
        role = Ovn(self.mesh)
        await role.prepare(self.cluster)
        async with asyncio.timeout(20), asyncio.TaskGroup() as tasks:
            for node in self.mesh.nodes:
                tasks.create_task(role.apply(node, self.hosts[node.name], self.cluster))
        return self.changes

    async def killed_after(self, changes: int) -> bool:
        """Run until the controller dies; False if it was done before."""
        self.world.changes_left = changes
        killed = False
        try:
            await self.run()
        except* ConnectionLost:
            killed = True
        self.world.changes_left = 10**6
        return killed

    @property
    def changes(self) -> list[str]:
        return [f"{name}: {what}" for name, host in self.hosts.items() for what in (*host.ran, *host.written)]

    def assert_done(self) -> None:
        names = {node.name for node in self.mesh.nodes}
        everywhere = "" if 4 in self.mesh.families else ":[::]"
        for letter, port in (("nb", 6641), ("sb", 6642)):
            assert set(self.world.members[letter]) == names
            assert self.world.targets[letter] == {f"pssl:{port}{everywhere}"}
        for name, host in self.hosts.items():
            assert host.active == {"nb", "sb", "northd", "controller", "openvswitch-switch", "ovs-vswitchd"}
            assert all(host.tls.values())
            assert host.ids["system-id"] == name
            assert host.ssl == ["/etc/ovn/pki/key.pem", "/etc/ovn/pki/cert.pem", "/etc/ovn/pki/ca.pem"]


@pytest.fixture
def lab() -> Lab:
    return Lab(golden.topology("triangle"))


def test_files_are_as_reviewed() -> None:
    golden.check(__file__, Ovn, ["triangle", "five", "ring", "dual", "ipv6-only", "homelab-single"])


@pytest.mark.parametrize("name", ["triangle", "five", "ipv6-only"])
async def test_the_first_run_copies_and_replaces_the_databases_and_the_second_changes_nothing(name: str) -> None:
    lab = Lab(golden.topology(name))
    await lab.run()
    lab.assert_done()
    for host in lab.hosts.values():
        copy = host.ran.index("cp -p /var/lib/ovn/ovnnb_db.db /var/lib/ovn/ovnnb_db.db.standalone-4711")
        assert copy < host.ran.index("mv -f /var/lib/ovn/ovnnb_db.db.draft /var/lib/ovn/ovnnb_db.db")
    assert await lab.run() == []


@pytest.mark.parametrize("name", ["node1", "node3"])
async def test_a_damaged_database_is_kept_aside_replaced_and_told(lab: Lab, name: str) -> None:
    lab.hosts[name].stores["nb"] = "damaged"
    notes: list[str] = []
    lab.cluster = replace(lab.cluster, note=notes.append)
    await lab.run()
    lab.assert_done()
    ran = lab.hosts[name].ran
    assert "cp -p /var/lib/ovn/ovnnb_db.db /var/lib/ovn/ovnnb_db.db.standalone-4711" in ran
    assert not any("create-cluster" in line and "ovnnb_db.db ssl" in line for line in ran), "nothing is made out of it"
    assert [note.split(" ")[:2] for note in notes] == [[f"{name}:", "/var/lib/ovn/ovnnb_db.db"]]
    assert await lab.run() == []


async def test_an_ovn_of_somebody_else_is_refused(lab: Lab) -> None:
    lab.hosts["node2"].files[OPTIONS] = text("# by hand\nOVN_CTL_OPTS=--db-nb-addr=192.0.2.1\n")
    lab.hosts["node3"].rows = ["my-network"]
    with pytest.raises(HostsError, match=r"node2: .*`OVN_CTL_OPTS=--db.*\n.*node3: .*: 1 logical switches") as caught:
        await lab.run()
    assert "mkdir -p /etc/systemd/system/ovn-northd.service.d && touch" in caught.value.advice
    assert lab.changes == []


async def test_founder_is_where_the_data_is(lab: Lab) -> None:
    lab.hosts["node3"].rows = ["my-network"]
    lab.hosts["node3"].files[DROP_IN] = text("")
    await lab.run()
    lab.assert_done()
    assert lab.world.members["nb"][0] == "node3"
    created = [line for line in lab.hosts["node3"].ran if "create-cluster" in line]
    assert "create-cluster /var/lib/ovn/ovnnb_db.db.draft /var/lib/ovn/ovnnb_db.db ssl:10.50.1.3:6643" in created[0]


async def test_without_a_database_the_schema_founds(lab: Lab) -> None:
    for host in lab.hosts.values():
        host.stores = {"nb": "absent", "sb": "absent"}
        host.active -= {"nb", "sb"}
    await lab.run()
    lab.assert_done()
    assert any("create-cluster" in line and "ovn-nb.ovsschema" in line for line in lab.hosts["node1"].ran)


@pytest.mark.parametrize("names", [["node1"], ["node1", "node2", "node3"]])
async def test_hosts_that_wait_for_each_other_since_a_boot_get_a_cluster(lab: Lab, names: list[str]) -> None:
    for name in names:
        lab.hosts[name].stores = {"nb": "joining", "sb": "joining"}
    await lab.run()
    lab.assert_done()
    assert any("create-cluster" in line and "ovn-nb.ovsschema" in line for line in lab.hosts["node1"].ran)


async def test_data_on_two_hosts_is_refused_before_any_change(lab: Lab) -> None:
    lab.hosts["node1"].rows = lab.hosts["node3"].rows = ["net"]
    for host in lab.hosts.values():
        host.files[DROP_IN] = text("")
    with pytest.raises(RefusedError, match="node3"):
        await lab.run()
    assert lab.changes == []


async def test_killed_anywhere_and_run_again() -> None:
    """The controller dies after every number of changes there is; the next run finishes, the one after is idle."""
    changes = 0
    while True:
        lab = Lab(golden.topology("triangle"))
        killed = await lab.killed_after(changes)
        await lab.run()
        lab.assert_done()
        assert await lab.run() == [], f"killed after {changes} changes"
        if not killed:
            break
        changes += 1
    assert changes > 40


async def test_host_that_lost_its_disk_joins_again(lab: Lab) -> None:
    await lab.run()
    host = lab.hosts["node1"]
    host.stores = {"nb": "absent", "sb": "absent"}
    host.active -= {"nb", "sb"}
    await lab.run()
    lab.assert_done()
    assert {letter: sorted(names) for letter, names in lab.world.members.items()} == {
        letter: ["node1", "node2", "node3"] for letter in ("nb", "sb")
    }, "the member that it was is struck out: it would count in every vote"
    assert any("join-cluster" in line and "ssl:10.50.1.2:6643" in line for line in host.ran)
    assert not any("create-cluster" in line for line in host.ran)


async def test_who_a_host_was_before_it_lost_its_database_is_struck_out(lab: Lab) -> None:
    """Its files were deleted, and ovn-ctl let it join by itself: raft counts both."""
    await lab.run()
    lab.world.former["nb"] = {"8b1f": "node2", "77aa": "node2"}
    await lab.run()
    kick = "ovs-appctl -t /var/run/ovn/ovnnb_db.ctl cluster/kick OVN_Northbound"
    assert lab.changes == [f"node2: {kick} 77aa", f"node2: {kick} 8b1f"]
    assert await lab.run() == []


async def test_stopped_server_is_started(lab: Lab) -> None:
    await lab.run()
    lab.hosts["node2"].active -= {"sb"}
    assert await lab.run() == ["node2: systemctl restart ovn-ovsdb-server-sb.service"]


async def test_listener_without_tls_is_taken_away_by_the_leader(lab: Lab) -> None:
    await lab.run()
    lab.world.targets["nb"].add("ptcp:6641")
    [change] = await lab.run()
    assert change.startswith("node1: ovn-nbctl")
    assert change.endswith("set-connection pssl:6641")


async def test_incus_is_marked_for_a_restart_only_if_open_vswitch_has_lost_its_database(lab: Lab) -> None:
    await lab.run()
    for host in lab.hosts.values():
        host.incus_connected = True
    lab.hosts["node3"].ids.clear()
    lab.hosts["node3"].on("touch *")
    await lab.run()
    assert [line for line in lab.changes if "touch" in line] == ["node3: touch /run/meshctl-incus-restart"]


async def test_drift_of_the_chassis(lab: Lab) -> None:
    await lab.run()
    host = lab.hosts["node3"]
    del host.files["/etc/openvswitch/system-id.conf"]
    host.ids["system-id"] = "bogus"
    host.active -= {"controller"}
    await lab.run()
    lab.assert_done()
    assert [line.split(" --")[0] for line in lab.changes] == [
        "node3: ovs-vsctl",
        "node3: systemctl restart ovn-controller.service",
        "node3: /etc/openvswitch/system-id.conf",
    ]


@pytest.mark.parametrize("dead", [{"openvswitch-switch", "ovs-vswitchd", "controller"}, {"ovs-vswitchd"}])
async def test_open_vswitch_that_does_not_run_is_started_first(lab: Lab, dead: set[str]) -> None:
    """Also where its database alone came up at boot."""
    lab.hosts["node2"].active -= dead
    await lab.run()
    lab.assert_done()
    ran = lab.hosts["node2"].ran
    start = ran.index("systemctl start openvswitch-switch.service ovs-vswitchd.service")
    assert start < next(i for i, line in enumerate(ran) if "set-ssl" in line)
    assert not any("openvswitch-switch" in line for line in lab.hosts["node1"].ran)


async def test_northd_is_never_stopped_by_a_unit_that_takes_the_databases_along(lab: Lab) -> None:
    await lab.run()
    host = lab.hosts["node1"]
    host.tls["northd"] = False
    del host.files[DROP_IN]
    host.stale = True
    await lab.run()
    lab.assert_done()
    assert host.ran == [
        "systemctl daemon-reload",
        "systemctl stop ovn-northd.service",
        "systemctl start ovn-northd.service",
    ]


# --- the gate's own questions (what follows from the answers is in test_ovn_judge.py)


def gate_answers(lab: Lab) -> None:
    data = Path(__file__).parent / "data"
    voters = (data / "status-node1.txt").read_text()
    for name, host in lab.hosts.items():
        text = voters if name == "node1" else (data / "status-node2.txt").read_text()
        host._simulate = lambda *_: None  # type: ignore[method-assign]
        host.on("ovs-appctl * OVN_Northbound", text)
        host.on("ovs-appctl * OVN_Southbound", text.replace("6643", "6644"))
        host.on('ovsdb-client * unix:/var/run/ovn/ovn?b_db.sock ?"_Server*', '[{"rows":[{"connected":true}]}]')
        host.on('ovsdb-client * ?"OVN_Southbound*', (data / "chassis.json").read_text())
        host.on("ovn-appctl * status", "Status: active\n" if name == "node1" else "Status: standby\n")
        host.on("ovn-appctl * connection-status", "connected\n")
        host.on("ovs-appctl * ovs-vswitchd version", "ovs-vswitchd (Open vSwitch) 3.5.0\n")
        host.on("ovs-vsctl * find Interface *", (data / "tunnels.json").read_text())
        host.on("sh -c *s_client* 6641 6643 6642 6644")
        host.on("ovsdb-tool schema-version *", "7.0.0\n").on("ovsdb-client * get-schema-version *", "7.0.0\n")


async def test_a_healthy_cluster_passes_only_if_its_chassis_can_be_listed(lab: Lab) -> None:
    gate_answers(lab)
    assert await Ovn(lab.mesh).verify(lab.cluster) == []
    lab.hosts["node1"].on('ovsdb-client * ?"OVN_Southbound*', status=1, stderr="timed out")
    found = await Ovn(lab.mesh).verify(lab.cluster)
    assert [(p.host, p.what, p.seen) for p in found] == [("node1", "southbound database", "no answer")]


async def test_port_without_tls_is_final(lab: Lab) -> None:
    gate_answers(lab)
    lab.hosts["node2"].on("sh -c *s_client* 6644", "plain 6641\nno-tls 6643\n")
    found = await Ovn(lab.mesh).verify(lab.cluster)
    assert {(p.host, p.what, p.seen, p.final) for p in found} == {
        ("node2", "OVN's port 6641", "answers without TLS", True),
        ("node2", "OVN's port 6643", "no TLS handshake", False),
    }


async def test_a_standby_northd_that_could_not_write_is_a_problem_unless_it_is_the_old_one(lab: Lab) -> None:
    gate_answers(lab)
    lab.hosts["node3"].on("ovsdb-tool schema-version *", "7.11.0\n").on("sh -s", "")
    found = await Ovn(lab.mesh).verify(lab.cluster)
    assert [(p.host, p.expected, p.seen) for p in found] == [
        ("node3", "the schemas 7.11.0 and 7.11.0", "7.0.0 and 7.0.0")
    ]
    lab.hosts["node3"].on("sh -s", "ovn-northd.service\n")  # The old process has outlived its package.
    assert await Ovn(lab.mesh).verify(lab.cluster) == []


async def test_a_newer_northd_waits_until_all_voters_have_its_schemas(lab: Lab) -> None:
    await lab.run()
    for name, running in (("node3", ["node1", "node2"]), ("node1", ["node2"])):
        lab.hosts[name].packaged_schema = "7.11.0"
        await lab.run()
        assert [name for name, host in lab.hosts.items() if "northd" in host.active] == running
        assert lab.hosts[name].masked
        assert lab.world.schemas == {"nb": "7.0.0", "sb": "7.0.0"}
        assert await lab.run() == []
    lab.hosts["node2"].packaged_schema = "7.11.0"
    await lab.run()
    assert lab.world.schemas == {"nb": "7.11.0", "sb": "7.11.0"}
    lab.assert_done()


async def test_each_silent_server_of_each_host_is_named(lab: Lab) -> None:
    gate_answers(lab)
    for name in ("node2", "node3"):
        lab.hosts[name].on("ovs-appctl * cluster/status *", then=hanging(name))
    found = await Ovn(lab.mesh).verify(lab.cluster)
    assert [(p.host, p.what) for p in found if p.seen == "no answer"] == [
        ("node2", "OVN_Northbound server"),
        ("node3", "OVN_Northbound server"),
        ("node2", "OVN_Southbound server"),
        ("node3", "OVN_Southbound server"),
    ]


async def test_a_server_that_answers_late_is_asked_again(lab: Lab) -> None:
    host, late = lab.hosts["node2"], [hanging("node2")] * 3
    simulated = host._status

    def status(argv: list[str]) -> str:
        if late:
            late.pop()()
        return simulated(argv)

    host._status = status  # type: ignore[method-assign]
    await lab.run()
    lab.assert_done()
    assert not late


def hanging(host: str) -> Callable[[], None]:
    def hang() -> None:
        raise CommandTimeout(host, ["ovs-appctl"], 5)

    return hang


async def test_dead_daemons_are_problems_not_crashes(lab: Lab) -> None:
    gate_answers(lab)
    for pattern in ("ovs-appctl *", "ovsdb-client *", "ovn-appctl *"):
        lab.hosts["node3"].on(pattern, status=1, stderr="cannot connect")
    northd = "Id=ovn-northd.service\nActiveState=inactive\nUnitFileState={}\n"
    lab.hosts["node3"].on("systemctl show *", northd.format("static"))
    found = await Ovn(lab.mesh).verify(lab.cluster)
    assert {p.what for p in found if p.host == "node3"} == {
        "OVN_Northbound server",
        "OVN_Southbound server",
        "ovn-northd",
        "ovn-controller",
        "ovs-vswitchd",
    }
    lab.hosts["node3"].on("systemctl show *", northd.format("masked"))
    found = await Ovn(lab.mesh).verify(lab.cluster)
    assert "ovn-northd" not in {p.what for p in found if p.host == "node3"}, "an upgrade has masked it"


async def test_a_draft_goes_when_the_host_has_joined_without_it(lab: Lab) -> None:
    """It lost its power before the draft was in place, and ovn-ctl joined the cluster at boot."""
    await lab.run()
    draft = "/var/lib/ovn/ovnnb_db.db.draft"
    lab.hosts["node3"].drafts[draft] = "join-cluster"
    assert await lab.run() == [f"node3: rm -rf --one-file-system -- {draft}"]
    lab.assert_done()
