"""Create instances that write until a shutdown, and list the issues after it."""

from tests.unit.cli.schemas import check

NODES = ("node1", "node2", "node3")
SECONDS = {"node1": 1, "node2": 3, "node3": 20}
"""How long the container of each host takes to shut down. Its last write needs the other hosts' monitors."""
WRITER = """#!/bin/sh
trap 'sleep {seconds}; echo clean >>/root/log; sync /root/log; exit' PWR
echo boot >>/root/log
while :; do echo >>/root/busy; sync /root/log /root/busy; sleep 0.5; done
"""


def create_writer(lab, name, node, options=""):
    lab.ssh(node, f"incus create -q obedient {name} --target {node} {options} </dev/null")
    program = WRITER.format(seconds=SECONDS[node])
    lab.ssh(node, f"incus file push -q - {name}/sbin/init --mode 755 && incus start {name}", given=program)


def issues(lab):
    told = check(lab.call("-o", "json", "doctor", lab.topology, "--timeout=30").stdout, "meshctl/doctor/1")
    return {one["issue"]: one for one in told["issues"]}
