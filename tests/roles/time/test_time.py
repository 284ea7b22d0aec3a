from pathlib import Path

import pytest

from meshctl.errors import ParseError
from meshctl.host.fake import FakeHost
from meshctl.roles.time.parse import sources, tracking
from meshctl.roles.time.role import Time
from meshctl.roles.time.status import condition
from meshctl.topology import Topology
from tests.clusters import cluster_of

DATA = Path(__file__).parent / "data"
TRACKING, SOURCES = "chronyc -c -n tracking", "chronyc -c -n sources"


def data(name: str) -> str:
    return (DATA / f"{name}.csv").read_text()


@pytest.fixture
def hosts() -> dict[str, FakeHost]:
    """node1 was elected; the others follow it."""
    hosts = {name: FakeHost(name) for name in ("node1", "node2", "node3")}
    hosts["node1"].on(TRACKING, data("tracking-local")).on(SOURCES, data("sources-node1"))
    for name in ("node2", "node3"):
        hosts[name].on(TRACKING, data("tracking-follower")).on(SOURCES, data(f"sources-{name}"))
    return hosts


async def gate(mesh: Topology, hosts: dict[str, FakeHost]) -> list[tuple[str, str, str]]:
    problems = await Time(mesh).verify(cluster_of(mesh, hosts))
    return [(problem.host, problem.what, problem.seen) for problem in problems]


def test_tracking_of_the_elected_and_of_a_follower() -> None:
    elected, follower = tracking(data("tracking-local")), tracking(data("tracking-follower"))
    assert (elected.local, elected.stratum, elected.source) == (True, 10, "")
    assert (follower.local, follower.stratum, follower.source) == (False, 11, "10.50.1.1")
    assert not tracking(data("tracking-unsynchronised")).synchronised


def test_sources_of_a_follower() -> None:
    found = sources(data("sources-node2"))
    assert found["10.50.1.1"].selected
    assert found["10.50.1.1"].fresh
    assert not found["10.50.1.3"].selected
    assert abs(found["10.50.1.3"].offset) < 0.05


async def test_elected_host_and_its_followers_are_fine(mesh: Topology, hosts: dict[str, FakeHost]) -> None:
    assert await gate(mesh, hosts) == []


async def test_hosts_that_each_elect_themselves_are_not(mesh: Topology, hosts: dict[str, FakeHost]) -> None:
    hosts["node3"].on(TRACKING, data("tracking-local")).on(SOURCES, data("sources-node1"))
    assert await gate(mesh, hosts) == [("node3", "chronyd uses the local clock as its source", "the local clock")]


async def test_hosts_with_time_servers_of_their_own_are_fine(mesh: Topology, hosts: dict[str, FakeHost]) -> None:
    for host in hosts.values():
        host.on(TRACKING, data("tracking-follower").replace("10.50.1.1", "192.0.2.1"))
    assert await gate(mesh, hosts) == []


async def test_host_that_follows_nothing(mesh: Topology, hosts: dict[str, FakeHost]) -> None:
    hosts["node2"].on(TRACKING, data("tracking-unsynchronised"))
    assert await gate(mesh, hosts) == [("node2", "the clock has no source", "not synchronised")]


@pytest.mark.parametrize("tracking", ["tracking-unsynchronised", "tracking-local"])
async def test_a_chrony_conf_that_reads_no_other_files(
    mesh: Topology, hosts: dict[str, FakeHost], tracking: str
) -> None:
    """As a configuration management writes it, with a time server that doesn't answer."""
    server = "^,?,192.0.2.9,0,6,0,4294967295,0.0,0.0,0.0\n"
    hosts["node2"].on(TRACKING, data(tracking)).on(SOURCES, server)
    assert await gate(mesh, hosts) == [("node2", "chronyd has no other node as a source", "no other node")]


