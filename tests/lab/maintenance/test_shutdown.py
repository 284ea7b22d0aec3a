"""All hosts are switched off and on in three ways, with a writing container on each and a virtual machine on one."""

import json
import os
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from datetime import datetime
from threading import Timer

import pytest
import yaml

from meshctl.lab.hosts.machines import supervisor
from tests.fakes.bmc import PASSWORD, Bmc, serving
from tests.lab.advice import issues
from tests.lab.bootstrap.settling import wait_until_healthy
from tests.lab.conftest import ROOT, Lab, running_lab
from tests.lab.guests import SMALL, Guest, instances, launch_containers, until, wait_for
from tests.lab.steps import NODES, TRIANGLE_TEXT, edit, hardware
from tests.unit.cli.schemas import check

pytestmark = [pytest.mark.lab, pytest.mark.long]
STATUS_FILE = "/var/tmp/ups.dev"
UPS = f"ups: {{host: node1, driver: dummy-ups, device: {STATUS_FILE}, shutdown_after: 120}}\n"
FOLLOWER = """
cluster: follower
nodes: {node1: {address: 172.31.0.11, disks: [/dev/sdb]}}
mesh: {loopbacks: 10.50.1.0/24}
uplink: {nic: eth3, gateway: 203.0.113.1/24, range: 203.0.113.100-203.0.113.199}
incus: {virtual_machines: false}
ups: {server: 172.31.0.12, name: ups, user: monuser, secret: password}
"""
NUT_SERVER = rf"""set -e
apt-get -qq update && DEBIAN_FRONTEND=noninteractive apt-get -qq -y install --no-install-recommends nut-server
cd /etc/nut
echo MODE=netserver >nut.conf
echo LISTEN 172.31.0.12 >upsd.conf
printf '[ups]\ndriver = dummy-ups\nport = {STATUS_FILE}\n' >ups.conf
printf '[monuser]\npassword = s3cret\nupsmon secondary\n' >upsd.users
systemctl restart nut-driver-enumerator nut-server
"""
SHUTDOWN_SECONDS = {"node1": 1, "node2": 3, "node3": 20}
"""How long the container of each host takes to shut down. Its last write needs the other hosts' monitors."""
WRITER = """#!/bin/sh
trap 'sleep {seconds}; echo clean >>/root/log; sync /root/log; exit' PWR
echo boot >>/root/log
while :; do echo >>/root/busy; sync /root/log /root/busy; sleep 0.5; done
"""
FIRMWARE_SECONDS = 30


class LabBmc(Bmc):
    """As on a real server, the power is on long before the system boots."""

    booting = None

    @property
    def state(self):
        return "On" if self.booting or supervisor(self.lab.name, self.node) else "Off"

    @state.setter
    def state(self, wanted):
        assert wanted == "On"
        self.booting = Timer(FIRMWARE_SECONDS, self.lab.ok, ("lab", "power-on", self.lab.topology, self.node))
        self.booting.start()


def create_writer(lab, name, node, options=""):
    lab.ssh(node, f"incus create -q obedient {name} --target {node} {options} </dev/null")
    program = WRITER.format(seconds=SHUTDOWN_SECONDS[node])
    lab.ssh(node, f"incus file push -q - {name}/sbin/init --mode 755 && incus start {name}", given=program)


def set_ups(lab, status, node="node1"):
    lab.ssh(node, f"printf 'ups.status: {status}\\nbattery.charge: 80\\n' >{STATUS_FILE}; chmod 644 {STATUS_FILE}")


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    """Yield a cluster with a UPS, and with Redfish servers that control its hosts."""
    directory, document = tmp_path_factory.mktemp("shutdown"), yaml.safe_load(TRIANGLE_TEXT)
    (directory / "password").touch(0o600)
    (directory / "password").write_text(PASSWORD)
    with ExitStack() as stack:
        bmcs = {node: stack.enter_context(serving(directory / f"{node}.pem", LabBmc)) for node in NODES}
        for node, bmc in bmcs.items():
            login = {"user": "admin", "secret": "password"}
            document["nodes"][node]["bmc"] = {"url": bmc.url, "fingerprint": bmc.fingerprint, **login}
        (directory / "my.yaml").write_text(yaml.safe_dump(document, sort_keys=False) + UPS)
        for lab in running_lab(f"off{os.getpid()}", topology=str(directory / "my.yaml")):
            for node, bmc in bmcs.items():
                bmc.lab, bmc.node = lab, node
            set_ups(lab, "OL")
            assert lab.bootstrap()["ok"]
            yield lab


@pytest.fixture(scope="module")
def machine(lab):
    """Start the containers of all hosts, and return a virtual machine on node1."""
    launch_containers(lab, idle="--target node2")
    lab.ssh("node1", "incus stop idle")
    for node in NODES:
        create_writer(lab, f"on-{node}", node)
    create_writer(lab, "local", "node1", "-s local")
    return Guest.launch(lab, "vm", f"{SMALL} --target node1")


def logs(lab):
    names = ("local", *(f"on-{node}" for node in NODES))
    return {name: lab.ssh("node1", f"incus file pull -q {name}/root/log -").split() for name in names}


def wait_until_off(lab, nodes=NODES):
    began = time.monotonic()
    wait_for("the hosts to be off", lambda: not any(supervisor(lab.name, node) for node in nodes), 300)
    return time.monotonic() - began


def power_on(lab, nodes=NODES):
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda node: hardware(lab, "power-on", node), nodes))


