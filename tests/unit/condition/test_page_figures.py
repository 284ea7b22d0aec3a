"""The figures, remarks, addresses and marks of the status page."""

import json
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from meshctl.condition.addresses import LONGEST_PAUSE, AddressCache
from meshctl.condition.graphs import Mark, updated_marks
from meshctl.condition.page import Served, page
from meshctl.condition.timeline.model import Entry, Incident, Timeline
from meshctl.condition.usage import Overview
from meshctl.contract.activity import Instance, LastBackup, StorageTrend, Usage
from meshctl.contract.condition import Condition, State
from meshctl.contract.trust import Entrance
from meshctl.errors import HostError
from meshctl.host.fake import FakeHost
from meshctl.roles.ceph_health.activity import last_backups, pool_space, usable_space
from meshctl.roles.ceph_health.stored import Share, complete_allocation, one_replica
from meshctl.roles.incus.activity import parse_instances
from meshctl.roles.instances.status import ENOUGH_MEMORY, SHORT
from meshctl.roles.monitoring.activity import read_usage
from meshctl.topology.monitoring import Monitoring
from tests.clusters import cluster_of
from tests.unit.cli.conditions import AWAY, HEALTHY, TRIANGLE

NOW = datetime(2030, 1, 2, 12, tzinfo=UTC)
DAY = 86400
MEMORY = tuple(Usage("host", node.name, "memory", 1, 4) for node in TRIANGLE.nodes)
WEB = Instance("node1", "default", "web", "running", macs=("00:16:3e:00:00:01",))


def overview(*facts, found=HEALTHY):
    return Overview(replace(found, activity=facts))


def test_figures_of_a_lost_host_and_of_a_stopped_instance_are_left_out():
    assert (overview(*MEMORY).total("memory").size, overview(*MEMORY, found=AWAY).total("memory").size) == (12, 8)
    busy = overview(Usage("instance", "web", "cpu", 1, None))
    assert (busy.of_instance(WEB, "cpu").used, busy.of_instance(replace(WEB, state="stopped"), "cpu")) == (1, None)


@pytest.mark.parametrize(
    ("trends", "text", "is_warning"),
    [
        ([], "A forecast needs the figures of an hour.", False),
        ([StorageTrend(-0.1, 3600)], "The data has not grown in the last hour.", False),
        ([StorageTrend(0.05, 7 * DAY)], "At the rate of the last 7 days, it is full in about 15 days.", True),
        (
            [StorageTrend(1e-300, DAY)],
            "At the rate of the last 24 hours, the space lasts for more than 5 years.",
            False,
        ),
    ],
)
def test_the_forecast_says_when_the_storage_is_full(trends, text, is_warning):
    remark = overview(*MEMORY, Usage("cluster", "", "storage", 25, 100), *trends).storage_remark()
    assert (remark.text, remark.is_warning) == (text, is_warning)


def test_the_instances_are_said_to_fit_only_if_that_was_checked():
    def remark(**layers):
        return getattr(Overview(replace(HEALTHY, conditions=layers)).memory_remark(), "text", None)

    short = Condition(State.DEGRADED, "", findings=(SHORT.on("node2", "1 GiB is missing", "Add memory."),))
    assert remark(instances=Condition(State.HEALTHY, ENOUGH_MEMORY)) == "The instances still fit if a host fails."
    assert remark(instances=short) == "The instances do not fit if node2 fails."
    assert remark() is remark(instances=Condition(State.HEALTHY, "3 GiB of memory free")) is None


def test_a_failed_attempt_and_the_backup_of_a_namesake_are_no_backup():
    states = {"a": {"guests": {"web": 100, "db": 300}, "never_saved": ["db"]}, "b": {"guests": {"web": 50}}}
    (backup,) = last_backups(json.dumps({f"meshctl/backups/{key}": json.dumps(one) for key, one in states.items()}))
    assert backup == LastBackup("web", datetime.fromtimestamp(100, UTC))
    assert [overview(backup).last_backup(one) for one in (WEB, replace(WEB, created=NOW))] == [backup.at, None]


@pytest.mark.parametrize("hosts", [["a", "b", "c"], ["a", "a", "a"]], ids=["three hosts", "one host"])
@pytest.mark.parametrize(
    ("third", "counted"),
    [
        pytest.param([], 300, id="down"),
        pytest.param([], 200, id="down before the manager started"),
        pytest.param([Share(2, 32, 100)], 300, id="returned with old data"),
        pytest.param([Share(2, 8, 100)], 300, id="loading its groups"),
        pytest.param([Share(2, 0, 0)], 200, id="replaced"),
        pytest.param([Share(2, 32, 40)], 240, id="being filled"),
    ],
)
def test_the_stored_data_stays_while_one_of_three_replicas_is_incomplete(hosts, third, counted):
    shares = [Share(0, 32, 100), Share(1, 32, 100), *third]
    scale = complete_allocation(shares, dict(enumerate(hosts)), 96) / counted
    assert one_replica({"incus": (counted, 900)}, {"incus": 3}, scale) == {"incus": (100, 900)}


