"""Debian's nginx, Prometheus and Chart.js with meshctl's configuration and two weeks of metrics, without a cluster."""

import os
import ssl
import subprocess
import time
from contextlib import ExitStack, closing
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from http.client import HTTPSConnection
from ipaddress import ip_address
from urllib.parse import urlencode
from urllib.request import ProxyHandler, build_opener

import pytest

from meshctl.condition.graphs import GRAPHS, Mark
from meshctl.condition.page import Served, page
from meshctl.contract.activity import Instance, StorageTrend, Usage
from meshctl.lab.network.netns import call_in
from meshctl.pki.ca import Authority
from meshctl.roles.monitoring.activity import QUERY, parse_usage
from meshctl.roles.page import files
from meshctl.roles.pki import names
from meshctl.services.page_server import UNIT
from meshctl.topology.monitoring import PROMETHEUS, Monitoring, Page
from meshctl.topology.site import Floating
from tests.lab.browser import chromium, needs_chromium
from tests.lab.diagnosis import page_history
from tests.lab.diagnosis.page_history import GIB, INSTANCES, MARKUP
from tests.lab.diagnosis.page_reading import graphs, photograph, rows, show
from tests.lab.diagnosis.watchers import unpack
from tests.lab.guests import wait_for
from tests.unit.cli.conditions import AWAY, HEALTHY, TRIANGLE

pytestmark = [pytest.mark.lab, needs_chromium]

NAMESPACE = f"pageserver{os.getpid()}"
PAGE = Page.model_validate({"secret": "page-password"})
TOPOLOGY = replace(TRIANGLE, monitoring=Monitoring(page=PAGE), floating=Floating(address=ip_address("172.31.0.10")))
NODE1, NODE2, _ = TOPOLOGY.nodes
URL = f"https://{NODE1.management}:8444/"
LOGIN, LOGIN_HEADER = ("admin", "long enough"), {"Authorization": "Basic YWRtaW46bG9uZyBlbm91Z2g="}


def run(*argv, **options):
    return subprocess.run(argv, check=True, text=True, stdout=subprocess.PIPE, **options).stdout


@pytest.fixture(scope="module")
def root(tmp_path_factory):
    """Return the directory that stands for the host's file system."""
    root = tmp_path_factory.mktemp("host")
    unpack(root, "prometheus", "promtool", "nginx", "libjs-chart.js")
    return root


@pytest.fixture(scope="module")
def authority():
    return Authority.for_https("triangle", names.cluster_names(TOPOLOGY))


def write_server_files(root, authority):
    leaf = authority.issue_for_https(NODE1.name, names.host_names(TOPOLOGY, NODE1))
    hashed = run("openssl", "passwd", "-6", "-stdin", input=LOGIN[1])
    credentials = {"certificate": leaf.certificate, "key": leaf.key, "htpasswd": f"admin:{hashed}"}
    contents = {f"/run/credentials/{UNIT}/{name}": content for name, content in credentials.items()}
    contents |= {path: file.content.decode() for path, file in files.server_files(TOPOLOGY, PAGE, NODE1).items()}
    for path, content in contents.items():
        (file := root / path.lstrip("/")).parent.mkdir(parents=True, exist_ok=True)
        for directory in ("/tmp/", "/run/", "/usr/"):
            content = content.replace(f" {directory}", f" {root}{directory}")  # noqa: PLW2901
        file.write_text(content)
    (root / "tmp").mkdir()
    (root / files.DOCUMENT_ROOT.lstrip("/") / "index.html").unlink()


def ask_prometheus(path):
    opener = build_opener(ProxyHandler({}))
    try:
        return call_in(NAMESPACE, lambda: opener.open(f"http://{NODE2.loopback}:{PROMETHEUS}{path}").read().decode())
    except OSError:
        return ""


