"""What a host does before systemd stops its layers."""

import pytest

from meshctl.agent import poweroff
from meshctl.agent.instances import marks, moving, stop_order
from tests.fakes.incus_daemons import IncusDaemons


@pytest.fixture
def daemons():
    return IncusDaemons()


def announce(daemons, member, state, age=0):
    value = f"'{state} ' || (strftime('%s', 'now') - {age})"
    daemons.sql(f"REPLACE INTO nodes_config VALUES ({member[-1]}, '{poweroff.KEY}', {value})")  # noqa: S608  (constants)


def test_instances_stop_in_reverse_boot_order_and_are_marked_for_the_next_boot(daemons):
    daemons.add("first", "node3", config={"boot.stop.priority": "1", "boot.autostart.priority": "9"})
    daemons.add("off", "node3", running=False)
    daemons.add("elsewhere", "node1")
    assert poweroff.Shutdown(daemons, "node3").stop_instances()
    assert daemons.done == ["stop first", "stop db", "stop web"]
    after = moving.read_inventory(daemons).on("node3")
    assert {one.name: one.config[marks.POWER] for one in after if marks.START not in one.config} == {
        "first": "RUNNING",
        "db": "RUNNING",
        "web": "RUNNING",
        "off": "STOPPED",
    }


def test_a_machine_with_an_osd_is_left_for_last(daemons):
    daemons.add("osd-1", "node3", vm=True, config={marks.MANAGED: "true"})
    assert not poweroff.Shutdown(daemons, "node3").stop_instances()
    assert daemons.running == {"osd-1"}


def test_the_action_for_an_evacuation_does_not_apply_to_a_shutdown(daemons):
    daemons.configure("db", {"cluster.evacuate": "force-stop"})
    daemons.configure("web", {"boot.host_shutdown_action": "force-stop"})
    poweroff.Shutdown(daemons, "node3").stop_instances()
    assert daemons.done == ["stop db", "kill web"]


@pytest.mark.parametrize(
    ("announced", "waited", "awaited"),
    [
        ({}, 0, ["node3"]),
        ({}, poweroff.SIMULTANEOUS, []),
        ({"node3": ("stopping", 0)}, 1000, ["node3"]),
        ({"node3": ("stopping", 100)}, poweroff.SIMULTANEOUS, []),
        ({"node3": ("done", 0)}, 0, []),
        ({"node2": ("done", 0)}, poweroff.GRACE - 1, ["node3"]),
        ({"node2": ("done", 0)}, poweroff.GRACE, []),
        ({"node2": ("done", 100)}, poweroff.SIMULTANEOUS, []),
    ],
)
def test_a_host_waits_for_the_guests_that_need_its_part_of_ceph(daemons, announced, waited, awaited):
    for member, (state, age) in announced.items():
        announce(daemons, member, state, age)
    assert list(poweroff.read_other_members(daemons, "node1").awaited(waited)) == awaited


def test_a_host_that_is_offline_counts_as_gone(daemons):
    daemons.sql("UPDATE nodes SET heartbeat = '2001-01-01' WHERE id = 2")
    assert list(poweroff.read_other_members(daemons, "node1").awaited(poweroff.GRACE - 1)) == ["node3"]


def test_the_table_names_instances_that_will_not_run_again(daemons):
    daemons.configure("db", {"boot.autostart": "false"})
    assert {one.name: stop_order.afterwards(one) for one in moving.read_inventory(daemons).instances} == {
        "db": "it stays stopped because it has boot.autostart=false",
        "web": "it starts again with its host",
    }


class Booting(IncusDaemons):
    """Its guests miss the first request to shut down."""

    waited = 0

    def incus(self, method, path, body=None, seconds=0):
        if method == "PUT" and not self.waited:
            self.waited = body["timeout"]
            raise OSError("context deadline exceeded")
        return super().incus(method, path, body, seconds)


def test_a_guest_that_misses_the_request_to_shut_down_is_asked_again():
    daemons = Booting()
    (guest,) = (one for one in moving.read_inventory(daemons).instances if one.name == "db")
    assert moving.stop(daemons, guest) == moving.Stop()
    assert (daemons.waited, daemons.done) == (30, ["stop db"])


class Unmapping(IncusDaemons):
    """Its first start meets the removal of another RBD device."""

    raced = False

    def incus(self, method, path, body=None, seconds=0):
        if method == "PUT" and body["action"] == "start" and not self.raced:
            self.raced = True
            raise OSError("read /sys/devices/rbd/3/pool: no such device")
        return super().incus(method, path, body, seconds)


def test_a_start_is_repeated_if_another_volume_was_being_unmapped():
    daemons = Unmapping()
    (guest,) = (one for one in moving.read_inventory(daemons).instances if one.name == "db")
    moving.stop(daemons, guest)
    moving.start(daemons, guest)
    assert daemons.done == ["stop db", "start db"]


POOL = "/var/lib/incus/storage-pools/shared"


class Mounting(IncusDaemons):
    """Its host has mounted CephFS twice. Each command is listed with the state that the other hosts see."""

    def __init__(self, root):
        super().__init__(root)
        self.places = [POOL, "/srv/own"]
        self.path("/proc/self").mkdir(parents=True)
        self._write_mounts()

    def _write_mounts(self):
        self.path("/proc/self/mounts").write_text("".join(f":/ {place} ceph rw\n" for place in self.places))

    def run(self, *argv, **_options):
        state = "stopping" if poweroff.read_other_members(self, "node1").stopping else "done"
        self.does(f"{state}: {argv[0]} {'--force ' * ('--force' in argv[:-1])}{argv[-1]}")
        if argv[0] == "umount":
            self.places.remove(argv[-1])
            self._write_mounts()


def test_cephfs_is_flushed_before_the_other_hosts_may_stop_ceph(tmp_path):
    host = Mounting(tmp_path)
    poweroff.shut_down(host, "node3")
    assert host.done[2:] == ["stopping: sync /srv/own", f"stopping: sync {POOL}", f"stopping: umount {POOL}"]


@pytest.mark.parametrize(("others", "left"), [((), [POOL, "/srv/own"]), (("node1", "node2"), ["/srv/own"])])
def test_cephfs_that_cannot_be_flushed_is_given_up_only_if_all_hosts_stop(tmp_path, others, left):
    host = Mounting(tmp_path)
    host.failing.add(f"stopping: sync {POOL}")
    for other in others:
        announce(host, other, "done")
    poweroff.shut_down(host, "node3")
    assert host.places == left
