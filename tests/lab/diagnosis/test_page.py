"""The status page of a cluster with fifty containers and a virtual machine, in Chromium.

The tests continue one another, and save their screenshots in build/page.
"""

import math
import os
import re
import time
from pathlib import Path

import pytest

from meshctl.lab.image.guest import ON_HOSTS
from meshctl.services.page_server import DIRECTORY, FILE, UNIT
from tests.lab.browser import needs_chromium
from tests.lab.conftest import ROOT, running_lab
from tests.lab.diagnosis.page_reading import (
    FLOATING,
    browser_in,
    graphs,
    launch_guests,
    login_of,
    photograph,
    rows,
    show,
    used_mebibytes,
    write_topology,
)
from tests.lab.guests import SMALL, wait_for
from tests.lab.steps import NODES, hardware, without_power

pytestmark = [pytest.mark.lab, pytest.mark.long, needs_chromium]

PICTURES = ROOT / "build/page"
NODE1, NODE2, NODE3 = (f"https://172.31.0.1{number}:8444/" for number in (1, 2, 3))
NOTHING = "\N{EN DASH}"
INSTANCE_NETWORK = "Instances: Network, received and sent"
INSTANCE_CPU = "Instances: CPU, where 100 % is one thread"


def launch_machine(lab):
    """Incus measures a virtual machine's memory even if this machine delegates no cgroup controller."""
    lab.ssh("node3", f"incus image import -q {ON_HOSTS} --alias guest")
    options = f"--vm -c security.secureboot=false {SMALL} --target node3"
    lab.ssh("node3", f"incus launch -q guest desktop {options} </dev/null")


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    PICTURES.mkdir(parents=True, exist_ok=True)
    for lab in running_lab(f"page{os.getpid()}", topology=write_topology(tmp_path_factory.mktemp("page"))):
        topology = Path(lab.topology)
        with_page = topology.read_text()
        topology.write_text(with_page.partition("monitoring:")[0])
        lab.bootstrap()
        launch_guests(lab)
        launch_machine(lab)
        topology.write_text(with_page)
        yield lab


@pytest.fixture
def browser(lab, tmp_path):
    with browser_in(lab, tmp_path) as browser:
        yield browser
        assert browser.complaints == []
        assert [
            url for url in browser.requests if not url.startswith(("https://172.31.0.1", "http://172.31.0.1"))
        ] == []


def wait_for_text(browser, *words, seconds=240):
    """Wait until the page, which refreshes itself, shows all these words."""
    began = time.monotonic()
    wait_for(words, browser.text, seconds, accept=lambda text: all(word in text for word in words))
    print(f"{words}: {time.monotonic() - began:.0f} s")


def usable_gibibytes(browser):
    return float(re.search(r"of ([\d.]+) GiB", browser.text(".total:last-child"))[1])


def test_the_page_is_added_while_the_guests_keep_running(lab):
    before = lab.ssh("node1", "incus list -f csv -c np")
    assert f"the status page is at https://{FLOATING}:8444/" in str(lab.bootstrap())
    assert lab.ssh("node1", "incus list -f csv -c np") == before


def test_nothing_is_served_without_the_login(lab, browser):
    for login in (None, ("admin", "not the password")):
        browser.login = login
        for path in ("", "chart.js", "api/v1/query_range?query=up&start=0&end=1&step=1"):
            assert browser.open(NODE2 + path) == 401
            assert "triangle" not in browser.text()
    browser.screenshot(PICTURES / "refused.png")
    assert lab.there("node2", f"setpriv --reuid=nobody ls {DIRECTORY}/").returncode
    assert login_of(lab)[1] not in lab.ssh("node2", "grep -r '' /usr/local/lib/meshctl/page; journalctl -n 20000")


def test_every_address_shows_the_first_screen_after_the_login(browser):
    assert browser.open(NODE1) == 200
    wait_for_text(browser, "triangle is healthy", "Running instances: 51 of 51", " threads", seconds=420)
    for address in (NODE2, NODE3, f"http://{FLOATING}:8444/"):
        assert browser.open(address) == 200
        wait_for_text(browser, "triangle is healthy", "Examined by node", "still fit if a host fails", "Usable storage")
    wait_for("the figures of all hosts", lambda: browser.text(".hosts").count(" threads") == 3, 180)
    assert "no figures" not in browser.text()
    assert browser.evaluate("document.querySelector('.hosts').getBoundingClientRect().bottom < innerHeight")


def test_the_table_is_sorted_and_filtered(browser):
    browser.open(NODE2)
    show(browser, "instances")
    assert len([row for row in rows(browser) if row[1] == "running" and row[3].startswith("10.")]) >= 50
    browser.click("[data-column='0']")
    assert [row[0] for row in rows(browser)][:2] == ["worker13", "worker12"]
    browser.type("#filter", "node2 bui")
    wait_for("the disk's usage", lambda: rows(browser)[0][6] != NOTHING, 180)
    ((name, state, host, address, *_, disk, backup),) = rows(browser)
    assert (name, state, host, address[:3], backup) == ("builder", "running", "node2", "10.", NOTHING)
    assert disk.endswith("MiB")


