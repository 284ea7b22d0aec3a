"""Each rule by which a host counts as lost, is fenced, and gives up its instances, at its exact limit."""

import json
from dataclasses import replace
from types import SimpleNamespace

import pytest

from meshctl.agent import database, fencing, verdict
from meshctl.agent.database import EVACUATED, NORMAL
from meshctl.agent.fencing import KEYS
from meshctl.agent.healing import facts, takeover
from meshctl.agent.healing.facts import DAY, FLAPS, HealingRecord, Member, Storage
from meshctl.agent.healing.lease import PRECEDENCE, Lease
from meshctl.agent.healing.states import Phase
from meshctl.agent.healing.takeover import BOOTING, BUSY, CONFIRMED, Takeover
from meshctl.agent.healing.watch import STALE, Watch
from meshctl.agent.instances import inventory, moving
from meshctl.agent.instances.inventory import Instance, Inventory
from meshctl.agent.verdict import SILENCE
from tests.fakes.system import SimulatedSystem

ADDRESS, LAN = "10.50.1.3", "192.0.2.3"
LOST = Member("node3", 3, f"{ADDRESS}:8443", NORMAL, silence=1000, threshold=20)
OUT = replace(LOST, state=EVACUATED)


def storage_with(record=None, *, fenced=False, osds=(), keys=()):
    stored = {f"{KEYS}node3": record.store_command("node3")["val"]} if record else {}
    osdmap = {"osds": list(osds), "blocklist": [fencing.whole_host(ADDRESS)] if fenced else []}
    buckets = [{"name": "node3", "children": [3]}, {"name": "node1", "children": [1]}]
    return Storage(osdmap, stored | dict(keys), {"nodes": buckets})


class Host(SimulatedSystem):
    """node1 with the parts of its healing agent. `web` has run on node3, and `done` lists what is asked and changed."""

    holder, is_declared, answering = "node1", False, ()

    def __init__(self):
        super().__init__()
        self.done, self.stored = [], []
        self.web = Instance(1, "web", "default", "node3", running=True)
        self.members = {name: inventory.Member(name) for name in ("node1", "node2", "node3")}
        self.watch = Watch(self)
        self.watch.next_check()
        self.lease = Lease(self, self.watch, "node1")
        self.takeover = Takeover(self, self.watch, self.lease, 0, {"node3": LAN})
        self.takeover.met.add("node3")
        self.takeover.restarts = SimpleNamespace(starts=SimpleNamespace(hosts={}), begin_due=self._begin_due)

    def _begin_due(self, orphans, _found):
        self.done.extend(f"start {orphan.instance}" for orphan in orphans)

    def read_inventory(self):
        self.done.append("inventory")
        return Inventory([self.web, Instance(2, "stopped", "default", "node3")], self.members)

    def sql(self, *statements):
        if statements == (database.mark_evacuated(3),):
            self.done.append("evacuate")
        else:
            self.done.append("claim" if len(statements) > 1 else "release")
        return [[], [(self.holder,)]]

    def ceph(self, command):
        self.stored.append((command["key"], json.loads(command["val"])))

    def reaches(self, address):
        return address in self.answering

    def next_check(self, seconds):
        self.sleep(seconds)
        self.watch.next_check()

    def is_lost_after(self, seconds, member=LOST, storage=None):
        self.takeover._lost(member, storage or storage_with())
        self.next_check(seconds)
        return self.takeover._lost(member, storage or storage_with())

    def step(self, member, storage, started=(), *, has_lease=True):
        """Take a step for a member whose loss is confirmed, and return whether another one follows at once."""
        self.is_declared = True
        if has_lease:
            self.lease.claim(["node1"])
        self.done.clear()
        return self.takeover.step([member], ["node1"], storage, set(started))


@pytest.fixture
def host(monkeypatch):
    monkeypatch.setattr(moving, "read_inventory", Host.read_inventory)
    monkeypatch.setattr(verdict, "names", lambda host, _name: host.is_declared)
    return Host()