def test_disks_of_different_classes_count_as_their_host():
    shares = [Share(0, 32, 10), Share(1, 32, 90), Share(2, 32, 10), Share(3, 32, 90)]
    assert complete_allocation(shares, dict(enumerate("aabbcc")), 192) == 300


def test_usable_space_counts_one_replica_of_the_pools_on_the_same_disks():
    sizes = {"incus": (10, 210), "files": (20, 210), "slow": (500, 900)}
    pools = [
        {"name": name, "stats": {"stored_raw": 3 * used, "avail_raw": free}} for name, (used, free) in sizes.items()
    ]
    space = one_replica(pool_space(json.dumps({"pools": pools})), dict.fromkeys(sizes, 3))
    assert usable_space(space, "incus", 3, {"slow"}) == [Usage("cluster", "", "storage", 30, 100)]


def test_an_instances_configuration_yields_only_real_addresses():
    config = {
        "volatile.eth0.hwaddr": "00:16:3E:00:00:01",
        "volatile.eth0.last_state.ip_addresses": "fd42::2,10.0.0.2,<b>",
        "cloud-init.network-config": "[" * 100000,
    }
    entry = {"name": "web", "project": "default", "location": "node1", "status": "Running", "config": config}
    entry |= {"expanded_config": config, "expanded_devices": {"eth0": {"type": "nic", "ipv6.address": "none"}}}
    assert parse_instances([entry]) == (replace(WEB, addresses=("10.0.0.2", "fd42::2")),)


async def test_an_instance_is_asked_for_its_lease_until_it_has_one_and_then_seldom():
    async def addresses_at(seconds):
        clock.append(seconds)
        (instance,) = (await cache.add_to(replace(HEALTHY, activity=(WEB,)), cluster, 10)).activity
        return instance.addresses, len(cluster.leader.queried)

    clock, cluster = [], cluster_of(TRIANGLE)
    cache = AddressCache(lambda: clock[-1])
    cluster.leader.on("incus query */instances/web/state*", '{"network": null}')
    assert [await addresses_at(seconds) for seconds in (0, 60, 120)] == [((), 1), ((), 2), ((), 2)]
    network = {
        name: {"hwaddr": mac, "addresses": [{"address": address, "scope": "global"}]}
        for name, mac, address in (("docker0", "02:42:00:00:00:01", "172.17.0.1"), ("eth0", *WEB.macs, "192.0.2.7"))
    }
    cluster.leader.on("incus query */instances/web/state*", json.dumps({"network": network}))
    lease = ("192.0.2.7",)
    assert [await addresses_at(at) for at in (180, 600, 180 + LONGEST_PAUSE)] == [(lease, 3), (lease, 3), (lease, 4)]


async def test_the_figures_come_from_the_first_prometheus_that_has_them():
    def answer(*samples):
        result = [{"metric": {"figure": figure, "host": "node1"}, "value": [0, value]} for figure, value in samples]
        return json.dumps({"data": {"result": result}})

    hosts = [FakeHost(node.name).on("busybox wget *", status=1) for node in TRIANGLE.nodes]
    cluster = cluster_of(replace(TRIANGLE, monitoring=Monitoring()), hosts)
    with pytest.raises(HostError):
        await read_usage(cluster)
    hosts[1].on("busybox wget *", answer(("host memory used", "1")))
    hosts[2].on("busybox wget *", answer(("host cpu used", "1"), ("host cpu size", "4"), ("host memory used", "NaN")))
    assert await read_usage(cluster) == [Usage("host", "node1", "cpu", 1, 4)]


def test_marks_outlast_the_timeline_of_a_day():
    def ago(days):
        return NOW - timedelta(days=days)

    cause = Entry(at=ago(0.5), text="`node1` crashed", count=1, last_at=NOW, evidence=())
    nothing = dict.fromkeys(("consequences", "doubts", "hosts", "instances"), ())
    incident = Incident(kind="crash", category="fault", cause=cause, blocks_storage=False, **nothing)
    timeline = Timeline(
        cluster="", since=ago(1), until=NOW, incidents=(incident,), notes=(), hosts_read=("node1",), instances=()
    )
    known = [Mark(ago(days), "earlier", is_fault=False) for days in (20, 5, 0.5)]
    assert updated_marks(known, timeline, ago(14)) == (known[1], Mark(ago(0.5), "node1 crashed", is_fault=True))
    assert updated_marks(known, timeline.model_copy(update={"hosts_read": ()}), ago(14)) == tuple(known[1:])


def test_the_page_links_to_incus_and_says_if_it_is_the_view_of_a_minority():
    incus = Condition(State.HEALTHY, "", entrance=Entrance(web="https://192.0.2.10:8443/ui/"))
    html = page(replace(HEALTHY, conditions={"incus": incus}), NOW, served=Served("node3", majority=False))
    assert 'href="https://192.0.2.10:8443/ui/"' in html
    assert "node3 reaches no majority" in html
