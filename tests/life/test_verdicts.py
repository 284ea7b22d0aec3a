"""What the alerts and the pages say while the cores are saturated, and while a host is lost and returns."""

import os
import re
import time
from collections import Counter
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import pytest

from meshctl.agent.examination import OVERDUE
from tests.bench.soak import BUSY, busy, busy_cores
from tests.lab.browser import needs_chromium
from tests.lab.conftest import ROOT
from tests.lab.diagnosis.examinations import result
from tests.lab.diagnosis.messages import query, wait_for_calm
from tests.lab.diagnosis.page_reading import browser_in, photograph, used_mebibytes
from tests.lab.guests import wait_for
from tests.lab.lan_client import fetch_page, lan_client
from tests.life.life import Life
from tests.life.serving import BALANCER

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.alone]

SATURATED_SECONDS = 1800
HEALTHY = "life is healthy"
DIRECTORY = ROOT / "build/life-verdicts"


@pytest.fixture(scope="module")
def cluster():
    sections = {"monitoring": {"page": {"secret": "page-password"}}}
    files = {"page-password": "a password for the lab\n"}
    options = {"all_features": False, "with_balancer": True, "sections": sections, "secret_files": files}
    with Life(f"verdicts{os.getpid()}", DIRECTORY, "triangle", 1, [], **options).booted() as cluster:
        cluster.build()
        cluster.check()
        wait_for_calm(cluster.lab)
        yield cluster


def follow_examinations(cluster, seconds):
    """Return every result that is published in this time."""
    results, end = {}, time.monotonic() + seconds
    while time.monotonic() < end:
        latest = result(cluster.lab, "node2")
        if latest.time not in results:
            results[latest.time] = latest
            cluster.say(f"  {latest.verdict} after {latest.seconds:.1f} s, at a load of {os.getloadavg()[0]:.0f}")
        time.sleep(2)
    return list(results.values())


def fired_alerts(lab, seconds):
    """Return the name and the severity of each alert that a host's Prometheus has fired in the last seconds."""
    expression = f'max_over_time(ALERTS{{alertstate="firing"}}[{seconds:.0f}s])'
    series = [one["metric"] for host in ("node1", "node2", "node3") for one in query(lab, expression, host)]
    return {labels["alertname"]: labels.get("severity") for labels in series}


def test_saturated_cores_cause_no_critical_alert_and_no_broken_verdict(cluster):
    services = {"balancer": partial(fetch_page, BALANCER, "/cgi-bin/state")}
    with lan_client(cluster.lab, services) as client, busy_cores():
        began, ticks = time.monotonic(), Path("/proc/stat").read_text()
        results = follow_examinations(cluster, SATURATED_SECONDS)
        share = busy(ticks, Path("/proc/stat").read_text())
        outage = client.outages(began)["balancer"]
    alerts, verdicts = fired_alerts(cluster.lab, time.monotonic() - began), Counter(one.verdict for one in results)
    cluster.say(f"cores {share:.0%} busy; verdicts {dict(verdicts)}; alerts {alerts}; balancer: {outage}")
    assert share >= BUSY
    assert outage.failed <= outage.requests / 100, "the client must be served, or an alert would be right"
    assert len(results) >= SATURATED_SECONDS / OVERDUE
    assert [one.faults for one in results if one.verdict == "broken"] == []
    assert "critical" not in alerts.values()
    cluster.check()


@pytest.fixture
def pages(cluster, tmp_path):
    """Yield a browser for each host, in which the page of that host stays open."""
    with ExitStack() as stack:
        browsers = {host: stack.enter_context(browser_in(cluster.lab, tmp_path / host)) for host in cluster.hosts}
        for host, browser in browsers.items():
            assert browser.open(f"https://{cluster.memory.topology['nodes'][host]['address']}:8444/") == 200
        yield browsers
        assert [complaint for browser in browsers.values() for complaint in browser.complaints] == []


def headlines(pages):
    return {host: browser.evaluate("document.title") for host, browser in pages.items()}


def examination_time(browser):
    return float(browser.evaluate("document.getElementById('verdict').dataset.time"))


def wait_until_healthy(pages, check=lambda: None):
    def read():
        check()
        return set(headlines(pages).values())

    wait_for("three healthy pages", read, 600, accept={HEALTHY}.__eq__)


@needs_chromium
def test_open_pages_follow_the_loss_and_the_return_of_the_examining_host(cluster, pages):
    wait_until_healthy(pages)
    lost = result(cluster.lab, "node2").examiner
    survivor = cluster.others(lost)[0]
    used, seen_usage = used_mebibytes(pages[survivor]), set()
    cluster.may_restart = cluster.guests_on(lost)

    def note_usage():
        seen_usage.update(used_mebibytes(browser) for browser in pages.values())

    cluster.hardware("power-off", lost)
    lost_at = time.time()
    for host in (*cluster.others(lost), lost):
        wait_for(f"the page of {host}", lambda host=host: headlines(pages)[host] != HEALTHY, 180)
        cluster.say(f"  the page of {host} says {headlines(pages)[host]!r} after {time.time() - lost_at:.0f} s")
        assert examination_time(pages[host]) < lost_at, "the page must not wait for the next examination"
    assert f"Since then, {lost} stopped answering." in pages[survivor].text("#stale")
    photograph(pages[survivor], DIRECTORY, "before-the-examination")
    while time.time() < lost_at + 180:
        assert HEALTHY not in headlines(pages).values()
        note_usage()
        time.sleep(1)
    assert f"{lost} is down" in pages[survivor].text()
    photograph(pages[lost], DIRECTORY, "page-of-lost-host")
    assert not re.search("healthy|survives", pages[lost].text(), re.IGNORECASE)
    photograph(pages[survivor], DIRECTORY, "volumes", "instances")
    assert "/mnt/data" in pages[survivor].text("[data-name=web]")
    photograph(pages[survivor], DIRECTORY, "page-of-survivor")

    def check_no_old_verdict():
        note_usage()
        for host, headline in headlines(pages).items():
            assert headline != HEALTHY or examination_time(pages[host]) > switched_on, host
            seen_headlines.add(headline)

    switched_on, seen_headlines = time.time(), set()
    cluster.hardware("power-on", lost)
    wait_until_healthy(pages, check_no_old_verdict)
    cluster.say(f"  healthy after {time.time() - switched_on:.0f} s, and before that {sorted(seen_headlines)}")
    cluster.say(f"  used storage: {used} MiB before, then {min(seen_usage)} to {max(seen_usage)} MiB")
    assert "life is broken" not in seen_headlines
    assert all(amount == pytest.approx(used, rel=0.05) for amount in seen_usage)
    cluster.check()
