"""Commands finish, and guests keep their data, although the controller loses its network for 30 s during each.

`MESHCTL_SEED=N` replays the moments of an earlier run.
"""

import json
import os
import random
import subprocess
from contextlib import contextmanager

import pytest

from meshctl.lab.names import lab_namespace
from tests.lab.conftest import ROOT
from tests.lab.maintenance.reboots import host_flags, watchdogs
from tests.life import maintenance
from tests.life.life import Life
from tests.life.owner import Interruption

pytestmark = [pytest.mark.lab, pytest.mark.long]

# The element of the set expires, which ends the outage. The guests' reports to the history still arrive.
OUTAGE = """
table inet outage
delete table inet outage
table inet outage {
    set ports { type inet_service; flags timeout; elements = { 22 timeout 30s }; }
    chain output { type filter hook output priority 0; tcp dport @ports drop; }
    chain input { type filter hook input priority 0; tcp sport @ports drop; }
}
"""

BOOTSTRAP_STEPS = ("system@", "links@", "firewall@", "frr@", "ceph_mon@", "ceph_osd@", "ovn@", "incus@", "smoke@")
REBOOT_STEPS = ("survives@", r"instances\.drain@", r"ceph_osd\.drain@", "reboot@", r"ceph_osd\.restore@", "healthy@")
UPGRADE_STEPS = ("leftovers@", "packages@node1", "packages@node2", "healthy@node2", r"\.drain@", "restart@")
REPOSITORY_STEPS = (r"backup\.snapshots", r"backup\.resume", r"backup\.disks")
ARCHIVE_STEPS = (r"incus\.volumes",)


@contextmanager
def cut_off(cluster, choices, steps):
    """Cut the controller off during one of the steps of the command that the block runs."""

    def begin_outage():
        command = ["ip", "netns", "exec", lab_namespace(cluster.lab.name), "nft", "-f", "-"]
        subprocess.run(command, input=OUTAGE, text=True, check=True, timeout=30)

    cluster.owner.interruption = Interruption(choices.choice(steps), choices.uniform(0, 1), begin_outage)
    yield
    assert not cluster.owner.interruption, f"the run had no step for {cluster.owner.interruption}"
    report = json.loads((cluster.directory / "run.json").read_text())
    assert any("connected again" in note for note in report["notes"]), report["notes"]
    assert (report["ok"], report["problems"]) == (True, [])


class CutOffLife(Life):
    def _build(self, cluster):
        with cut_off(cluster, random.Random(self.seed), BOOTSTRAP_STEPS):  # noqa: S311  (a seed must repeat its choices)
            cluster.build()


def boots(cluster):
    return {host: cluster.lab.ssh(host, "journalctl -q --list-boots").count("\n") for host in cluster.hosts}


def reboot(cluster, choices):
    """Each host reboots exactly once, and no guest stays on another host."""
    before, locations = boots(cluster), cluster.locations()
    cluster.may_restart = cluster.restarted_by_maintenance()
    with cut_off(cluster, choices, [step + choices.choice(("node1", "node2")) for step in REBOOT_STEPS]):
        report = cluster.owner.operate("reboot", "--nodes=node1,node2")
    assert boots(cluster) == before | {host: before[host] + 1 for host in ("node1", "node2")}
    assert (len(report["rebooted"]), report["remaining"], cluster.locations()) == (2, [], locations)
    assert (host_flags(cluster.lab), watchdogs(cluster.lab)) == ({}, [])


def upgrade(cluster, choices):
    with cut_off(cluster, choices, UPGRADE_STEPS):
        maintenance.upgrade(cluster, choices, ("frr",))


def back_up_to_a_repository(cluster, choices):
    with cut_off(cluster, choices, REPOSITORY_STEPS):
        maintenance.backup(cluster, choices)
    maintenance.restore_instance(cluster, choices, "files")


def back_up_to_an_archive(cluster, choices):
    cluster.destination = cluster.directory / "backups"
    with cut_off(cluster, choices, ARCHIVE_STEPS):
        maintenance.backup(cluster, choices)
    assert len(list(cluster.destination.glob("*.tar.age"))) == 1
    maintenance.restore_instance(cluster, choices, "files")


def test_commands_finish_although_the_controller_is_cut_off():
    seed = int(os.environ.get("MESHCTL_SEED") or random.SystemRandom().randrange(10**6))
    events = [(event.__name__, event) for event in (back_up_to_a_repository, reboot, upgrade, back_up_to_an_archive)]
    directory = ROOT / "build/life-cut-off"
    CutOffLife(f"cut{os.getpid()}", directory, "triangle", seed, events, all_features=False, to_repository=True).run()
