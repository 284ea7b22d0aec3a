"""A cluster of three grows to four hosts and shrinks again: real daemons, its data and instances all the time."""

import os
from pathlib import Path

import pytest

from tests.lab.conftest import Lab, running_lab
from tests.lab.guests import launch_containers
from tests.lab.hosts.recovery import SUM
from tests.lab.hosts.replacement import statuses, whole, work
from tests.lab.steps import TRIANGLE_TEXT

pytestmark = [pytest.mark.lab, pytest.mark.long]

WRAPPER = "/usr/local/sbin/ovs-vsctl"
LATE_OVN = """#!/bin/sh
case "$*" in *ovn-remote=*) sleep 40; rm "$0";; {more} esac
exec /usr/bin/ovs-vsctl "$@"
"""


@pytest.fixture
def four(tmp_path):
    """Four cabled hosts, three of which are a cluster."""
    yield from founded(f"gr{os.getpid()}", grown(tmp_path, 4))


def founded(name: str, topology: str):
    """All hosts of the topology, and a cluster of the triangle's three."""
    for lab in running_lab(name, topology=topology):
        assert Lab(name).bootstrap()["ok"]
        yield lab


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


def test_a_fourth_host_is_added_and_removed_again(four):
    three = Lab(four.name)
    before = work(three)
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
    launch_containers(four, **{"on-node4": "-s local --target node4"})

    removed = four.report("remove", four.topology, "node4", "--yes", "node4")
    print(f"removed in {removed['wall_s']:.0f} s")
    assert removed["ok"]
    whole(three, 3)
    assert three.ssh("node1", SUM) == before
    assert statuses(three) == dict.fromkeys(("on-node1", "on-node3", "on-node4"), "RUNNING")
    left = four.ssh("node4", "ip -br -4 address; wipefs /dev/sdb; ls /etc/ceph /var/lib/ceph/osd")
    assert "10.50.1" not in left
    assert "bluestore" not in left


def test_three_become_seven(tmp_path):
    files = {count: grown(tmp_path, count) for count in (4, 5, 6, 7)}
    for lab in founded(f"g7{os.getpid()}", files[7]):
        before = work(Lab(lab.name))
        delay_ovn(lab, "node4")
        for count, file in files.items():
            Lab(lab.name, file).ssh(f"node{count}", "mkdir", "/srv/fast")
            added = lab.report("add", file, f"node{count}", "--yes")
            print(f"{count} hosts after {added['wall_s']:.0f} s")
            assert added["ok"]
        lab.ssh("node4", f"test ! -e {WRAPPER}")
        whole(Lab(lab.name, files[7]), 7)
        assert lab.ssh("node1", SUM) == before
