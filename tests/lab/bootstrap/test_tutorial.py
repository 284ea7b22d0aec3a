"""The commands of the two tutorials are run as printed, from a pipx installation. `pytest -s` shows their output.

The hosts are newly installed PCs (`lab up --pc`), and the topology keeps the default timers. The tests continue one
another. A comment before a code block says where it runs. `<!-- replaced by: NAME -->` stands for the blocks that have
the comment NAME on the lab's page.
"""

import os
import re
import shlex

import pytest

from meshctl.lab.names import lab_namespace
from meshctl.lab.network.netns import call_in
from tests.fakes.inbox import Inbox
from tests.installation import ROOT, install_with_pipx
from tests.lab.browser import needs_chromium
from tests.lab.conftest import Lab
from tests.lab.diagnosis.page_reading import browser_in, graphs
from tests.lab.guests import wait_for
from tests.lab.in_lan import PC, lease
from tests.lab.nas import Nas, write_key
from tests.life.topologies import window

pytestmark = pytest.mark.lab

BLOCK = re.compile(r"^(?:<!-- ([^\n]*) -->\n)?```(sh|yaml)\n(.*?)^```", re.MULTILINE | re.DOTALL)
REPLACED = re.compile(r"^<!-- replaced by: (\w+) -->\n(?:```.*?^```\n)?", re.MULTILINE | re.DOTALL)
LAB_SETUP, _, LAB_DIFFERENCES = (ROOT / "docs/tutorial/lab.md").read_text().partition("## 3. ")
NODES = ("node1", "node2", "node3")
PAGE = "https://172.31.14.11:8444/"
BOOT_ID = "cat /proc/sys/kernel/random/boot_id"
COMMAND_SECONDS = 1800

# The devices whose names start with lab- or ovs- belong to Open vSwitch itself, or to the lab's stand-in for it.
NETWORK = """
ip -4 -oneline address | awk '$2 !~ /^lab-/ { print $2, $4 }'
ip -4 route | grep -v lab-
ls /sys/class/net | grep -vE '^(lab-|ovs-)'
grep ^nameserver /etc/resolv.conf
cat /etc/network/interfaces
find /etc/network -name '*meshctl*'
pgrep --list-full dhcpcd | grep -o 'dhcpcd: [a-z0-9]* .ip4.' | sort
"""


def lab_blocks(name):
    """Return the Markdown of the blocks on the lab's page that have this comment."""
    blocks = BLOCK.findall(LAB_DIFFERENCES)
    return "".join(f"```{language}\n{text}```\n" for comment, language, text in blocks if comment == name)


def steps(first, last):
    """Return the Markdown of some numbered steps of the tutorial, with the lab's replacements."""
    page = REPLACED.sub(lambda found: lab_blocks(found[1]), (ROOT / "docs/tutorial/first-vm.md").read_text())
    return page[page.index(f"\n## {first}. ") : page.index(f"\n## {last + 1}. ")]


def on_terminal(script):
    """Return a command that runs the script in a terminal of 80 columns, and answers its question with yes."""
    command = shlex.quote(f"stty cols 80 rows 24; {script}")
    return f"SHELL=/bin/bash TERM=dumb script -qec {command} /dev/null <<<y"


class Reader:
    """A user who types the tutorial's blocks, and keeps what they show."""

    def __init__(self, user, lab):
        self.user = user
        self.lab = lab
        self.function = ""
        self.shown = ""
        self.guest_boots = []
        self.host_boots = []

    def follow(self, markdown):
        for place, language, text in BLOCK.findall(markdown):
            if place != "not run by the test":
                print(f"$ {text}", flush=True)
                self._follow_block(place, language, text)

    def _follow_block(self, place, language, text):
        assert language == "yaml" or ".yaml" not in text
        if text.startswith("meshctl() "):
            self.function = text.replace("--lab=tutorial", f"--lab={self.lab.name}")
        elif language == "yaml":
            topology = self.user.home / "meshctl.yaml"
            topology.write_text(topology.read_text() + text)
        elif place == "in vm1":
            self.guest_boots.append(self._type_in_guest(text))
            self.host_boots.append(self.lab.ssh("node1", BOOT_ID))
        elif place == "on node1":
            print(self.user.ok(f"{self.function}meshctl lab ssh node1 {shlex.quote('set -e; ' + text)}")[-500:])
        else:
            self.type(text, fails=place == "reports a fault")

    def type(self, commands, *, fails=False):
        done = self._call(commands)
        # The reader waits longer if hosts answer late, because another lab may use the same cores.
        if commands == "meshctl status\n" and "late-host:" in done.stdout:
            done = self._call("meshctl status --timeout 30")
        assert bool(done.returncode) == fails, done.stdout

    def _call(self, commands):
        done = self.user.call(on_terminal(f"set -e; {self.function}{commands}"), COMMAND_SECONDS)
        print(done.stdout, flush=True)
        self.shown += " ".join(done.stdout.split())
        return done

    def _type_in_guest(self, command):
        """Type a command on the console until it succeeds, and return the guest's boot ID."""
        lease(self.lab, "vm1", 480)  # Keys that reach the boot loader can send the guest into the firmware's menu.
        line = shlex.quote(f"{command.strip()} && echo boot=$({BOOT_ID})")
        keys = f"sleep 2; echo; echo {line}; sleep 6; printf '\\001q'; sleep 1"
        console = f"({keys}) | timeout 60 script -qc 'incus console vm1' /dev/null"

        def answer():
            return re.search(r"boot=([0-9a-f-]{36})", self.lab.there("node1", console).stdout)

        return wait_for(command, answer, 480)[1]


