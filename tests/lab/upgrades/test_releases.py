"""Clusters on other releases than the lab's usual one: how they live, and what each step of it takes."""

import os
import time
from collections.abc import Callable, Iterator

import pytest

from tests.lab.bootstrap.settling import wait_until_healthy
from tests.lab.conftest import Lab, running_lab
from tests.lab.hosts.recovery import SUM, WRITE, recovered_again, settled
from tests.lab.maintenance.reboots import reboot
from tests.lab.upgrades.renewed_hosts import replaced

pytestmark = pytest.mark.lab

NODES = ("node1", "node2", "node3")
OTHERS = {
    "Debian 13": ("--no-backports",),
    "Debian 13 with Incus 7": ("--backports",),
}


@pytest.fixture
def debian12() -> Iterator[Lab]:
    """Three hosts with Debian 12."""
    yield from running_lab(f"old{os.getpid()}", "--release", "bookworm")


@pytest.mark.long
def test_debian_12_becomes_a_cluster_and_stays_one(debian12: Lab) -> None:
    live(debian12, "Debian 12", founded, again)


@pytest.mark.long
def test_debian_12_is_maintained(debian12: Lab) -> None:
    live(
        debian12,
        "Debian 12",
        founded,
        all_rebooted,
        without_power,
        replaced,
        replaced_by_newer,
        again,
        any_northd_works,
        all_rebooted,
        without_power,
        rest_replaced_by_newer,
        again,
        any_northd_works,
    )


@pytest.mark.long
def test_the_only_newer_host_survives_the_others(debian12: Lab) -> None:
    live(debian12, "Debian 12 and 13", founded, replaced_by_newer, recovered_on_newer, again, any_northd_works)


@pytest.mark.long
@pytest.mark.parametrize("hosts", OTHERS)
def test_other_hosts_live_as_well(hosts: str) -> None:
    for lab in running_lab(f"rel{os.getpid()}", *OTHERS[hosts]):
        live(lab, hosts, founded, again, all_rebooted, without_power, replaced)


def live(lab: Lab, hosts: str, *steps: Callable[[Lab], None]) -> None:
    """Take a cluster through these steps, and print how long each took."""
    for step in steps:
        began = time.monotonic()
        step(lab)
        print(f"{hosts}: {step.__name__} {time.monotonic() - began:.0f} s", flush=True)


def founded(lab: Lab) -> None:
    assert lab.bootstrap()["ok"]


def again(lab: Lab) -> None:
    assert lab.bootstrap()["changed"] == 0


def all_rebooted(lab: Lab) -> None:
    assert [done["host"] for done in reboot(lab)["rebooted"]] == list(NODES)


def without_power(lab: Lab) -> None:
    """All hosts come back by themselves, and need nothing from a run."""
    for change in ("power-off", "power-on"):
        for node in NODES:
            lab.ok("lab", change, lab.topology, node)
    wait_until_healthy(lab, 180)
    again(lab)


def replaced_by_newer(lab: Lab) -> None:
    """As an owner of Debian 12 installs it today."""
    replaced(lab, "--release", "trixie")


def rest_replaced_by_newer(lab: Lab) -> None:
    for node in ("node2", "node1"):
        replaced(lab, "--release", "trixie", node=node)
    assert [lab.ssh(node, "systemctl is-active ovn-northd") for node in NODES] == ["active\n"] * 3


def recovered_on_newer(lab: Lab) -> None:
    """Both Debian 12 hosts are lost. The survivor's masked northd takes over, and new hosts join it."""
    assert lab.there("node3", "systemctl is-enabled ovn-northd").stdout == "masked\n"
    before = lab.ssh("node3", WRITE).split()[0]
    for node in ("node1", "node2"):
        lab.ok("lab", "power-off", lab.topology, node)
    settled(lab, "recover", lab.topology, "--no-backup")
    assert recovered_again(lab)["given_up"] == ["node1", "node2"]
    lab.ssh("node3", "ovn-nbctl --timeout=60 --wait=sb sync")
    assert lab.ssh("node3", SUM).split()[0] == before
    for node in ("node1", "node2"):
        lab.ok("lab", "renew", lab.topology, node, "--release", "trixie")
    assert lab.report("bootstrap", lab.topology, "--yes", "--accept-new-host-keys")["ok"]
    assert lab.ssh("node1", SUM).split()[0] == before


def any_northd_works(lab: Lab) -> None:
    """Each northd that could take over does so in turn, and passes a change on to the southbound database."""
    running = [node for node in NODES if not lab.there(node, "pgrep -x ovn-northd").returncode]
    assert len(running) >= 2
    for active in running:
        for node in running:
            lab.ssh(node, f"ovn-appctl -t ovn-northd {'resume' if node == active else 'pause'}")
        lab.ssh(active, "ovn-nbctl --no-leader-only --timeout=60 --wait=sb sync")
    for node in running:
        lab.ssh(node, "ovn-appctl -t ovn-northd resume")
