"""The page of `status --html`, and `metrics`, from made-up examinations."""

import re
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from meshctl.condition import metrics, page
from meshctl.contract.activity import Event, Instance, Traffic
from meshctl.contract.condition import Condition, State
from tests.unit.cli.conditions import AWAY, HEALTHY, LOCKED, NOOUT
from tests.unit.cli.recorded import UNREACHABLE
from tests.unit.cli.schemas import check

NOW = datetime(2030, 1, 2, 12, tzinfo=UTC)
WRITERS = [("status", "--html", 4), ("metrics", "--out", 0)]


def exposed(found):
    return metrics.text(metrics.samples(found, NOW)).replace('cluster="triangle",', "").splitlines()


def test_a_cable_has_the_load_of_its_busier_end():
    ends = (Traffic("node1", "eth1", 0, 2e3, 10**10), Traffic("node2", "eth2", 0, 9e9, 10**10))
    cut = Condition(State.DEGRADED, "", dead_cables=frozenset({1}))
    assert dict(page.cables(replace(HEALTHY, conditions={"links": cut}, activity=ends))) == {
        0: ("warn", "9.0 Gbit/s · 90%"),
        1: ("fail", "down"),
        2: ("unmeasured", "unknown"),
    }


def test_events_are_those_of_a_day_and_repeated_ones_stand_once():
    boots = [Event(NOW - timedelta(hours=hours), "node1", "booted") for hours in (2, 25, 5)]
    other = Event(NOW - timedelta(hours=1), "node2", "booted")
    assert page.events(replace(HEALTHY, activity=(*boots, other)), NOW) == [(other, 1), (boots[0], 2)]


def test_the_page_says_what_happened_what_may_fail_and_what_to_do():
    html = page.page(replace(AWAY, unread={"instances": "no answer in time"}), NOW)
    assert "<h1>triangle is degraded</h1>" in html
    assert "The cluster has no host to spare." in html
    assert "node3 is down" in html
    assert "<code>ceph osd unset noout</code>" in html
    assert "Could not read instances (no answer in time)" in html
    assert "What to do" not in page.page(HEALTHY, NOW) + page.page(LOCKED, NOW)
    assert "meshctl replace" not in page.page(LOCKED, NOW)


def test_all_hosts_are_inside_the_picture():
    html = page.page(HEALTHY, NOW)
    left, top, width, height = map(float, re.search(r'viewBox="(.*?)"', html)[1].split())
    corners = re.findall(r'class="host" x="(.*?)" y="(.*?)"', html)
    assert [0 < float(x) - left < width - 180 and 0 < float(y) - top < height - 60 for x, y in corners] == [True] * 3


def test_what_hosts_say_is_text_on_the_page():
    odd = Condition(State.DEGRADED, "<i>", findings=(replace(NOOUT, fix="<i> `<i>`"),))
    facts = (Instance("node1", "<i>", "web", "running"), Event(NOW, "node1", "<i>"))
    html = page.page(replace(HEALTHY, conditions={"ovn": odd}, activity=facts), NOW)
    assert (html.count("<i>"), html.count("&lt;i&gt;")) == (0, 6)


def test_metrics_of_a_cluster_that_has_lost_a_host():
    assert {
        'meshctl_state{cluster="triangle"} 1',
        'meshctl_margin_hosts{cluster="triangle"} 0',
        'meshctl_host_up{host="node3"} 0',
        'meshctl_host_may_fail{host="node1"} 0',
        'meshctl_issue{issue="flag-left-behind",host="node1",fix="`ceph osd unset noout`"} 1',
    } <= set(exposed(AWAY))
    assert not [line for line in exposed(LOCKED) if "flag-left-behind" in line]


def test_a_series_stands_once_and_on_one_line():
    odd = replace(NOOUT, fix='a "b"\n\\')
    twice = Condition(State.DEGRADED, "", findings=(odd, replace(odd, evidence="again")))
    (line,) = [one for one in exposed(replace(HEALTHY, conditions={"ovn": twice})) if one.startswith("meshctl_issue")]
    assert line.endswith(r'fix="a \"b\"\n\\"} 1')


def test_hosts_that_are_off_are_values_and_their_cables_unknown(run_unreachable, capsys):
    assert run_unreachable("metrics", "-o", "json") == 0
    values = {one["name"]: one["value"] for one in check(capsys.readouterr().out, "meshctl/metrics/1")["samples"]}
    assert (values["meshctl_state"], values["meshctl_host_up"]) == (2, 0)
    assert "meshctl_cable_up" not in values


@pytest.mark.parametrize(("command", "option", "code"), WRITERS)
def test_a_report_replaces_the_last_one(run_unreachable, tmp_path, command, option, code):
    """Behind a link, too, and readable by whom it was."""
    file, link = tmp_path / "report", tmp_path / "link"
    link.symlink_to(file)
    assert run_unreachable(command, option, link) == code
    file.write_text(file.read_text() + "former")
    file.chmod(0o640)
    assert run_unreachable(command, option, link) == code
    assert not file.read_text().endswith("former")
    assert (file.stat().st_mode & 0o777, list(tmp_path.glob(".*"))) == (0o640, [])


@pytest.mark.parametrize("writer", WRITERS)
@pytest.mark.parametrize(("name", "said"), [("t.yaml", "is not overwritten"), ("no/folder", "cannot be written")])
def test_and_nothing_else(run_unreachable, tmp_path, capsys, *, writer, name, said):
    assert run_unreachable(*writer[:2], tmp_path / name) == 1
    assert said in capsys.readouterr().err
    assert (tmp_path / "t.yaml").read_text() == UNREACHABLE


def test_the_manual_names_every_metric_and_no_other():
    manual = (Path(__file__).parents[3] / "docs/how-to/alerts.md").read_text()
    assert set(re.findall(r"meshctl_\w+", manual)) == set(metrics.HELP)
