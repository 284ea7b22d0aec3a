"""The guard limits the container that uses up its host's memory, and undoes that."""

import shutil

import pytest

from meshctl.agent.guard import memory_limits
from meshctl.agent.guard.memory_limits import MemoryLimits, allowance, available_memory, fastest_growing
from meshctl.agent.instances.capacity import MIB
from tests.fakes.system import SimulatedSystem

HOUR = 3600


class Host(SimulatedSystem):
    """A host with 8 GiB for its containers. All sizes are in MiB."""

    def __init__(self, root, **used):
        super().__init__(root)
        self.used, self.others = {}, 0
        for directory in ("run", "proc"):
            (root / directory).mkdir()
        self.use(**used)
        self.restart_guard()

    def group(self, name):
        return self.path(f"/sys/fs/cgroup/lxc.payload.{name}")

    def use(self, **used):
        self.used |= used
        for name, size in used.items():
            if not self.group(name).exists():
                self.group(name).mkdir(parents=True)
                self.set_limit(name, "max")
            (self.group(name) / "memory.stat").write_text(f"anon {size * MIB}\n")
        available = 8192 - sum(self.used.values()) - self.others
        self.path("/proc/meminfo").write_text(f"MemFree: 1 kB\nMemAvailable:   {available * 1024} kB\n")

    def set_limit(self, name, value):
        (self.group(name) / "memory.max").write_text(f"{value}\n")

    def restart_guard(self):
        self.guard = MemoryLimits(self)
        self.guard.check()

    def after(self, seconds, **used):
        """Let time pass, change the containers' use, and return their limits after a check."""
        self.sleep(seconds)
        self.use(**used)
        self.guard.check()
        values = {name: (self.group(name) / "memory.max").read_text().strip() for name in self.used}
        return {name: int(value) / MIB for name, value in values.items() if value != "max"}


@pytest.fixture
def host(tmp_path):
    return Host(tmp_path, db=4608, web=64)


@pytest.mark.parametrize(
    ("used", "chosen"),
    [
        pytest.param({"a": 1127, "b": 100}, None, id="none has grown much"),
        pytest.param({"a": 1128, "b": 100}, "a", id="one has grown just enough"),
        pytest.param({"a": 1200, "b": 400}, "b", id="the smaller one has grown more"),
        pytest.param({}, None, id="no container runs"),
    ],
)
def test_the_choice_of_a_container(used, chosen):
    assert (
        fastest_growing({name: size * MIB for name, size in used.items()}, {"a": 1000 * MIB, "b": 100 * MIB}) == chosen
    )


@pytest.mark.parametrize(("used", "available", "limit"), [(2048, 400, 2192), (2048, 0, 1792), (192, 10, 128)])
def test_a_limit_leaves_the_host_its_share(used, available, limit):
    assert str(allowance(used * MIB, available * MIB + 1024)) == str(limit * MIB)


@pytest.mark.parametrize(("size", "available"), [(3000, 5520), (900, 3520)])
def test_the_cache_of_zfs_is_available_down_to_its_minimum(host, size, available):
    host.path("/proc/spl/kstat/zfs").mkdir(parents=True)
    figures = f"c_min   4    {1000 * MIB}\nsize    4    {size * MIB}\nl2_size  4  77\n"
    host.path("/proc/spl/kstat/zfs/arcstats").write_text(figures)
    assert available_memory(host) == available * MIB


def test_without_zfs_the_kernels_figure_counts(host):
    assert available_memory(host) == 3520 * MIB


def test_nothing_is_limited_without_a_shortage(host):
    assert host.after(60, web=3072) == {}


def test_the_growing_container_is_limited_at_once_and_not_the_largest(host, caplog):
    assert host.after(0.25, web=3136) == {"web": 3328}
    assert host.after(0.25, web=3328) == {"web": 3328}
    assert caplog.messages == ["container web is using up the memory, and is limited to 3.2 GiB"]


def test_a_container_that_has_overshot_gives_the_memory_back(host):
    assert host.after(0.25, web=3584) == {"web": 3328}


