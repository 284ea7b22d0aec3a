"""Today's code takes over a cluster of release 0.5.0 with a virtual machine, alerts and scheduled backups."""

import os
import time
from functools import partial

import pytest

from tests.lab.advice import wait_for_doctor
from tests.lab.conftest import ROOT
from tests.life import failures, maintenance
from tests.life.life import Life
from tests.released.source import source_of

pytestmark = [pytest.mark.lab, pytest.mark.long]

RELEASE = "7e5f186d"
LONGEST_PAUSE = 5
"""A guest writes once a second. The loss of an OSD or of the monitors' quorum would take longer than this."""


class Takeover(Life):
    def _build(self, cluster):
        owner, history = cluster.owner, cluster.workload.history
        owner.source = source_of(RELEASE, self.directory / "released")
        cluster.build()
        maintenance.backup(cluster, None)
        cluster.checker.check_guests()

        owner.source, since = ROOT, time.time()
        assert owner.operate("bootstrap")["changed"]
        cluster.checker.check_guests()  # This fails if any guest has booted again.
        cluster.check_no_agent_crashed(since)
        pauses = {name: history.longest_pause(one.mac, "root", since) for name, one in cluster.guests.items()}
        self.say(f"  the longest pauses: {', '.join(f'{name} {pause:.1f} s' for name, pause in pauses.items())}")
        assert max(pauses.values()) < LONGEST_PAUSE, pauses


class TakeoverInTheLan(Takeover):
    """Ceph's daemons encrypt their traffic only after the rolling reboot that the changelog asks for."""

    def _build(self, cluster):
        super()._build(cluster)
        wait_for_doctor(cluster.lab, lambda report: issue_names(report) == {"ceph-encryption-pending"})
        cluster.may_restart = cluster.restarted_by_maintenance()
        cluster.owner.operate("reboot", "--if-needed")


def issue_names(report):
    return {one["issue"] for one in report["issues"]}


def test_no_guest_restarts_and_the_old_archive_and_the_new_agent_work():
    events = [
        ("restore_instance", partial(maintenance.restore_instance, name="files")),
        ("scheduled_backup", maintenance.scheduled_backup),
        ("power_loss", partial(failures.power_loss, host="node2")),
    ]
    Takeover(f"last{os.getpid()}", ROOT / "build/life-last-release", "triangle", 1, events).run()


def test_no_guest_restarts_where_the_mesh_shares_the_lan():
    directory = ROOT / "build/life-last-witness"
    TakeoverInTheLan(f"last{os.getpid()}", directory, "witness", 1, [], all_features=False).run()