def test_graphs_rise_when_guests_work(lab, browser):
    def latest(title, name):
        lines = graphs(browser)[title]
        return lines[name][-1][1] if isinstance(lines, dict) and name in lines else math.nan

    browser.open(NODE3)
    show(browser, "instances")
    browser.click("[data-name=builder] a")
    wait_for("an idle container", lambda: latest(INSTANCE_NETWORK, "builder") < 1e4, 180)
    assert [name for name in graphs(browser)[INSTANCE_NETWORK] if " " not in name] == ["builder"]
    browser.choose("#shown-instance", "")
    ping = "incus exec builder -- ping -q -w 240 -i 0.02 -s 1200 $(incus list wiki -f csv -c 4 | cut -d' ' -f1)"
    lab.ssh("node2", f"systemd-run -q {ping}")
    wait_for("the network", lambda: latest(INSTANCE_NETWORK, "builder") > 2e5, 240)
    photograph(browser, PICTURES, "graphs", "graphs")
    assert math.isnan(latest(INSTANCE_CPU, "desktop")), "Incus cannot measure a machine without the agent"
    empty = [title for title, lines in graphs(browser).items() if isinstance(lines, str)]
    assert [title for title in empty if not title.startswith(("Sensors", INSTANCE_CPU))] == []
    show(browser, "instances")
    browser.click("[data-column='5']")
    wait_for("the largest guest", lambda: rows(browser)[0][:2] == ["desktop VM", "running"], 120)
    assert rows(browser)[0][4] == NOTHING
    assert rows(browser)[0][5].endswith("MiB")
    photograph(browser, PICTURES, "instances", "instances")
    photograph(browser, PICTURES, "healthy")
    lab.ssh("node3", "incus stop -f desktop")


def test_the_file_has_the_figures_and_asks_a_guest_for_an_address_that_incus_has_not_recorded(lab, tmp_path):
    key = "volatile.eth0.last_state.ip_addresses"
    address = lab.ssh("node3", f"incus config get printer {key} && incus config unset printer {key}").strip()
    lab.call("status", lab.topology, "--timeout=60", f"--html={tmp_path}/page.html")
    html = (tmp_path / "page.html").read_text()
    assert f">{address}</td>" in html.partition('<tr data-name="printer">')[2].partition("</tr>")[0]
    assert (html.count(" threads"), "Could not read" in html) == (4, False)


def test_a_pulled_cable_is_named_and_marked(lab, browser):
    browser.open(NODE1)
    hardware(lab, "cut", "node1", "node2")
    try:
        wait_for_text(browser, "triangle is degraded", "no carrier on node1:eth1 <-> node2:eth2", "needs node3")
        wait_for(
            "the mark", lambda: any("node1:eth1" in line for line in graphs(browser)["Load: Latency of writes"]), 90
        )
        photograph(browser, PICTURES, "cable")
    finally:
        hardware(lab, "heal", "node1", "node2")
    wait_for_text(browser, "triangle is healthy")
    graphs(browser)
    browser.screenshot(PICTURES / "first-screen.png", whole=False)


def test_a_renewed_certificate_is_served(lab, browser):
    lab.ok("certs", "renew", lab.topology)
    assert lab.bootstrap()["changed"] == 0
    assert browser.open(NODE2) == 200


def test_the_page_works_without_the_examining_host_and_then_without_ceph(lab, browser):
    lab.ssh("node1", "incus profile set default cluster.evacuate=stop")
    browser.open(NODE1)
    usable, used = usable_gibibytes(browser), used_mebibytes(browser)
    with without_power(lab, "node1"):
        wait_for_text(browser, "172.31.0.11 does not answer", "Try the address of another host")
        assert browser.open(f"https://{FLOATING}:8444/") == 200
        wait_for_text(browser, "node1 is down", "no host to spare", seconds=300)
        assert usable_gibibytes(browser) == pytest.approx(usable, rel=0.05)
        assert used_mebibytes(browser) == pytest.approx(used, rel=0.05)
        assert {"node1", "node2", "node3"} <= graphs(browser)["Load: CPU of the hosts"].keys()
        photograph(browser, PICTURES, "lost-host")
        photograph(browser, PICTURES, "history", "history")
        lab.ssh("node2", "systemctl stop ceph-mon@node2 meshctl-prometheus")
        try:
            assert browser.open(NODE2) == 200
            wait_for_text(browser, "triangle is broken", "Could not read the storage", " threads")
            assert "node2" in graphs(browser)["Load: CPU of the hosts"]
            photograph(browser, PICTURES, "no-ceph")
        finally:
            lab.ssh("node2", "systemctl start ceph-mon@node2 meshctl-prometheus")
    wait_for("the page after the boot", lambda: lab.there("node1", f"test -s {FILE}").returncode == 0, 300)
    assert browser.open(NODE1) == 200


def test_the_packaged_service_stays_off_even_after_an_upgrade(lab):
    lab.ssh("node3", "DEBIAN_FRONTEND=noninteractive apt-get -qy install --reinstall nginx nginx-common")
    assert lab.ssh("node3", "ss -Hltn sport = :80") == ""
    assert lab.there("node3", "systemctl is-enabled nginx").stdout == "disabled\n"


def test_deleting_the_key_removes_the_server(lab, browser):
    topology = Path(lab.topology)
    topology.write_text(topology.read_text().partition("monitoring:")[0] + "monitoring: {}\n")
    lab.ok("bootstrap", lab.topology, "--yes", "--only", "page")
    for node in NODES:
        assert lab.ssh(node, "find /etc /run /usr/local/lib/meshctl/page* -name '*meshctl-page*' 2>/dev/null; :") == ""
        lab.ssh(node, f"! systemctl is-active {UNIT} && ! test -e /usr/local/lib/meshctl/page")
    assert browser.open(NODE2) == "net::ERR_CONNECTION_REFUSED"
