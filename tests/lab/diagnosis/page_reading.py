"""Read the status page in a browser, and set up a lab that serves it."""

import json
import re
import subprocess
from contextlib import contextmanager

from meshctl.lab.names import lab_namespace
from meshctl.services.tls import HTTPS_CA
from tests.lab.browser import LAPTOP, PHONE, chromium
from tests.lab.conftest import ROOT, TRIANGLE
from tests.lab.guests import IMAGE, wait_for

FLOATING = "172.31.0.10"
GUESTS = {
    "node1": ("dns", "git", "mail", "nextcloud", *(f"web{number}" for number in range(1, 14))),
    "node2": ("builder", "photos", "postgres", "wiki", *(f"worker{number}" for number in range(1, 14))),
    "node3": ("jellyfin", "printer", "vault", *(f"test{number}" for number in range(1, 14))),
}

_LINES = """Object.fromEntries([...document.querySelectorAll("[data-view]:not([hidden]) .graph")].map((figure) => [
    `${figure.parentElement.previousElementSibling.firstElementChild.innerText}: ${figure.firstElementChild.innerText}`,
    figure.querySelector("p").hidden
        ? Object.fromEntries(Chart.getChart(figure.querySelector("canvas")).data.datasets
            .map((line) => [line.label, line.data.map((point) => [point.x, point.y])]))
        : figure.querySelector("p").innerText,
]))"""
_ROWS = """[...document.querySelectorAll(".instances tbody tr:not([hidden])")]
    .map((row) => [...row.cells].map((cell) => cell.innerText))"""


def write_topology(directory):
    """Write the triangle with the tutorial's lines for the page, and create the password as the tutorial does."""
    step = (ROOT / "docs/tutorial/first-vm.md").read_text().partition(". Watch the cluster in your browser\n")[2]
    command, section = (re.search(f"```{language}\n(.*?)```", step, re.DOTALL)[1] for language in ("sh", "yaml"))
    subprocess.run(["sh", "-ec", command], cwd=directory, check=True, stdout=subprocess.DEVNULL)
    (directory / "my.yaml").write_text(f"{(ROOT / TRIANGLE).read_text()}floating: {FLOATING}\n{section}")
    return str(directory / "my.yaml")


def login_of(lab):
    return "admin", ROOT.joinpath(lab.topology).with_name("page-password").read_text().strip()


def launch_guests(lab):
    """Start fifty containers. The one called builder has its disk on Ceph, and the others start faster without."""
    lab.ssh("node1", "sh -s default box box", given=IMAGE)
    for host, names in GUESTS.items():
        local = " ".join(name for name in names if name != "builder")
        lab.ssh(host, f"printf '%s\\n' {local} | xargs -P2 -I@ incus launch -q box @ -s local --target {host}")
    lab.ssh("node2", "incus launch -q box builder -d root,size=1GiB --target node2 </dev/null")


@contextmanager
def browser_in(lab, home):
    with chromium(lab_namespace(lab.name), home, lab.ssh("node1", f"cat {HTTPS_CA}")) as browser:
        browser.login = login_of(lab)
        yield browser


def show(browser, view):
    browser.click(f"nav a[href='#{view}']")
    wait_for(view, lambda: browser.evaluate(f"!document.querySelector('[data-view={view}]').hidden"), 10)


def graphs(browser):
    """Return the points of each line of each visible graph, or the message that stands in a graph's place."""
    wait_for("the graphs", lambda: "Loading" not in json.dumps(browser.evaluate(_LINES)), 60)
    return browser.evaluate(_LINES)


def rows(browser):
    return browser.evaluate(_ROWS)


def used_mebibytes(browser):
    found = re.search(r"([\d.]+) ([MG])iB of", browser.text(".total:last-child"))
    assert found, browser.text()
    amount, unit = found.groups()
    return float(amount) * (1024 if unit == "G" else 1)


def photograph(browser, directory, name, view="overview"):
    """Save a view at the widths of a phone and a laptop, and check that nothing is wider than the screen."""
    show(browser, view)
    for device, size in (("phone", PHONE), ("laptop", LAPTOP)):
        browser.resize(size)
        graphs(browser)
        wait_for("the layout", lambda size=size: browser.evaluate("document.documentElement.scrollWidth") <= size[0], 9)
        browser.screenshot(directory / f"{name}-{device}.png")