@pytest.fixture
def fences(host, monkeypatch):
    monkeypatch.setattr(fencing, "fence", lambda _system, address, _confirm: host.done.append(f"fence {address}"))


def test_a_member_serves_only_while_it_is_online_and_not_evacuated():
    online = replace(LOST, silence=19)
    assert [one.serves for one in (online, replace(LOST, silence=20), replace(online, state=EVACUATED))] == [1, 0, 0]


def test_a_host_without_a_record_is_not_out_and_flaps_at_its_third_loss():
    assert (storage_with().record("node3"), storage_with().last_alive("node3")) == (HealingRecord(), 0)
    assert [HealingRecord(losses=(1,) * count).flaps for count in (FLAPS - 1, FLAPS)] == [False, True]


def test_the_osds_of_a_host_are_known_by_its_address_or_its_bucket():
    addresses = {1: "10.50.1.1", 2: ADDRESS, 3: "10.50.9.9", 4: f"{ADDRESS}0"}
    osds = [{"osd": osd, "public_addr": f"{address}:6800/1"} for osd, address in addresses.items()]
    assert [osd["osd"] for osd in storage_with(osds=osds).osds(LOST)] == [2, 3]


@pytest.mark.parametrize(
    ("member", "is_lost"),
    [
        (replace(LOST, silence=SILENCE), True),
        (replace(LOST, silence=SILENCE - 1), False),
        (replace(LOST, threshold=2000), False),
    ],
)
def test_a_member_is_lost_only_if_it_is_offline_and_has_been_silent_for_long_enough(host, member, is_lost):
    assert host.is_lost_after(CONFIRMED, member) is is_lost


def test_a_member_whose_osd_is_up_or_whose_agent_reports_is_not_lost(host):
    assert not host.is_lost_after(CONFIRMED, storage=storage_with(osds=[{"osd": 3, "up": 1, "public_addr": ""}]))
    assert not host.is_lost_after(CONFIRMED, storage=storage_with(keys={f"{KEYS}node3/alive": str(host.now)}))


@pytest.mark.parametrize(
    ("is_met", "member", "fenced", "seconds"),
    [
        (True, LOST, False, CONFIRMED),
        (False, OUT, True, CONFIRMED),
        (False, OUT, False, BOOTING),
        (False, LOST, True, BOOTING),
    ],
)
def test_a_member_that_may_be_booting_gets_more_time(host, is_met, member, fenced, seconds):
    if not is_met:
        host.takeover.met.clear()
    assert not host.is_lost_after(seconds - 1, member, storage_with(fenced=fenced))
    assert host.is_lost_after(1, member, storage_with(fenced=fenced))


def test_the_verdict_of_the_route_watch_lasts_but_counts_only_for_a_member_that_was_seen(host):
    host.is_declared, host.answering = True, [ADDRESS]
    member = replace(LOST, silence=SILENCE)
    assert host.takeover._lost(member, storage_with())
    host.is_declared = False
    host.next_check(1)
    assert host.takeover._lost(member, storage_with())
    host.takeover.met.clear()
    host.is_declared = True
    assert not host.takeover._lost(member, storage_with())


@pytest.mark.parametrize(
    ("answering", "silence", "record", "is_lost"),
    [
        ([ADDRESS], BUSY * SILENCE - 1, None, False),
        ([LAN], BUSY * SILENCE - 1, None, False),
        ([], BUSY * SILENCE - 1, None, True),
        ([ADDRESS], BUSY * SILENCE, None, True),
        ([ADDRESS], BUSY * SILENCE - 1, HealingRecord(out=True), True),
    ],
)
def test_a_member_that_answers_pings_gets_more_time_unless_its_takeover_has_begun(
    host, answering, silence, record, is_lost
):
    host.answering = answering
    assert host.is_lost_after(CONFIRMED, replace(LOST, silence=silence), storage_with(record)) is is_lost