@pytest.fixture(scope="module", autouse=True)
def servers(root, authority):
    """Run node1's nginx and node2's Prometheus. The Prometheus of node1 is down."""
    write_server_files(root, authority)
    (root / "metrics").write_text(page_history.open_metrics(int(time.time())))
    (root / "empty.yaml").touch()
    create = ("tsdb", "create-blocks-from", "--max-block-duration=1000h", "openmetrics", "metrics", "data")
    run(root / "usr/bin/promtool", *create, cwd=root)
    prometheus = ["usr/bin/prometheus", "--config.file=empty.yaml", "--query.lookback-delta=75s"]
    prometheus += [
        f"--web.listen-address={NODE2.loopback}:{PROMETHEUS}",
        "--storage.tsdb.path=data",
        "--log.level=error",
    ]
    nginx = ["usr/sbin/nginx", "-e", "stderr", "-c", f"{root}{files.CONFIG}", "-g", "user root;"]
    with ExitStack() as running:
        run("ip", "netns", "add", NAMESPACE)
        running.callback(run, "ip", "netns", "delete", NAMESPACE)
        run("ip", "-n", NAMESPACE, "link", "set", "lo", "up")
        for address in (NODE1.management, *(node.loopback for node in TOPOLOGY.nodes)):
            run("ip", "-n", NAMESPACE, "address", "add", str(address), "dev", "lo")
        for program, *options in (prometheus, nginx):
            process = subprocess.Popen(["ip", "netns", "exec", NAMESPACE, root / program, *options], cwd=root)
            running.enter_context(process)
            running.callback(process.terminate)
        wait_for("Prometheus", lambda: ask_prometheus("/-/ready"), 60)
        yield


def figures():
    return parse_usage(ask_prometheus(f"/api/v1/query?{urlencode({'query': QUERY})}"))


def examination(found=HEALTHY):
    instances = [Instance("node1", project, name, "running") for project, name in INSTANCES]
    space = Usage("cluster", "", "storage", 300 * GIB, 1000 * GIB)
    return replace(found, topology=TOPOLOGY, activity=(*instances, space, *figures()))


def publish(root, found=HEALTHY, age=timedelta(0)):
    now = datetime.now(UTC)
    marks = [Mark(now - timedelta(days=5), f"{MARKUP} failed", is_fault=True)]
    content = page(examination(found), now - age, served=Served("node1", majority=True, marks=marks))
    (root / files.DOCUMENT_ROOT.lstrip("/") / "index.html").write_text(content)


@pytest.fixture
def browser(authority, tmp_path):
    with chromium(NAMESPACE, tmp_path, authority.certificate) as browser:
        browser.login = LOGIN
        yield browser
        assert browser.complaints == []


def status_of(authority, method, path, headers=LOGIN_HEADER, address=NODE1.management):
    def request():
        context = ssl.create_default_context(cadata=authority.certificate)
        with closing(HTTPSConnection(str(address), 8444, context=context, timeout=10)) as connection:
            connection.request(method, path, headers=headers)
            return connection.getresponse().status

    return call_in(NAMESPACE, request)


def test_a_host_without_a_page_says_so(browser):
    assert browser.open(URL.replace("https", "http")) == 200
    assert "Waiting for the first examination" in browser.text()


def test_only_the_page_the_library_and_range_queries_are_served_and_only_with_the_login(root, authority):
    publish(root)
    served = ("/", "/chart.js", "/api/v1/query_range?query=up&start=0&end=1&step=1")
    hidden = ("/index.html", "/waiting.html", "/api/v1/status/config", "/api/v1/query_range/../targets", "/metrics")
    assert [status_of(authority, "GET", path) for path in served] == [200] * 3
    assert [status_of(authority, "GET", path) for path in hidden] == [404] * 5
    assert {status_of(authority, "GET", path, {}) for path in (*served, "/metrics", "/index.html")} == {401}
    assert {status_of(authority, method, served[2]) for method in ("POST", "PUT", "DELETE")} == {405}


def test_the_floating_address_may_arrive_later_and_other_addresses_are_refused(authority):
    run("ip", "-n", NAMESPACE, "address", "add", str(TOPOLOGY.floating.address), "dev", "lo")
    assert status_of(authority, "GET", "/", address=TOPOLOGY.floating.address) == 200
    with pytest.raises(ssl.SSLError, match="UNRECOGNIZED_NAME"):
        status_of(authority, "GET", "/", address=NODE1.loopback)


def test_the_figures_are_those_of_the_metrics_and_a_lost_disk_is_no_growth():
    found = figures()
    usages = {(one.name, one.resource): (one.used, one.size) for one in found if isinstance(one, Usage)}
    assert usages["node2", "memory"] == (12 * GIB, 32 * GIB)
    assert usages["node2", "cpu"][1] == 4
    assert usages["database", "cpu"][0] == pytest.approx(1.2, rel=0.01)
    assert usages["web", "cpu"][0] == pytest.approx(0.3, rel=0.01)
    assert ("desktop", "cpu") not in usages
    assert (usages["web", "memory"][0], usages["database", "memory"][0]) == (GIB, 4 * GIB)
    assert usages["web", "storage"] == (2 * GIB, 10 * GIB)
    (trend,) = [one for one in found if isinstance(one, StorageTrend)]
    assert trend.share_per_day == pytest.approx(0.01, rel=0.01)


