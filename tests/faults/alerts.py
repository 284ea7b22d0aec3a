"""The alerts that name a half-dead part reach the owner."""

from meshctl.lab.names import lab_namespace
from meshctl.lab.network.netns import call_in
from tests.fakes.inbox import Inbox
from tests.faults import disks, network, steps
from tests.lab.guests import wait_for
from tests.life.topologies import ROUTER


def named(cluster, host):
    def wait_for_alert(text):
        cluster.say(
            f"  {wait_for(text, lambda: [one.body for one in inbox.received if text in str(one.body)], 200)[0]}"
        )

    steps.add_services(cluster)
    with call_in(lab_namespace(cluster.lab.name), lambda: Inbox(ROUTER, (80, 25))) as inbox:
        with disks.delayed_syncs(cluster, host, steps.LONGEST):
            wait_for_alert(f"on /dev/sdb (no serial number) in {host} hung")
        cluster.lab.ssh(host, "ceph osd rm-noup $(ceph osd ls)")
        with network.silent_ports(cluster, [host], "u"):
            wait_for_alert(f"the uplink eth3 of {host} passes no traffic")
