"""A rotation replaces each of Ceph's keys once, and never one that a running client still needs."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from meshctl.agent.ceph_keys import STAGED
from meshctl.contract.upgrade import Daemons
from meshctl.errors import RefusedError, WaitError
from meshctl.operations.key_rotation import clients, daemons, interim, shared, state, steps
from meshctl.operations.key_rotation.state import ADMIN, INCUS, INTERIM, RECORD
from meshctl.operations.operation import Session
from meshctl.roles.ceph_config.role import INTERIM_KEYRING
from meshctl.services.ceph.key_types import NEW, OLD, new_key, type_of
from meshctl.services.systemd.units import Unit
from tests.clusters import cluster_of
from tests.fakes.keyed_cluster import ENTITIES, KeyedCeph, KeyedHost
from tests.roles import golden

TRIANGLE, FIVE = golden.topology("triangle"), golden.topology("five")
IMPORT = "ceph auth import -i STAGED"


@pytest.fixture
def ceph():
    return KeyedCeph()


@pytest.fixture
def notes():
    return []


def cluster_for(topology, ceph, **more):
    hosts = [KeyedHost(node.name, ceph=ceph, address=str(node.loopback)) for node in topology.nodes]
    return cluster_of(topology, hosts, **more)


@pytest.fixture
def cluster(ceph, notes):
    return cluster_for(TRIANGLE, ceph, note=notes.append)


@pytest.fixture(autouse=True)
def services(monkeypatch, ceph):
    """Replace the units, the files and the OSD map. A host installs its staged keys unless it is in `stuck`."""
    services = SimpleNamespace(commands={}, stuck=set())

    async def keep_running(host, _unit, files):
        (unit,) = files.values()
        services.commands[host.name] = unit.content.decode().partition("ExecStart=")[2].splitlines()[0].split()
        ceph.changes.append(f"stage {host.name}")

    async def present(host, path):
        return [path] if host.name in services.stuck else []

    async def remove(host, *paths, reason):
        ceph.changes.append(f"remove {paths[-1].replace(STAGED, 'STAGED')} on {host.name}")

    async def osds_of(node, _host, _cluster):
        return (int(node.name[-1]),)

    monkeypatch.setattr(shared, "keep_running", keep_running)
    monkeypatch.setattr(shared, "present", present)
    monkeypatch.setattr(shared.agent, "remove_service", remove)
    monkeypatch.setattr(interim, "erase", remove)
    monkeypatch.setattr(daemons.osd_outage, "osds_of", osds_of)
    return services


def address_of(cluster, name):
    return cluster.hosts[name].address


def replaced_since(before, ceph):
    return {entity for entity, key in ceph.secrets.items() if before.get(entity) != key}


def on_each_host(text):
    return [text.format(node.name) for node in TRIANGLE.nodes]


def test_the_new_type_is_used_only_when_all_daemons_support_it(ceph):
    assert ceph.keys().best_type == NEW
    assert replace(ceph.keys(), versions=("19.2.3", "19.2.4")).best_type == OLD
    assert replace(ceph.keys(), monmap={}).best_type == OLD


def test_the_record_of_an_earlier_release_is_understood(ceph):
    ceph.secrets, ceph.record = {"osd.1": "abc"}, {"osd.1": "ba7816bf8f01cfea"}
    assert ceph.keys().due == {"osd.1"}


async def test_an_interrupted_rotation_does_not_replace_a_key_twice(cluster, ceph):
    await state.record_due(cluster, await state.read_keys(cluster), ["osd.1", "osd.2"])
    ceph.secrets["osd.1"] = new_key()
    await state.record_due(cluster, await state.read_keys(cluster), ["osd.1", "osd.2"])
    assert (await state.read_keys(cluster)).due == {"osd.2"}
    assert ceph.changes == [f"config-key set {RECORD}"]


async def test_a_cipher_is_set_once_and_the_monitors_elect_before_the_next_step(cluster, ceph):
    ceph.monmap["auth_preferred_cipher"] = NEW
    await state.set_cipher(cluster, ceph.keys(), "auth_preferred_cipher")
    await state.set_cipher(cluster, replace(ceph.keys(), versions=("18", "19")), "auth_service_cipher")
    assert ceph.changes == []
    ceph.quorum = ("node1", "node2")
    with pytest.raises(WaitError, match="node3 is not in the quorum"):
        await state.set_cipher(cluster, ceph.keys(), "auth_service_cipher")
    assert ceph.changes == [f"ceph mon set auth_service_cipher {NEW}"]


async def test_only_lasting_sessions_and_kernels_hold_a_key(cluster, ceph):
    ceph.connect(INCUS, address_of(cluster, "node1"), listings=2)
    ceph.connect(INCUS, "[2001:db8::9]")
    ceph.connect(INCUS, "192.0.2.1", listings=1)
    ceph.connect(ADMIN, "192.0.2.2")
    cluster.hosts["node3"].kernel_users = {"incus"}
    assert await clients.holders(cluster, INCUS) == {"node1", "node3", "2001:db8::9"}
    assert ceph.sessions[-1][2] == 1000 - clients._SAMPLES


async def test_a_host_without_a_monitor_is_not_asked_for_sessions(ceph):
    cluster = cluster_for(five := with_three_voters(), ceph)
    await clients.holders(cluster, INCUS)
    asked = {name for name, host in cluster.hosts.items() if any("sessions" in line for line in host.queried)}
    assert asked == {node.name for node in five.voters}


def with_three_voters():
    return replace(FIVE, nodes=tuple(replace(node, voter=number < 3) for number, node in enumerate(FIVE.nodes)))


async def test_each_client_that_would_be_locked_out_is_named(cluster, ceph):
    cluster.hosts["node2"].kernel_users = {"admin", "incus"}
    ceph.pools = {"own": ("cephfs", {}), "remote": ("ceph", {"ceph.user.name": "incus"}), "local": ("zfs", {})}
    ceph.devices = {"direct": {"source": "cephfs:a/b"}, "local": {"source": "/srv", "ceph.user_name": "incus"}}
    named = "a disk of the instance web, the kernel of node2, the pool own"
    with pytest.raises(RefusedError, match=f"client.admin would lock out {named}$"):
        await clients.refuse_other_users(cluster, ADMIN)
    await clients.refuse_other_users(cluster, INCUS)


async def test_the_monitors_get_the_shared_keys_after_all_hosts_have_them(cluster, ceph):
    ceph.mark_due(*ENTITIES)
    before = dict(ceph.secrets)
    await shared.rotate(cluster, with_incus=True)
    assert replaced_since(before, ceph) == {ADMIN, INCUS, "mon.", "client.bootstrap-osd"}
    assert {type_of(ceph.secrets[entity]) for entity in replaced_since(before, ceph)} == {NEW}
    assert ceph.changes == [*on_each_host("stage {}"), IMPORT, *on_each_host("remove STAGED on {}")]
    staged = cluster.hosts["node3"].files[STAGED]
    assert (staged.mode, staged.secret, b'caps mon = "for client.incus"' in staged.content) == (0o600, True, True)


async def test_the_monitors_restart_one_after_the_other(ceph, services):
    ceph.mark_due(ADMIN)
    await shared.rotate(cluster_for(with_three_voters(), ceph), with_incus=False)
    assert [float(command[-1]) for command in services.commands.values()] == [10, 30, 50, 10, 10]


async def test_the_last_monitor_gets_two_minutes_for_its_restart(cluster, ceph, services):
    ceph.mark_due(ADMIN)
    await shared.rotate(cluster, with_incus=False)
    assert cluster.hosts["node3"].timeouts["the new keys"] >= float(services.commands["node3"][-1]) + 120


@pytest.mark.parametrize("user", ["program", "kernel"])
async def test_the_key_of_incus_is_not_replaced_while_it_is_in_use(cluster, ceph, user):
    ceph.mark_due(*ENTITIES)
    if user == "program":
        ceph.connect(INCUS, address_of(cluster, "node2"))
    else:
        cluster.hosts["node2"].kernel_users = {"incus"}
    with pytest.raises(WaitError, match="on node2 uses it"):
        await shared.rotate(cluster, with_incus=True)
    assert ceph.changes == []


@pytest.mark.parametrize(("with_incus", "due"), [(False, [ADMIN, INCUS]), (True, [ADMIN])])
async def test_the_key_of_incus_is_replaced_only_on_request_and_only_once(cluster, ceph, with_incus, due):
    ceph.mark_due(*due)
    before = dict(ceph.secrets)
    await shared.rotate(cluster, with_incus=with_incus)
    assert replaced_since(before, ceph) == {ADMIN, "mon.", "client.bootstrap-osd"}


async def test_incus_keeps_the_old_type_while_one_kernel_lacks_the_new_one(cluster, ceph):
    ceph.mark_due(*ENTITIES)
    cluster.hosts["node3"].has_new_kernel = False
    await shared.rotate(cluster, with_incus=True)
    assert (type_of(ceph.secrets[INCUS]), type_of(ceph.secrets[ADMIN])) == (OLD, NEW)


async def test_staged_keys_stay_until_every_host_has_installed_them(cluster, ceph, services):
    ceph.mark_due("osd.1")
    services.stuck = {"node3"}
    with pytest.raises(WaitError, match="has not finished"):
        await shared.rotate(cluster, with_incus=True)
    assert ceph.changes == []


async def test_a_new_run_waits_for_the_hosts_only_if_the_switch_has_begun(cluster, services):
    services.stuck = {"node3"}
    for host in cluster.hosts.values():
        host.on("sh -c grep *", status=1)
    await shared.finish_switch(cluster)
    cluster.hosts["node2"].on("sh -c grep *")
    with pytest.raises(WaitError, match="has not finished"):
        await shared.finish_switch(cluster)


async def test_the_interim_user_keeps_its_key_and_takes_over_only_the_pools_of_incus(cluster, ceph):
    ceph.pools = {"remote": ("ceph", {"ceph.user.name": "incus"}), "own": ("ceph", {"ceph.user.name": "owner"})}
    await interim.enter(cluster)
    assert ceph.changes[1:] == ["incus storage set remote ceph.user.name=incus-interim"]
    assert b'caps mon = "for client.incus"' in cluster.hosts["node3"].files[INTERIM_KEYRING].content
    before = dict(ceph.secrets)
    await interim.enter(cluster)
    assert (replaced_since(before, ceph), type_of(before[INTERIM])) == (set(), OLD)


async def test_the_interim_user_gets_a_key_of_its_own_that_the_same_kernels_support(cluster, ceph):
    ceph.secrets[INCUS] = new_key(NEW)
    await interim.enter(cluster)
    assert (type_of(ceph.secrets[INTERIM]), ceph.secrets[INTERIM] == ceph.secrets[INCUS]) == (NEW, False)


async def test_the_interim_user_is_not_deleted_while_it_is_in_use(cluster, ceph):
    ceph.secrets[INTERIM] = new_key()
    ceph.connect(INTERIM, address_of(cluster, "node2"))
    with pytest.raises(WaitError, match="on node2 uses it"):
        await interim.delete(cluster)
    ceph.sessions.clear()
    await interim.delete(cluster)
    assert ceph.changes == [*on_each_host(f"remove {INTERIM_KEYRING} on {{}}"), f"auth del {INTERIM}"]


@pytest.fixture
def rotate_daemons(monkeypatch, ceph):
    """Return a function that rotates the keys on node1, and returns what was done."""

    def noting(text):
        async def note(*_arguments):
            ceph.changes.append(text)

        return note

    async def stage(_host, argv, **_options):
        ceph.changes.append(f"stage {argv[-1]}")

    async def start_units(_host, *names, reason, restart):
        ceph.changes.append(f"systemctl {'restart' if restart else 'start'} {' '.join(names)}")

    async def units(_host, *names):
        return {name: Unit(name, "active" if name.startswith("ceph-mgr") else "inactive") for name in names}

    monkeypatch.setattr(daemons.agent, "call", stage)
    monkeypatch.setattr(daemons, "wait_for_gate", noting("gate"))
    monkeypatch.setattr(daemons, "start_units", start_units)
    monkeypatch.setattr(daemons, "units", units)
    monkeypatch.setattr(daemons.osd_outage, "set_maintenance", noting("maintenance"))
    monkeypatch.setattr(daemons.osd_machines, "drain", noting("stop machines"))
    monkeypatch.setattr(daemons.osd_machines, "restore", noting("start machines"))

    async def rotate(topology, *, vm_disks=(), can_restart=True):
        groups = [
            Daemons(kind, (f"ceph-{kind}@*.service",), (), "", noting(f"restart {kind}") if can_restart else None)
            for kind in ("mgr", "mds", "osd")
        ]
        provider = SimpleNamespace(role=None, offers=SimpleNamespace(daemons=groups))
        monkeypatch.setattr(daemons, "providers", lambda _roles, _kind: [provider])
        cluster = cluster_for(topology, ceph)
        await daemons.rotation([])(SimpleNamespace(name="node1", vm_disks=vm_disks), cluster.leader, cluster)
        return ceph.changes

    return rotate


async def test_a_daemon_gives_up_its_old_key_only_after_its_restart(rotate_daemons, ceph):
    ceph.mark_due(*ENTITIES)
    assert await rotate_daemons(TRIANGLE) == [
        *("stage mgr.node1", "restart mgr", "auth commit-pending mgr.node1", "gate"),
        *("stage osd.1", "restart osd", "auth commit-pending osd.1", "gate"),
    ]


async def test_a_host_with_several_osds_gets_time_for_each(rotate_daemons, ceph, monkeypatch):
    async def osds_of(*_arguments):
        return 1, 2

    async def stage(_host, _argv, *, reason, seconds):
        allowed.append(seconds)

    allowed = []
    monkeypatch.setattr(daemons.osd_outage, "osds_of", osds_of)
    monkeypatch.setattr(daemons.agent, "call", stage)
    ceph.mark_due(*ENTITIES)
    await rotate_daemons(TRIANGLE)
    for_one_manager, for_two_osds = allowed
    assert for_two_osds == 2 * for_one_manager


async def test_a_daemon_that_has_its_new_key_is_not_restarted(rotate_daemons, ceph):
    ceph.mark_due("mgr.node2", "osd.2")
    assert await rotate_daemons(TRIANGLE) == []


@pytest.mark.parametrize(
    ("topology", "how", "restarts"),
    [
        (TRIANGLE, {"vm_disks": ["/dev/sdb"]}, ["restart mgr", "maintenance", "stop machines", "start machines"]),
        (TRIANGLE, {"can_restart": False}, ["systemctl restart ceph-mgr@node1.service"]),
        (replace(TRIANGLE, nodes=TRIANGLE.nodes[:1]), {}, ["systemctl restart ceph-mgr@node1.service"]),
    ],
)
async def test_each_daemon_is_restarted_in_its_own_way_and_a_stopped_one_stays_so(
    rotate_daemons, ceph, topology, how, restarts
):
    ceph.mark_due(*ENTITIES)
    changes = await rotate_daemons(topology, **how)
    assert [change for change in changes if not change.startswith(("stage", "auth", "gate"))] == restarts


class Parts:
    """The executor of a rotation. It runs the steps that decide, names the others, and fails at the step `failing`."""

    def __init__(self, cluster, failing):
        self._cluster, self._failing, self.names = cluster, failing, []

    async def one(self, part):
        self.names.append(name := part[0].id.removesuffix("@node1"))
        if name in {"list keys", "interim user", "usual user", "finish keys"}:
            await part[0].do(self._cluster)
        return name != self._failing

    async def each(self, parts):
        return all([await self.one(part) for part in parts])


@pytest.fixture
def rotate(monkeypatch, cluster):
    """Return a function that runs a rotation, and returns the names of its parts."""

    async def do_nothing(*_arguments):
        return

    role = SimpleNamespace(prepare=do_nothing, apply=do_nothing)
    monkeypatch.setattr(steps, "CephConfigRole", lambda _topology: role)
    monkeypatch.setattr(steps, "with_healing", lambda step: step)
    monkeypatch.setattr(
        steps.reboot, "cycle", lambda _session, node: [steps.host_step(node, f"reboot {node.name}", do_nothing)]
    )

    async def run(*, everything, failing=""):
        parts = Parts(cluster, failing)
        await steps.Rotation(Session(cluster, [], bool), everything=everything).run(parts)
        return parts.names

    return run


WHOLE_ROTATION = [
    "list keys",
    "daemon keys",
    "interim user",
    "reboot node2@node2 for the interim user",
    "shared keys",
    "usual user",
    "reboot node3@node3 for the new key",
    "finish keys",
]


@pytest.mark.parametrize("failing", WHOLE_ROTATION)
async def test_the_hosts_that_hold_a_key_are_rebooted_and_a_failure_stops_the_rotation(rotate, cluster, ceph, failing):
    cluster.hosts["node2"].kernel_users = {"incus"}
    ceph.connect(INTERIM, address_of(cluster, "node3"), listings=4 * clients._SAMPLES)
    assert await rotate(everything=True, failing=failing) == WHOLE_ROTATION[: WHOLE_ROTATION.index(failing) + 1]
    assert ceph.keys().due == set(ENTITIES)


@pytest.mark.usefixtures("rotate")
@pytest.mark.parametrize(("failing", "due"), [("clean up", set()), ("daemon keys", set(ENTITIES))])
async def test_the_command_rotates_all_keys_unless_its_preparation_fails(monkeypatch, cluster, ceph, failing, due):
    parts = Parts(cluster, failing)
    parts.end = lambda: None
    monkeypatch.setattr(steps, "Parts", lambda _session, _parts: parts)
    monkeypatch.setattr(steps, "cleanup_steps", lambda _roles, _nodes: [SimpleNamespace(id="clean up")])
    for host in cluster.hosts.values():
        host.on("sh -c grep *", status=1)
    await steps.RotateKeys().run(Session(cluster, [], bool))
    assert ceph.keys().due == due


async def test_an_upgrade_replaces_only_old_keys_that_no_instance_uses(rotate, ceph, notes):
    ceph.secrets |= {"osd.2": new_key(NEW), "client.owner": new_key(), INTERIM: new_key()}
    ceph.mark_due(INCUS)
    assert await rotate(everything=False) == ["list keys", "daemon keys", "shared keys", "finish keys"]
    assert (ceph.keys().due, INTERIM in ceph.secrets) == (set(ENTITIES) - {"osd.2"}, True)
    assert [change for change in ceph.changes if "cipher" in change] == [
        f"ceph mon set auth_preferred_cipher {NEW}",
        f"ceph mon set auth_service_cipher {NEW}",
    ]
    assert "meshctl does not replace the keys of client.owner" in notes


async def test_an_upgrade_leaves_the_key_of_incus_out_of_its_record(rotate, ceph, notes):
    await rotate(everything=False, failing="daemon keys")
    assert (ceph.keys().due, notes) == (set(ENTITIES) - {INCUS}, [])


@pytest.mark.parametrize("reason", ["Ceph lacks the new type", "all keys have it"])
async def test_an_upgrade_without_a_better_key_changes_nothing(rotate, ceph, reason):
    if reason == "all keys have it":
        ceph.secrets = {entity: new_key(NEW) for entity in ENTITIES}
    else:
        ceph.monmap = {"min_mon_release": 16}
    assert (await rotate(everything=False), ceph.changes) == (["list keys"], [])


async def test_a_rotation_needs_pending_keys_but_not_the_new_type(rotate, ceph):
    ceph.monmap = {"min_mon_release": 16}
    with pytest.raises(RefusedError, match="needs Ceph 17"):
        await rotate(everything=True)
    ceph.monmap = {"min_mon_release": 17}
    assert "shared keys" in await rotate(everything=True)


@pytest.mark.parametrize("entity", [ADMIN, INCUS])
async def test_a_rotation_is_refused_before_its_first_change(rotate, ceph, entity):
    ceph.connect(entity, "192.0.2.9")
    with pytest.raises(RefusedError, match="would lock out 192"):
        await rotate(everything=True)
    assert ceph.changes == []


async def test_an_upgrade_is_not_refused_for_a_key_that_it_keeps(rotate, ceph):
    ceph.connect(INCUS, "192.0.2.9")
    assert "finish keys" in await rotate(everything=False)


def replace_all_keys(ceph):
    ceph.mark_due(*ENTITIES)
    ceph.secrets = {entity: new_key(NEW) for entity in (*ENTITIES, "mon.")}


@pytest.mark.parametrize("has_interim_user", [False, True])
async def test_a_resumed_rotation_does_only_what_is_left(rotate, ceph, notes, has_interim_user):
    replace_all_keys(ceph)
    if has_interim_user:
        ceph.secrets[INTERIM] = new_key(NEW)
    names = await rotate(everything=True)
    assert ("interim user" in names, "usual user" in names, INTERIM in ceph.secrets) == (False, has_interim_user, False)
    assert any(INTERIM_KEYRING in change for change in ceph.changes) == has_interim_user
    assert ceph.changes[-2:] == [f"ceph mon set auth_allowed_ciphers {NEW}", f"ceph config-key rm {RECORD}"]
    assert [note.split(",")[0] for note in notes] == ["this run resumed a rotation of Ceph's keys"]


@pytest.mark.parametrize("left", ["a key", "the interim user"])
async def test_the_record_stays_while_something_is_left(rotate, ceph, notes, left):
    replace_all_keys(ceph)
    if left == "a key":
        ceph.mark_due(INCUS)
    else:
        ceph.secrets[INTERIM] = new_key(NEW)
    await rotate(everything=False)
    assert (f"ceph config-key rm {RECORD}" in ceph.changes, notes[-1].startswith("finish the")) == (False, True)
