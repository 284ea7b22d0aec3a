"""Today's code takes over a cluster of release 0.4.0 that has alerts, a repository and a bypassed disk.

That release keeps a bypassed disk down although it has recovered, so Ceph is not healthy when the bootstrap begins.
The disk returns only if it answers quickly, so the test needs an idle machine.
"""

import os
import time

import pytest

from meshctl.agent.observer import record
from meshctl.lab.names import lab_namespace
from meshctl.lab.network.netns import call_in
from tests.fakes.inbox import Inbox
from tests.faults import disks, steps
from tests.lab.conftest import ROOT
from tests.lab.guests import wait_for
from tests.life import maintenance, overwritten_data
from tests.life.life import Life
from tests.life.topologies import ROUTER
from tests.released.source import source_of

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.alone]

RELEASE = "c299f91c"
BYPASSED_HOST = "node3"


def wait_for_alert(cluster, name, status, since):
    """Wait until the webhook has received an alert. `since` is a time of the monotonic clock."""

    def is_delivered():
        alerts = (alert for one in cluster.inbox.received if one.at > since for alert in one.body["alerts"])
        return any((alert["labels"]["alertname"], alert["status"]) == (name, status) for alert in alerts)

    wait_for(f"the alert {name} to be reported as {status}", is_delivered, 300)
    cluster.say(f"  the alert {name} was reported as {status} after {time.monotonic() - since:.0f} s")


def down_osds(cluster):
    return [osd["osd"] for osd in cluster.checker.daemons.ceph(BYPASSED_HOST, "osd dump")["osds"] if not osd["up"]]


def bypass_disk(cluster):
    """Let a disk hang until it is bypassed, and wait for the alert. The disk then answers well again."""
    since = time.monotonic()
    with disks.delayed_syncs(cluster, BYPASSED_HOST, steps.LONGEST):
        steps.wait_until_observed(cluster, BYPASSED_HOST, "disk-bypassed")
        steps.wait_for_writes(cluster)
    wait_for_alert(cluster, "disk-bypassed", "firing", since)


def take_over(cluster):
    """Run one bootstrap, which must bring the disk back and restart no guest."""
    (osd,) = down_osds(cluster)
    cluster.owner.source, since = ROOT, time.time()
    assert cluster.owner.operate("bootstrap")["changed"]
    cluster.say(f"  the longest pause was {steps.describe_pause(cluster, cluster.guests, since)}")
    cluster.check_no_agent_crashed(since)
    assert not down_osds(cluster)
    log = cluster.lab.ssh(BYPASSED_HOST, f"journalctl -o cat --since=@{since:.0f} -u {record.UNIT}")
    assert f"osd.{osd} may come up again, because its disk answers well" in log
    cluster.check()


def continue_repository(cluster, first_state):
    """Read the release's backup, add one that builds on it, and restore a guest from each."""
    earlier = cluster.memory.backup
    cluster.owner.operate("backup", f"--verify={cluster.destination}")
    overwritten_data.back_up_second_state(cluster, None, first_state)
    overwritten_data.restore_second_state(cluster, None)

    cluster.memory.backup, guest = earlier, cluster.guests["shop-app"]
    cluster.owner.operate(*maintenance.delete_for_restore(cluster, guest), first_state.date_option)
    maintenance.start_restored(cluster, guest)
    cluster.may_restart = {"files", "shop-app"}


def check_new_alert(cluster):
    for action, status in (("cut", "firing"), ("heal", "resolved")):
        since = time.monotonic()
        cluster.hardware(action, "node1", "node2")
        wait_for_alert(cluster, "cable-down", status, since)


class Takeover(Life):
    def _live(self, cluster):
        cluster.inbox = call_in(lab_namespace(self.name), lambda: Inbox(ROUTER, (80, 25)))
        with cluster.inbox:
            cluster.owner.source = source_of(RELEASE, self.directory / "released")
            cluster.build()
            cluster.checker.check_guests()  # From now on, the checker fails if a guest boots again.
            first_state = overwritten_data.back_up_first_state(cluster, None)
            bypass_disk(cluster)

            take_over(cluster)
            continue_repository(cluster, first_state)
            check_new_alert(cluster)
            cluster.check()


def test_no_guest_restarts_and_the_disk_the_alerts_and_the_repository_work():
    Takeover(
        f"bypass{os.getpid()}",
        ROOT / "build/life-takeover-with-bypass",
        "triangle",
        1,
        events=[],
        all_features=False,
        to_repository=True,
        lab_options=("--no-backports",),
        sections={"monitoring": {"webhook": {"url": f"http://{ROUTER}/hook"}}},
    ).run()