def power_on_through_bmcs(lab):
    def power(action):  # `power` refuses the option --lab.
        argv = [sys.executable, "-m", "meshctl", "-o", "json", "power", lab.topology, "all", action]
        return json.loads(subprocess.check_output(argv, cwd=ROOT, timeout=900))["power"]

    assert power("status") == dict.fromkeys(NODES, "off")
    assert power("on") == dict.fromkeys(NODES, "on")
    lab.ok("verify", lab.topology, "--wait", "600", timeout=900)


def by_command(lab):
    told = check(lab.ok("-o", "json", "shutdown", lab.topology, "--yes"), "meshctl/shutdown/1")
    assert (len(told["instances"]), told["notes"]) == (5, [])


def by_poweroff(lab):
    for node in NODES:  # the hosts whose guests finish first also begin first
        lab.there(node, "systemctl --no-block poweroff")
        time.sleep(2)


def by_ups(lab):
    lab.ssh("node1", f"echo 'f+ {STATUS_FILE} 644 - - - ups.status: OL' >/etc/tmpfiles.d/mains.conf")
    set_ups(lab, "OB RB")
    wait_for("the battery in doctor", lambda: {"on-battery", "worn-battery"} <= issues(lab).keys(), 90)
    until(lab, "node1", "upsc ups@10.50.1.1 ups.status | grep FSD", 180)  # The battery never becomes low.


@pytest.mark.parametrize(
    ("switch_off", "switch_on"), [(by_command, power_on_through_bmcs), (by_poweroff, power_on), (by_ups, power_on)]
)
def test_guests_end_cleanly_and_run_again(lab, machine, switch_off, switch_on):
    before, placed, written = machine.state(400), instances(lab), logs(lab)
    began = time.monotonic()
    switch_off(lab)
    print(f"{switch_off.__name__}: {time.monotonic() - began:.0f} s, and off {wait_until_off(lab):.0f} s later")
    switch_on(lab)
    wait_until_healthy(lab, 600)
    wait_for("the same instances", lambda: instances(lab) == placed, 300)
    assert machine.state(400).previous_boot == "clean"
    machine.assert_lost_no_write(before)
    assert logs(lab) == {name: [*lines, "clean", "boot"] for name, lines in written.items()}
    assert "5 running, 1 stopped" in lab.call("status", lab.topology, "--timeout=30").stdout
    assert "was lost" not in "".join(lab.ssh(node, "journalctl -u meshctl-healing") for node in NODES)


def test_without_its_section_the_ups_is_not_watched(lab):
    assert lab.bootstrap()["changed"] == 0
    edit(lab, UPS, "")
    assert lab.bootstrap()["ok"]
    for node in NODES:
        lab.ssh(node, "! pgrep 'upsmon|upsd|dummy-ups' && ! grep -rl meshctl /etc/nut")


def test_a_host_without_guests_powers_off_and_leaves_the_others_running(lab, machine):
    """Its time is the "plain host shutdown" of the benchmarks page."""
    lab.ssh("node3", "incus stop on-node3")
    before = machine.state(60)
    lab.there("node3", "systemctl --no-block poweroff")
    print(f"a host without guests is off after {wait_until_off(lab, NODES[2:]):.0f} s")
    assert instances(lab)["on-node1"] == ("node1", "RUNNING")
    machine.assert_lost_no_write(before)
    assert seconds_for_peering(lab) > 2


def seconds_for_peering(lab):
    """Return how long the monitors kept their quorum after the last OSD had stopped."""

    def events():
        log = lab.ssh("node1", "grep -E 'marked itself down|calling monitor election' /var/log/ceph/ceph.log")
        return sorted((datetime.fromisoformat(line.split()[0]), "marked" in line) for line in log.splitlines())

    wait_for("an election", lambda: not events()[-1][1], 60)
    stopped = max(at for at, is_osd in events() if is_osd)
    return (min(at for at, _ in events() if at > stopped) - stopped).total_seconds()


def assert_only_the_writer_runs_again(lab):
    """Check that the writer has ended cleanly, and that `doctor` explains why the container `media` does not start."""
    wait_until_healthy(lab, 600)
    wait_for("the writer", lambda: instances(lab)["writer"][1] == "RUNNING", 120)
    assert lab.ssh("node1", "incus file pull -q writer/root/log -").split() == ["boot", "clean", "boot"]
    issue = issues(lab)["instance-not-running"]
    assert issue["evidence"].startswith("media should be running but is not: ")
    assert "/run/nas" in issue["evidence"]
    lab.ssh("node1", issue["fix"].split("`")[3])
    assert "1 running, 1 stopped" in lab.ok("status", lab.topology, "--timeout=30")


def test_a_single_host_follows_the_owner_s_nut_server_and_names_what_does_not_start_again(tmp_path):
    """Only node1 belongs to the cluster, and node2 is the server."""
    (secret := tmp_path / "password").touch(mode=0o600)
    secret.write_text("s3cret\n")
    (tmp_path / "my.yaml").write_text(FOLLOWER)
    (tmp_path / "lab.yaml").write_text(TRIANGLE_TEXT + UPS)  # The lab then offers NUT's packages.
    for hosts in running_lab(f"nut{os.getpid()}", topology=str(tmp_path / "lab.yaml")):
        set_ups(hosts, "OL", "node2")
        hosts.ssh("node2", NUT_SERVER)
        lab = Lab(hosts.name, str(tmp_path / "my.yaml"))
        assert lab.bootstrap()["ok"]
        launch_containers(lab, media="")
        lab.ssh("node1", "mkdir /run/nas && incus config device add media nas disk source=/run/nas path=/mnt")
        create_writer(lab, "writer", "node1")
        set_ups(hosts, "OB LB", "node2")
        wait_until_off(lab, NODES[:1])
        set_ups(hosts, "OL", "node2")
        power_on(hosts, NODES[:1])
        assert_only_the_writer_runs_again(lab)
