"""A cluster of three grows to seven hosts, and one is removed again. It keeps its data and its instances."""

import os
from pathlib import Path

import pytest

from tests.lab.conftest import Lab, running_lab
from tests.lab.guests import launch_containers
from tests.lab.hosts.recovery import SUM
from tests.lab.hosts.replacement import statuses, whole, work
from tests.lab.steps import TRIANGLE_TEXT

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.stages]

WRAPPER = "/usr/local/sbin/ovs-vsctl"
LATE_OVN = """#!/bin/sh
case "$*" in *ovn-remote=*) sleep 40; rm "$0";; {more} esac
exec /usr/bin/ovs-vsctl "$@"
"""


@pytest.fixture(scope="module")
def labs(tmp_path_factory):
    """Yield one lab of seven cabled hosts, with a topology for each size. The first three hosts are a cluster."""
    directory = tmp_path_factory.mktemp("grow")
    for lab in running_lab(f"gr{os.getpid()}", topology=grown(directory, 7)):
        labs = {count: Lab(lab.name, grown(directory, count)) for count in range(3, 8)}
        assert labs[3].bootstrap()["ok"]
        yield labs


@pytest.fixture(scope="module", autouse=True)
def checksum(labs):
    return work(labs[3])


def grown(folder: Path, count: int) -> str:
    """A topology file: the triangle and further hosts, each with a cable to node1 and one to node2.

    Their /30s are stated, because `links` has none left for a seventh host.
    """
    text, more = TRIANGLE_TEXT, range(4, count + 1)
    cable = '  - {{cable: "node{0}:eth{1} <-> node{1}:eth{0}", prefix: 192.168.99.{2}/30}}'
    for after, lines in {
        "disks: [/dev/sdb]}\n\ncables": (f"  node{n}: {{address: 172.31.0.{10 + n}, disks: [/dev/sdb]}}" for n in more),
        "node3:eth1 <-> node1:eth2\n": (cable.format(n, to, 8 * n + 4 * to) for n in more for to in (1, 2)),
    }.items():
        line, rest = after.split("\n", 1)
        assert after in text
        text = text.replace(after, "\n".join([line, *lines, rest]))
    file = folder / f"{count}.yaml"
    file.write_text(text)
    return str(file)


def delay_ovn(lab, node: str, *, unnoticed: bool = False):
    """Delay the configuration of the chassis once. If meshctl does not notice it, the join fails in its last step."""
    script = LATE_OVN.format(more="*ovn-remote) exit 0;;" if unnoticed else "")
    lab.ssh(node, f"cat >{WRAPPER} && chmod +x {WRAPPER}", given=script)


def test_a_fourth_host_with_a_used_disk_is_added_after_a_failed_join(labs):
    four = labs[4]
    four.ssh("node4", "mkdir /srv/fast && mkfs.ext4 -q /dev/sdb")
    assert four.call("add", four.topology, "node4", "--yes").returncode == 6
    delay_ovn(four, "node4", unnoticed=True)
    failed = four.call("add", four.topology, "node4", "--yes", "--wipe", "node4:/dev/sdb")
    assert (failed.returncode, "Failed to join cluster" in failed.stdout) == (4, True), failed.stdout
    added = four.report("add", four.topology, "node4", "--yes", "--wipe", "node4:/dev/sdb")
    print(f"added in {added['wall_s']:.0f} s")
    assert added["ok"]
    whole(four, 4)
    again = four.report("add", four.topology, "node4", "--yes", "--wipe", "node4:/dev/sdb")
    assert (again["ok"], again["changed"]) == (True, 0)


def test_four_become_seven(labs, checksum):
    seven = labs[7]
    delay_ovn(seven, "node5")
    for count in (5, 6, 7):
        seven.ssh(f"node{count}", "mkdir", "/srv/fast")
        added = seven.report("add", labs[count].topology, f"node{count}", "--yes")
        print(f"{count} hosts after {added['wall_s']:.0f} s")
        assert added["ok"]
    seven.ssh("node5", f"test ! -e {WRAPPER}")
    whole(seven, 7)
    assert seven.ssh("node1", SUM) == checksum


def test_a_host_with_an_instance_is_removed_and_cleaned(labs, checksum):
    seven, six = labs[7], labs[6]
    launch_containers(seven, **{"on-node7": "-s local --target node7"})
    removed = seven.report("remove", seven.topology, "node7", "--yes", "node7")
    print(f"removed in {removed['wall_s']:.0f} s")
    assert removed["ok"]
    whole(six, 6)
    assert six.ssh("node1", SUM) == checksum
    assert statuses(six) == dict.fromkeys(("on-node1", "on-node3", "on-node7"), "RUNNING")
    left = seven.ssh("node7", "ip -br -4 address; wipefs /dev/sdb; ls /etc/ceph /var/lib/ceph/osd")
    assert "10.50.1" not in left
    assert "bluestore" not in left