def test_every_graph_is_drawn_for_every_period_and_names_stay_text(root, browser, tmp_path):
    publish(root)
    browser.open(URL)
    assert "it is full in about 2 months" in browser.text()
    photograph(browser, tmp_path, "overview")
    photograph(browser, tmp_path, "instances", "instances")
    assert f"{MARKUP}/guest" in [row[0] for row in rows(browser)]
    show(browser, "graphs")
    for period, length in (("hour", 3600), ("day", 86400), ("weeks", 14 * 86400)):
        browser.click(f"[data-view=graphs] [data-period={period}]")

        def covers_period(length=length):
            drawn = [lines for lines in graphs(browser).values() if isinstance(lines, dict)]
            spans = [points[-1][0] - points[0][0] for lines in drawn for points in list(lines.values())[:1]]
            return sum(0.9 * length < span <= length for span in spans) == len(GRAPHS)

        wait_for(period, covers_period, 30)
    drawn = graphs(browser)
    assert list(drawn["Sensors: Fans"]) == ["node1 fan1", "node2 fan1", "node3 fan1", f"{MARKUP} failed"]
    assert f"{MARKUP}/guest" in drawn["Instances: Memory"]
    assert browser.evaluate("document.images.length") == 0
    photograph(browser, tmp_path, "graphs", "graphs")


def test_a_newer_page_keeps_the_readers_choices_and_an_old_one_is_marked(root, browser):
    publish(root, age=timedelta(minutes=7))
    browser.open(f"{URL}#instances")
    assert "This page is 7 minutes old" in browser.text()
    browser.type("#filter", "data")
    publish(root, AWAY)
    wait_for("the newer page", lambda: "triangle is degraded" in browser.text(), 40)
    wait_for("the end of the warning", lambda: "This page is" not in browser.text(), 5)
    assert [row[0] for row in rows(browser)] == ["database"]


def test_a_page_has_no_verdict_until_its_booted_host_has_a_newer_one(root, browser):
    publish(root, age=timedelta(seconds=30))
    browser.open(URL)
    (root / files.DOCUMENT_ROOT.lstrip("/") / "index.html").unlink()
    wait_for("the warning", lambda: "has no newer examination yet" in browser.text("#stale"), 40)
    assert browser.evaluate("document.title") == browser.text("h1") == "the state of triangle is unknown"
    links = browser.evaluate("[...document.querySelectorAll('#stale a:not([hidden])')].map((link) => link.href)")
    assert links == [f"https://{node.management}:8444/" for node in TOPOLOGY.nodes[1:]]
    browser.evaluate("scrollTo(0, 2000); document.querySelector(`nav a[href='#history']`).focus({preventScroll: true})")
    assert browser.evaluate("document.getElementById('stale').getBoundingClientRect().top") >= 0
    publish(root)
    wait_for("the newer page", lambda: browser.text("h1") == "triangle is healthy", 40)
    assert browser.evaluate("document.activeElement.hash") == "#history"


def test_the_graphs_of_an_instance_have_an_address(root, browser):
    def shown():
        return [name for name in graphs(browser)["Instances: Memory"] if " " not in name]

    publish(root)
    browser.open(f"{URL}#instances")
    browser.click("[data-name=web] a")
    wait_for("the first instance", lambda: browser.evaluate("location.hash") == "#graphs/web", 10)
    browser.choose("#shown-instance", "database")
    wait_for("the second instance", lambda: shown() == ["database"], 30)
    browser.evaluate("history.back()")
    wait_for("the first instance", lambda: shown() == ["web"], 30)
    show(browser, "graphs")
    wait_for("all instances", lambda: {"web", "database"} <= set(shown()), 30)


def test_the_file_works_by_itself(browser, tmp_path):
    (file := tmp_path / "cluster.html").write_text(page(examination(), datetime.now(UTC)))
    browser.open(file.as_uri())
    show(browser, "instances")
    browser.click("[data-column='4']")
    browser.call("Page.reload")
    wait_for("the reload", lambda: browser.text("#count") == "3 of 3", 10)
    assert [(row[0], row[4]) for row in rows(browser)][:2] == [("database", "120 %"), ("web", "30 %")]
    assert [url for url in browser.requests if not url.startswith("file:")] == []
