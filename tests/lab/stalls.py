"""The writers of `certify --host-loss` in a lab, and the failures that they are measured against."""

import time
from contextlib import contextmanager
from pathlib import Path

from meshctl.certify import writers
from tests.lab.guests import wait_for
from tests.lab.steps import frozen, others, without_power

INCUS = f"incus --project {writers.PROJECT}"


def create_image(lab):
    script, workload = (Path(writers.__file__).with_name(name).read_text() for name in ("image.sh", "workload.sh"))
    lab.ssh("node1", f"incus project create -q {writers.PROJECT} </dev/null && cat >/root/image.sh", given=script)
    lab.ssh("node1", f"sh /root/image.sh {writers.PROJECT}", given=workload)


def reports(lab, node, lines="+1"):
    return writers.parse_reports(lab.ssh(node, f"sh -s -- {lines}", given=writers.REPORTS))


@contextmanager
def writing(lab, nodes):
    """Run a new container on each of the nodes."""
    for node in nodes:
        lab.ssh(node, f"{INCUS} launch -q workload on-{node} --target {node} -s remote -n overlay </dev/null")
        wait_for("the first write", lambda node=node: reports(lab, node, "1"), 60)
    yield
    lab.ssh("node1", f"{INCUS} delete --force {' '.join(f'on-{node}' for node in nodes)}")


def stall_so_far(lab, nodes):
    """Wait until all containers on the nodes write, and return the longest time between two writes."""
    for node in nodes:
        before = set(reports(lab, node, "1"))
        wait_for("a write", lambda node=node, before=before: not before & set(reports(lab, node, "1")), 200)
    return max(writers.longest_stall(reports(lab, node)) for node in nodes)


@contextmanager
def silent_cables(lab, node):
    lab.ssh(node, "for nic in eth1 eth2; do tc qdisc add dev $nic root pfifo limit 0; done")
    yield
    lab.ssh(node, "for nic in eth1 eth2; do tc qdisc del dev $nic root; done")


@contextmanager
def reboot(lab, node):
    boot = lab.ssh(node, "systemctl show -p UserspaceTimestampMonotonic")
    lab.there(node, "reboot")
    yield
    again = "systemctl show -p UserspaceTimestampMonotonic"
    wait_for("the next boot", lambda: lab.there(node, again).stdout not in {"", boot}, 300)


FAILURES = (without_power, frozen, silent_cables, reboot)


def seconds_until_restart(lab, node, mac, began):
    def restarted():
        return any(one.mac == mac for other in others(node) for one in reports(lab, other, "1"))

    wait_for("the container to write on another host", restarted, 200)
    return time.monotonic() - began