@pytest.mark.parametrize(
    ("member", "record", "fenced", "phase"),
    [
        (LOST, None, False, Phase.LOST),
        (LOST, None, True, Phase.LOST),
        (OUT, None, True, Phase.ABSENT),
        (OUT, HealingRecord(out=True), False, Phase.LOST),
        (OUT, HealingRecord(out=True), True, Phase.OUT),
        (replace(OUT, silence=0), HealingRecord(out=True), True, Phase.ABSENT),
    ],
)
def test_a_member_is_out_only_when_healing_has_evacuated_and_fenced_it(host, member, record, fenced, phase):
    host.is_declared = True
    assert host.takeover._phase(member, storage_with(record, fenced=fenced)) is phase


@pytest.mark.usefixtures("fences")
def test_a_new_holder_of_the_lease_reads_the_state_again_before_it_fences(host):
    assert (host.step(LOST, storage_with(), has_lease=False), host.done) == (True, ["inventory", "claim"])
    assert (host.step(LOST, storage_with()), host.done[2:]) == (True, ["evacuate", f"fence {ADDRESS}"])
    assert host.stored == [(f"{KEYS}node3", {"out": True, "losses": [host.now], "starting": [1]})]


@pytest.mark.usefixtures("fences")
def test_an_agent_that_has_lost_the_lease_does_not_fence(host):
    host.lease.claim(["node1"])
    host.holder = "node2"
    assert (host.step(LOST, storage_with(), has_lease=False), host.done[2:]) == (False, [])


def test_the_lease_is_released_when_nothing_is_left_to_do(host):
    finished = storage_with(HealingRecord(out=True), fenced=True)
    assert (host.step(replace(OUT, silence=0), finished), host.done) == (False, ["release"])
    host.web.running = False
    assert (host.step(OUT, finished), host.done) == (False, ["inventory", "release"])
    assert (host.step(LOST, storage_with()), host.done) == (False, ["inventory", "release"])
    assert (host.step(OUT, finished, has_lease=False), host.done) == (False, ["inventory"])
    host.takeover.restarts.starts.hosts = {1: "node2"}
    assert (host.step(OUT, finished), host.done) == (False, ["inventory"])


@pytest.mark.usefixtures("fences")
def test_an_instance_that_appears_on_a_fenced_member_is_added_to_its_record(host):
    storage = storage_with(HealingRecord(out=True, losses=(5,), starting=(7,)), fenced=True)
    assert host.step(OUT, storage)
    ((_, record),) = host.stored
    assert (sorted(record["starting"]), record["losses"]) == ([1, 7], [5])


@pytest.mark.usefixtures("fences")
def test_a_member_that_is_not_lost_keeps_an_instance_that_appears_on_it(host):
    storage = storage_with(HealingRecord(out=True, starting=(7,)), fenced=True)
    assert (host.step(replace(OUT, silence=0), storage), host.stored) == (False, [])


WAITING = HealingRecord(out=True, starting=(1,))


def test_an_instance_of_a_fenced_member_is_started_until_that_has_succeeded(host):
    assert (host.step(OUT, storage_with(WAITING, fenced=True)), host.done[2:], host.stored) == (
        False,
        ["start web"],
        [],
    )
    host.step(OUT, storage_with(WAITING, fenced=True), started=[1])
    assert (host.done[2:], host.stored) == ([], [(f"{KEYS}node3", {"out": True, "losses": [], "starting": []})])


@pytest.mark.parametrize(
    ("member", "place", "obstacle", "is_started"),
    [
        (replace(OUT, silence=0), "node3", "", False),
        (replace(OUT, silence=0), "node2", "", True),
        (OUT, "node2", "node2 is offline", False),
        (OUT, "node3", "a run has reserved it", False),
    ],
)
def test_an_instance_is_started_only_from_a_fenced_member_or_on_one_in_service(
    host, member, place, obstacle, is_started
):
    host.web.member = place
    host.members["node2"].online = obstacle != "node2 is offline"
    host.locked = obstacle == "a run has reserved it"
    host.step(member, storage_with(WAITING, fenced=True))
    assert ("start web" in host.done) is is_started


def test_an_instance_that_healing_has_yet_to_start_is_healed_again(host):
    host.web.running = False
    assert takeover._instances_to_heal(LOST, storage_with(WAITING), host.read_inventory()) == [host.web]