async def test_clocks_that_differ(mesh: Topology, hosts: dict[str, FakeHost]) -> None:
    hosts["node2"].on(SOURCES, "=,*,10.50.1.1,10,0,377,2,-0.070,-0.080,0.0001\n=,?,10.50.1.3,0,0,0,9,9.0,9.0,0.1\n")
    assert await gate(mesh, hosts) == [("node2", "the clocks of node2 and node1 differ", "-0.070 s")]


async def test_what_the_elected_host_measured_before_the_others_followed_it(
    mesh: Topology, hosts: dict[str, FakeHost]
) -> None:
    """As three machines said after a power loss: they agree, and the first has a sample of 14 minutes ago."""
    hosts["node1"].on(SOURCES, "=,?,10.50.1.2,11,2,377,828,0.879,0.879,0.016\n")
    assert await gate(mesh, hosts) == []
    hosts["node1"].on(SOURCES, "=,?,10.50.1.2,11,2,377,8,0.879,0.879,0.016\n")
    assert [what for _, what, _ in await gate(mesh, hosts)] == ["the clocks of node1 and node2 differ"]


async def test_chronyd_that_does_not_run(mesh: Topology, hosts: dict[str, FakeHost]) -> None:
    hosts["node1"].on(TRACKING, "506 Cannot talk to daemon\n", status=1)
    assert await gate(mesh, hosts) == [("node1", "chronyd does not answer", "no answer")]


async def test_unknown_output(mesh: Topology, hosts: dict[str, FakeHost]) -> None:
    hosts["node1"].on(TRACKING, "fine, thanks\n")
    with pytest.raises(ParseError):
        await gate(mesh, hosts)


def test_gate_has_a_short_deadline(mesh: Topology) -> None:
    assert Time(mesh).gate_timeout() <= 60


async def test_a_selected_source_counts_before_its_first_update(mesh: Topology, hosts: dict[str, FakeHost]) -> None:
    hosts["node2"].on(TRACKING, data("tracking-local"))
    assert await gate(mesh, hosts) == []
    hosts["node2"].on(SOURCES, data("sources-node2").replace("*", "?"))
    assert [(host, seen) for host, _, seen in await gate(mesh, hosts)] == [("node2", "the local clock")]


@pytest.mark.parametrize(("reach", "seen"), [("0", ["192.0.2.2"]), ("1", [])])
async def test_a_time_server_that_does_not_answer_is_told(
    mesh: Topology, hosts: dict[str, FakeHost], reach: str, seen: list[str]
) -> None:
    """The nodes agree all the same, so nothing else would say that they drift."""
    line = f"^,?,192.0.2.2,0,2,{reach},4294967295,0.000000000,0.000000000,0.000000000\n"
    hosts["node1"].on(SOURCES, data("sources-node1") + line)
    notes: list[str] = []
    cluster = cluster_of(mesh, hosts, note=notes.append)
    assert await Time(mesh).verify(cluster) == []
    assert [server for server in ("192.0.2.2",) if any(server in note for note in notes)] == seen
    assert ("192.0.2.2" in (await condition(cluster)).detail) == bool(seen)


def test_a_source_in_another_form_is_an_error() -> None:
    with pytest.raises(ValueError, match="unpack"):
        sources("=,*,10.50.1.1,10,0,377\n")


async def test_a_host_that_knows_its_clock_to_be_wrong_is_the_only_one_named(mesh, hosts):
    hosts["node3"].on(TRACKING, data("tracking-follower").replace("0.000000643", "-120.0"))
    hosts["node2"].on(SOURCES, data("sources-node2").replace("0.000000136", "120.0"))
    (found,) = (await condition(cluster_of(mesh, hosts))).findings
    assert (found.host, "`chronyc makestep` on node3." in found.fix) == ("node3", True)


async def test_a_difference_between_two_clocks_is_reported_if_neither_host_knows_better(mesh, hosts):
    hosts["node2"].on(SOURCES, data("sources-node2").replace("0.000000136", "120.0"))
    (found,) = (await condition(cluster_of(mesh, hosts))).findings
    assert "the clocks of node2 and node3 differ by +120.000 s" in found.evidence