def test_a_new_container_has_grown_from_nothing(host):
    assert host.after(0.25, new=3200) == {"new": 3264}


def test_a_small_growth_of_another_container_is_taken_from_the_limited_one(host, caplog):
    host.after(1, web=3328)
    assert host.after(60, db=4800) == {"web": 3136}
    assert len(caplog.messages) == 1


def test_a_shortage_from_something_else_limits_no_container(host):
    host.others = 3400
    assert host.after(1) == {}


@pytest.mark.parametrize(("hours", "limits"), [(1, {"web": 832}), (24, {})])
def test_growth_is_forgotten_with_time(host, hours, limits):
    host.after(30, web=1024)
    host.after(hours * HOUR)
    host.others = 2496
    assert host.after(1) == limits


def test_without_a_shortage_the_containers_are_read_twice_a_minute(host, monkeypatch):
    readings = []
    monkeypatch.setattr(memory_limits, "container_memory", lambda _: readings.append(host.now) or {})
    for _ in range(60):
        host.after(1)
    assert readings == [host.now - 30, host.now]


def test_the_limit_rises_at_once_when_memory_becomes_available(host):
    host.after(1, web=3328)
    assert host.after(1, db=1024) == {"web": 6912}


def test_only_a_shortage_lowers_a_limit(host):
    host.after(1, web=3328)
    assert host.after(1, web=1024, db=5120) == {"web": 3328}


def test_the_limit_ends_five_minutes_after_the_shortage(host, caplog):
    host.after(1, web=3328)
    host.after(1000)
    assert host.after(299, web=64) == {"web": 3328}
    assert host.after(1) == {}
    assert host.read(memory_limits.RECORD) == "{}"
    assert caplog.messages[1:] == ["the guard's limit on the memory of container web has ended"]


def test_a_restarted_guard_lifts_the_limit(host):
    host.after(1, web=3328)
    host.use(web=64)
    host.restart_guard()
    assert host.after(299) == {"web": 3328}
    assert host.after(1) == {}


def test_a_guard_that_was_stopped_before_a_write_lifts_the_limit(host):
    host.after(1, web=3328)
    assert host.after(1, db=4800) == {"web": 3136}
    host.set_limit("web", 3328 * MIB)
    host.use(web=64)
    host.restart_guard()
    assert host.after(300) == {}


def test_the_containers_own_limit_is_never_exceeded_and_returns(host):
    host.set_limit("web", 4096 * MIB)
    assert host.after(1, web=3328) == {"web": 3328}
    assert host.after(1, db=64) == {"web": 4096}
    assert host.after(1, db=4608, web=3392) == {"web": 3328}
    assert host.after(300, web=64) == {"web": 4096}


def test_a_container_with_a_low_limit_of_its_own_is_left_alone(host, caplog):
    host.set_limit("web", 3200 * MIB)
    assert host.after(1, web=3136) == {"web": 3200}
    assert caplog.messages == []


def test_a_limit_that_the_owner_sets_meanwhile_stays(host):
    host.after(1, web=3328)
    host.set_limit("web", 500 * MIB)
    assert host.after(1, web=64) == host.after(300) == {"web": 500}


def test_the_limit_of_a_stopped_container_is_forgotten(host):
    host.after(1, web=3328)
    shutil.rmtree(host.group("web"))
    del host.used["web"]
    assert host.after(1) == {}
    assert host.read(memory_limits.RECORD) == "{}"


def test_an_error_is_logged_once_until_a_check_succeeds(host, monkeypatch, caplog):
    outcomes = iter([OSError("gone"), OSError("gone"), None, OSError("gone"), SystemExit()])

    def check(_):
        if error := next(outcomes):
            raise error

    monkeypatch.setattr(MemoryLimits, "check", check)
    began = host.now
    with pytest.raises(SystemExit):
        memory_limits.watch(host)
    assert caplog.messages == ["the containers' memory cannot be checked: gone"] * 2
    assert host.now - began == 1
