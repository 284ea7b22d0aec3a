"""A nearly full file system of an instance is a note in `doctor` and a metric, and never stops maintenance."""

import pytest

from meshctl.agent.exporter.host import observations
from meshctl.agent.observer import guest_disks, record
from meshctl.agent.observer.guest_disks import GuestDiskProbe
from meshctl.agent.observer.loop import Observer, Probe
from meshctl.roles.observer import issues
from meshctl.roles.observer.role import gaps
from meshctl.roles.observer.status import derive_condition
from meshctl.services.observations import Observation
from tests.fakes.system import SimulatedSystem
from tests.roles import golden


def file_system(available, path="/", fstype="ext4", project="default", size="1e+09"):
    labels = f'device="/dev/rbd0",fstype="{fstype}",mountpoint="{path}",name="web",project="{project}",type="container"'
    return f"incus_filesystem_avail_bytes{{{labels}}} {available}\nincus_filesystem_size_bytes{{{labels}}} {size}\n"


class HostWithInstance(SimulatedSystem):
    metrics = ""

    def run(self, *_argv, **_options):
        return "web\n"

    def request(self, *_arguments, **_options):
        return self.metrics.encode()


@pytest.fixture
def host(tmp_path):
    host = HostWithInstance(tmp_path)
    host.path(record.DIRECTORY).mkdir(parents=True)
    host.probe = Probe(GuestDiskProbe(host).read, guest_disks.EVERY, optional=True)
    return host


def observed(host, metrics):
    host.metrics = metrics
    host.probe.run(host)
    Observer(host, {"the disks": host.probe}).publish()
    return {"node1": Observation(installed=True, record=record.current(host))}


def notes(host, metrics):
    return [one.evidence for one in derive_condition(golden.topology("triangle"), observed(host, metrics)).findings]


def test_the_fullest_file_system_is_a_note_and_a_metric_but_no_fault(host):
    metrics = file_system("8e+07", project="shop") + file_system("3e+07", "/srv", project="shop")
    seen, topology = observed(host, metrics), golden.topology("triangle")
    assert notes(host, metrics) == ["the file system /srv of shop/web is 97 % full"]
    assert (derive_condition(topology, seen).state, issues.findings(topology, seen)) == ("healthy", [])
    assert 'meshctl_instance_disk_full{name="shop/web"} 1.0\n' in list(observations({}, host))


def test_a_note_stays_until_some_more_space_is_free(host):
    free_space = ["1.2e+08", "9e+07", "1.2e+08", "2e+08"]
    assert [len(notes(host, file_system(available))) for available in free_space] == [0, 1, 1, 0]


@pytest.mark.parametrize(
    "metrics",
    [
        file_system(0, fstype="tmpfs"),
        file_system(0, fstype="0x73717368"),
        file_system(0, size="0"),
        file_system("NaN"),
        file_system(0, size="9" * 400),
        file_system(0, path='/a"b'),
        file_system(0, path="/\x1b[2J"),
        file_system(0).splitlines()[1],
    ],
)
def test_other_file_systems_and_malformed_lines_are_ignored(host, metrics):
    assert notes(host, metrics) == []


def test_a_silent_incus_keeps_the_last_result_and_leaves_no_gap_in_the_record(host):
    observed(host, file_system(0))
    seen = observed(host, '{"type":"error","error":"no leader"}')
    assert "no leader" in seen["node1"].record.figures[guest_disks.ERROR]
    host.sleep(1000)
    Observer(host, {"the disks": host.probe}).publish()
    late = record.current(host)
    assert len(late.figures[guest_disks.FIGURE]) == 1
    assert not list(gaps({"node1": Observation(installed=True, record=late)}))


def test_the_file_systems_that_have_grown_within_an_hour_are_named(host):
    def growing(data):
        metrics = file_system("9e+08") + file_system(data, "/srv")
        return observed(host, metrics)["node1"].record.figures.get(guest_disks.GROWING)

    assert [growing("9e+08"), growing("8e+08"), growing("6e+08")][::2] == [None, [["web", "/srv", 300_000_000]]]
    assert [growing("6e+08") for _ in range(30)][-1] is None
