"""A single host restarts crashed instances, also in a tenant's project, and alerts its owner."""

import os
import time

import pytest

from tests.lab.conftest import running_lab
from tests.lab.guests import SMALL, crash, launch_containers, until, wait_for, wait_for_restart
from tests.lab.healing.crash_reports import JOURNAL
from tests.lab.steps import CONTROLLER, apply, open_inbox

pytestmark = [pytest.mark.lab, pytest.mark.long]

HOST = "node1"
TOPOLOGY = """cluster: single
nodes:
  node1: {address: 172.31.0.11, disks: [/dev/sdb, /dev/sdc]}
mesh: {loopbacks: 10.50.1.0/24, links: 192.168.11.0/24}
ceph:
  pools:
    incus: {failure_domain: osd}
monitoring:
  webhook: {url_file: hook}
incus:
  projects:
    shop:
      pools: {local: 50GiB}
      images: own
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    topology = tmp_path_factory.mktemp("crashes") / "my.yaml"
    topology.write_text(TOPOLOGY)
    topology.with_name("hook").write_text(f"http://{CONTROLLER}/hook\n")
    yield from running_lab(f"crash1{os.getpid()}", topology=str(topology))


@pytest.fixture(scope="module", autouse=True)
def inbox(lab):
    with open_inbox(lab) as receiver:
        assert lab.bootstrap()["ok"]
        launch_containers(lab, broken="", box="")
        options = "--project shop -s local -d root,size=100MiB"
        lab.ssh(HOST, "incus image export -q obedient /root/image")
        lab.ssh(HOST, "incus image import -q /root/image* --alias obedient --project shop")
        lab.ssh(HOST, f"incus launch -q obedient box {options} </dev/null")
        lab.ssh(HOST, f"incus create -q --empty --vm vm {options} {SMALL} -c security.secureboot=false </dev/null")
        yield receiver


def replace_init(lab, name, script):
    lab.ssh(HOST, f"incus file delete {name}/sbin/init")
    lab.ssh(HOST, f"incus file push --mode=755 - {name}/sbin/init", given=f"#!/bin/sh\n{script}\n")


def wait_for_alert(inbox, summary):
    wait_for(summary, lambda: any(summary in one.body["text"] for one in inbox.received), 400)


def test_a_shutdown_of_incus_is_no_crash_even_if_init_exits_with_an_error(lab):
    replace_init(lab, "box", "trap 'exit 3' PWR; while :; do sleep 3600 & wait; done")
    lab.ssh(HOST, "incus restart -f box && sleep 2 && incus stop box && sleep 6 && incus start box && sleep 2")
    lab.ssh(HOST, "incus admin shutdown && systemctl restart incus")
    until(lab, HOST, "test $(incus list --all-projects -f csv -c s | grep -c RUNNING) = 3", 240)
    time.sleep(5)
    assert "crashed:" not in lab.ssh(HOST, JOURNAL)


def test_a_tenants_instances_come_back(lab):
    lab.ssh(HOST, "incus start vm --project shop")
    for name in ("box", "vm"):
        wait_for_restart(lab, HOST, name, crash(lab, HOST, name, "shop"), "shop")
    lab.ssh(HOST, "incus pause vm --project shop")  # The firmware would keep a processor busy.


def test_a_container_whose_init_fails_at_once_is_given_up(lab):
    replace_init(lab, "broken", "exit 1")
    crash(lab, HOST, "broken")
    until(lab, HOST, f"{JOURNAL} | grep 'instance broken stays stopped'", 240)
    assert "Instance broken stays stopped after 3 restarts" in lab.ok("why", lab.topology)


def test_the_owner_gets_alerts(inbox):
    wait_for_alert(inbox, "the instance shop/box has crashed")
    wait_for_alert(inbox, "the instance shop/vm has crashed")
    wait_for_alert(inbox, "the instance broken is still down after a crash")


def test_the_topology_switches_all_restarts_off(lab):
    assert apply(lab, f"{TOPOLOGY}  restart_crashed: false\n")["ok"]
    lab.ssh(HOST, "incus resume vm --project shop")
    for name in ("box", "vm"):
        crash(lab, HOST, name, "shop")
        until(lab, HOST, f"test $({JOURNAL} | grep -c 'instance shop/{name} crashed') = 2", 60)
    time.sleep(30)
    assert lab.ssh(HOST, "incus list --project shop -f csv -c s").split() == ["STOPPED"] * 2