@pytest.mark.usefixtures("fences")
@pytest.mark.parametrize(("member", "out", "is_new"), [(OUT, True, False), (LOST, True, True), (OUT, False, True)])
def test_each_loss_counts_once_and_for_a_day(host, member, out, is_new):
    losses = [host.now - age for age in (DAY, DAY - 1, SILENCE + 1, SILENCE)]
    host.takeover._fence(member, HealingRecord(out, tuple(losses)), [])
    assert host.stored[0][1]["losses"] == ([*losses[1:3], host.now] if is_new else losses)


@pytest.mark.parametrize(
    ("member", "out", "is_fenced"),
    [
        (OUT, True, True),
        (None, True, False),
        (replace(OUT, silence=0), True, False),
        (LOST, True, False),
        (OUT, False, False),
    ],
)
def test_a_member_that_has_returned_meanwhile_is_not_fenced(host, monkeypatch, member, out, is_fenced):
    monkeypatch.setattr(facts, "members", lambda _system: {"node3": member} if member else {})
    monkeypatch.setattr(facts, "storage", lambda _system: storage_with(HealingRecord(out=out)))
    monkeypatch.setattr(fencing, "_cephfs_clients", lambda _system, _address: [])
    host.ceph = lambda command: host.done.append(command["prefix"])
    if is_fenced:
        host.takeover._fence(LOST, HealingRecord(), [])
    else:
        with pytest.raises(OSError, match="has returned or was removed"):
            host.takeover._fence(LOST, HealingRecord(), [])
    assert ("osd blocklist" in host.done) is is_fenced


def test_what_was_read_is_stale_after_twenty_seconds(host):
    host.sleep(STALE)
    host.watch.require_fresh_state()
    host.sleep(1)
    host.watch.require_fresh_state(host.now)
    with pytest.raises(OSError, match="took too long"):
        host.watch.require_fresh_state()


def test_the_lease_is_held_only_while_its_renewal_is_fresh(host):
    assert (host.lease.held, host.lease.claim(["node1"])) == (False, True)
    host.next_check(STALE + 1)
    assert not host.lease.held


def test_a_younger_member_claims_the_lease_late(host, caplog):
    claims = []
    for seconds in (PRECEDENCE - 1, 1, 1, 1, 1):
        claims.append(host.lease.claim(["node0", "node1"]))
        host.next_check(seconds)
    assert claims == [False, False, True, True, True]
    assert caplog.messages == ["the agent on node0 has not acted, so this host heals in its place"]


def test_only_a_member_that_gets_the_lease_in_place_of_another_says_so(host, caplog):
    host.holder = "node0"
    for _ in range(2):
        host.lease.claim(["node0", "node1"])
        host.next_check(PRECEDENCE)
    host.holder = "node1"
    assert (host.lease.claim(["node1", "node2"]), caplog.messages) == (True, [])


class Monitors(SimulatedSystem):
    """Ceph with a metadata server on each host. Those in `silent` do not list their clients."""

    def __init__(self, silent=()):
        super().__init__()
        self.silent, self.asked, self.blocked = silent, [], []

    def ceph(self, command):
        if command["prefix"] == "osd blocklist":
            self.blocked.append(command["addr"])
        servers = {number: {"name": f"node{number}", "addr": f"10.50.1.{number}:6801/5"} for number in (1, 2, 3)}
        return [{"filesystems": [{"mdsmap": {"info": servers}}]}]

    def run(self, *argv, seconds):
        self.asked.append(server := argv[2])
        if server in self.silent:
            raise OSError("timed out")
        return json.dumps([{"entity": {"addr": {"addr": f"{one}:0", "nonce": 7}}} for one in (ADDRESS, f"{ADDRESS}0")])


def test_only_the_cephfs_clients_of_the_host_are_blocked_although_one_server_is_silent():
    fencing.fence(ceph := Monitors(silent=["mds.node1"]), ADDRESS)
    assert (ceph.asked, ceph.blocked) == (["mds.node1", "mds.node2"], [f"{ADDRESS}:0/7", f"{ADDRESS}:0/0"])
