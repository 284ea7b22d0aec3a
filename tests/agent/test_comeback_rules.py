"""The conditions under which a fenced host returns to service, and takes its virtual machines back."""

import pytest

from meshctl.agent.healing import facts
from meshctl.agent.healing.comeback import HEALTHY_SECONDS, Comeback
from meshctl.agent.healing.facts import DAY, HealingRecord
from meshctl.agent.healing.states import HealingState
from meshctl.agent.healing.watch import Watch
from meshctl.agent.instances import marks
from tests.fakes.healing_world import World

ONE_LOSS, THREE_LOSSES = HealingRecord(out=True, losses=(1,)), HealingRecord(out=True, losses=(1, 2, 3))
EVACUATE, SILENCE = (
    "UPDATE nodes SET state = 2 WHERE id = {}",
    "UPDATE nodes SET heartbeat = '2000-01-01' WHERE id = {}",
)


class ReturningHost(World):
    """node3 after healing has evacuated it. Its virtual machine `vm` runs on node1."""

    def __init__(self):
        super().__init__()
        self.quorum, self.osd_in = ["node3"], 1
        self.sql(EVACUATE.format(3), "UPDATE instances SET node_id = 2")
        self.add("vm", "node1", vm=True, config={marks.ORIGIN: "node3", "limits.memory": "4GiB"})
        self.memory(node1=16, node2=16, node3=16)
        self.ceph(ONE_LOSS.store_command("node3"))
        self.watch = Watch(self)
        self.comeback = Comeback(self, self.watch, "10.50.1.3")

    def osds(self):
        return [osd | {"in": self.osd_in} for osd in super().osds()]

    def ceph(self, *commands):
        answers = super().ceph(*commands)
        for command, answer in zip(commands, answers, strict=True):
            if command["prefix"] == "status":
                answer["quorum_names"] = self.quorum
        return answers

    def check_after(self, seconds):
        self.sleep(seconds)
        self.watch.next_check()
        return self.comeback.restore(facts.members(self)["node3"], facts.storage(self))

    def returns(self):
        self.check_after(0)
        return self.check_after(HEALTHY_SECONDS).state == HealingState.WATCHING

    @property
    def record(self):
        return facts.storage(self).record("node3")


@pytest.fixture
def host():
    return ReturningHost()


def test_a_healthy_host_returns_takes_its_machine_back_and_remembers_the_loss(host):
    assert host.returns()
    assert (host.done, host.record) == (["map", "restore", "vm live to node3"], HealingRecord(losses=(1,)))


@pytest.mark.parametrize(
    "fault", [{"osd_up": False}, {"quorum": ["node1", "node2"]}, {"groups": "undersized+peered"}], ids=str
)
def test_a_host_waits_for_ceph(host, fault):
    vars(host).update(fault)
    assert (host.returns(), host.done) == (False, [])


def test_a_host_waits_until_incus_receives_its_heartbeats(host):
    host.sql(SILENCE.format(3))
    assert (host.returns(), host.done) == (False, [])


def test_a_host_does_not_wait_for_an_osd_that_is_out(host):
    host.osd_up, host.osd_in = False, 0
    assert host.returns()


def test_a_failed_return_is_tried_again_after_four_times_the_wait(host):
    host.failing = {"restore"}
    with pytest.raises(OSError, match="restore"):
        host.returns()
    host.failing = set()
    assert host.check_after(3 * HEALTHY_SECONDS - 1).state == HealingState.RETURNING
    assert host.check_after(1).state == HealingState.WATCHING


def test_a_flapping_host_returns_after_a_day_and_its_losses_are_forgotten(host):
    host.ceph(THREE_LOSSES.store_command("node3"))
    assert host.check_after(DAY - 1).state == HealingState.FLAPPING
    host.sleep(1)
    assert (host.returns(), host.record) == (True, HealingRecord())


def test_a_flapping_host_that_the_operator_has_restored_is_not_restored_again(host):
    host.ceph(THREE_LOSSES.store_command("node3"))
    host.sql("UPDATE nodes SET state = 0")
    assert (host.returns(), "restore" in host.done) == (True, False)


CHANGES_DURING_THE_RETURN = {
    "another loss": lambda host: host.ceph(HealingRecord(out=True, losses=(1, 2)).store_command("node3")),
    "a fence": lambda host: host.blocklist.add("10.50.1.3:0/0"),
    "an evacuation": lambda host: host.sql(EVACUATE.format(3)),
    "a removal": lambda host: host.sql("DELETE FROM instances", "DELETE FROM nodes WHERE id = 3"),
}


@pytest.mark.parametrize("change", CHANGES_DURING_THE_RETURN)
def test_the_record_stays_open_if_the_state_changes_during_the_return(host, change):
    def finish_migration(_operation, seconds):
        CHANGES_DURING_THE_RETURN[change](host)
        return {"status": "Success"}

    host.wait = finish_migration
    with pytest.raises(OSError, match="changed while it returned"):
        host.returns()
    assert host.record.out


def keep_apart_from_a_guest_of_node3(host):
    host.add("twin", "node3")
    host.keep_apart("vm", "twin")


REASONS_TO_STAY = {
    "it is recorded as stopped": lambda host: host.configure("vm", {marks.POWER: "STOPPED"}),
    "it has just stopped": lambda host: host.running.discard("vm"),
    "its host is offline": lambda host: host.sql(SILENCE.format(1)),
    "it has a backup": lambda host: host.sql("INSERT INTO instances_backups VALUES (3, 'vm/backup0')"),
    "it must not be evacuated": lambda host: host.configure("vm", {"cluster.evacuate": "stop"}),
    "node3 runs no machines": lambda host: host.memory(node3=16, runs_vms=False),
    "node3 lacks the memory": lambda host: host.memory(node3=2),
    "node3 has another CPU": lambda host: host.memory(node3=16, vendor="AMD"),
    "node3 has a guest to avoid": keep_apart_from_a_guest_of_node3,
}


@pytest.mark.parametrize("reason", REASONS_TO_STAY)
def test_a_machine_is_not_taken_back(host, reason):
    REASONS_TO_STAY[reason](host)
    assert (host.returns(), host.on("node1")) == (True, ["vm"])