@pytest.fixture(
    scope="module",
    params=[pytest.param("", id="plain"), pytest.param("--spanning-tree", id="spanning-tree", marks=pytest.mark.long)],
)
def reader(request, tmp_path_factory):
    """Yield a reader who has booted three PCs."""
    lab = Lab(f"tutorial{os.getpid()}")
    reader = Reader(install_with_pipx(tmp_path_factory.mktemp("home")), lab)
    assert LAB_SETUP.count("lab up --pc\n") == 1
    try:
        reader.follow(LAB_SETUP.replace("lab up --pc", f"lab up --pc {request.param}"))
        yield reader
    finally:
        lab.ok("lab", "down", lab.topology)


def networks(lab):
    return {node: lab.ssh(node, NETWORK) for node in NODES}


@pytest.fixture(scope="module")
def installed_networks(reader):
    """Return each host's network as the installer has left it."""
    found = networks(reader.lab)
    assert all("default via 172.31.14.1 " in network and "dhcpcd: en" in network for network in found.values()), found
    return found


@pytest.mark.usefixtures("installed_networks")
def test_the_first_bootstrap_gives_a_healthy_cluster_with_a_virtual_machine_in_the_lan(reader):
    reader.follow(steps(4, 7))
    assert "cannot resolve names" not in reader.shown
    assert "apt skipped" not in reader.shown
    for node in NODES:  # The hosts' repository also has Incus 6.0, which apt prefers without meshctl's pin.
        assert "Server version: 7.0." in reader.lab.ssh(node, "incus version")
    assert "timeouts" not in (reader.user.home / "meshctl.yaml").read_text()
    assert len(re.findall(r"node\d: /dev/\S+ \([^)]* GB\) will be overwritten for Ceph", reader.shown)) == 3
    assert reader.shown.count("The virtual machine vm1 will be created from guest") == 1
    reader.lab.ssh(PC, f"ping -c 1 -w 30 {lease(reader.lab, 'vm1')}")


def has_alert(inbox, issue):
    alerts = (alert for message in inbox.received for alert in message.body["alerts"])
    return any(alert["labels"].get("issue") == issue and alert["status"] == "firing" for alert in alerts)


def schedule_backup(reader, nas):
    """Add a backup whose window is open, and wait until the hosts have written it."""
    recipient = write_key(reader.user.home)
    backup = f"backup: {{to: '{nas.url('home')}', window: {window(0)}}}\nsecrets: {{age_recipients: [{recipient}]}}\n"
    reader.follow(f"```yaml\n{backup}```\n```sh\nmeshctl --age-identity=key bootstrap\n```")

    def is_over():
        command = "systemctl start --no-block meshctl-timers.service; ceph config-key get meshctl/timers/backup"
        return '"over": true' in reader.lab.there("node1", f"sleep 5; {command}").stdout

    wait_for("the scheduled backup", is_over, 600)


@needs_chromium
def test_the_page_and_an_alert_report_the_missing_backup_until_one_is_scheduled(reader, tmp_path):
    lab = Lab(reader.lab.name, str(reader.user.home / "meshctl.yaml"))
    nas = Nas(lab, reader.user.home)
    inbox = call_in(lab_namespace(lab.name), lambda: Inbox(nas.address, (80, 25)))
    page = "  page: {secret: page-password}\n"
    with inbox, nas.serving():
        reader.follow(steps(8, 8).replace(page, f"{page}  webhook: {{url: 'http://{nas.address}/hook'}}\n"))
        with browser_in(lab, tmp_path) as browser:
            wait_for("the page", lambda: browser.open(PAGE) == 200 and "no-backup" in browser.text(), 420)
            assert "mesh is degraded" in browser.text()
            assert graphs(browser)
            assert browser.complaints == []
        wait_for("the alert", lambda: has_alert(inbox, "no-backup"), 420)
        schedule_backup(reader, nas)
        listing = f"{reader.function}meshctl --age-identity=key repository list {nas.url('home')}"
        assert "vm1" in reader.user.ok(listing)
        reader.type("meshctl status\n")


@pytest.mark.long
def test_the_virtual_machine_survives_a_pulled_cable_and_the_reboot_of_its_host(reader):
    reader.follow(steps(9, 10))
    assert reader.guest_boots[0] == reader.guest_boots[1]
    assert reader.host_boots[0] != reader.host_boots[1]


@pytest.mark.long
def test_destroy_gives_the_hosts_their_network_back(reader, installed_networks):
    reader.type("meshctl destroy --yes mesh")
    assert reader.lab.ssh("node1", "find /run/rbd -name device") == ""
    assert networks(reader.lab) == installed_networks
    reader.type("meshctl lab power-off node1; meshctl lab power-on node1")
    # The package ovn-host stays installed, and its ovn-controller creates an empty br-int at every boot.
    assert reader.lab.ssh("node1", NETWORK).replace("br-int\n", "") == installed_networks["node1"]
    reader.follow(lab_blocks("end"))
