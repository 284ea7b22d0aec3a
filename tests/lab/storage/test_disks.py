"""Disks with something on them: refused by name before any change, and emptied only when named with --wipe."""

import asyncio
import os
import re
from collections.abc import Iterator
from dataclasses import replace

import pytest

from meshctl.contract.cluster import Cluster
from meshctl.roles.preflight.role import Preflight
from meshctl.roles.wipe.role import WipeRole
from meshctl.topology import Topology
from tests.lab.conftest import Lab, running_lab
from tests.lab.failing import inside
from tests.lab.steps import NODES
from tests.lab.storage.disk_contents import BYTES, SCRIPTS, THEIRS, WIPE, put

pytestmark = [pytest.mark.lab, pytest.mark.long]

TITLE = r"/dev/sdb \(unknown model, no serial number, 8\.6 GB\)"

KINDS = (*SCRIPTS, *BYTES)
IN_USE = {"a volume group", "a mounted file system", "the system"}
ROUNDS = [KINDS[start : start + 3] for start in range(0, len(KINDS), 3)]


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    yield from running_lab(f"fld{os.getpid()}")


def look(lab: Lab, *wipe: str, empty: bool = False) -> dict[str, list[str]]:
    """What preflight refuses on each host, as an operator reads it; `empty`: then let the disks be emptied."""

    async def work(given: Cluster) -> dict[str, list[str]]:
        cluster = replace(given, wipe=frozenset((node, "/dev/sdb") for node in wipe))
        problems = await Preflight(cluster.topology).verify(cluster)
        if empty:
            await emptied(cluster.topology, cluster)
        assert all(problem.refused and problem.final and problem.advice for problem in problems), problems
        said = {node: [p for p in problems if p.host == node] for node in NODES}
        return {node: [f"{p.what}: {p.seen}: {p.advice}" for p in found] for node, found in said.items()}

    return inside(lab, work)


async def emptied(topology: Topology, cluster: Cluster) -> None:
    role = WipeRole(topology)
    await role.prepare(cluster)
    await asyncio.gather(*(role.apply(node, cluster.host(node), cluster) for node in topology.nodes))
    assert await role.verify(cluster) == []


@pytest.mark.parametrize("kinds", ROUNDS, ids=", ".join)
def test_each_kind_is_refused_and_may_be_wiped_unless_it_is_in_use(lab: Lab, kinds: tuple[str, ...]) -> None:
    seen = {node: put(lab, node, kind) for node, kind in zip(NODES, kinds, strict=False)}
    refused = look(lab)
    for node, pattern in seen.items():
        [line] = refused[node]
        assert re.match(rf"{TITLE} (is|belongs) .*{pattern}", line), line
    free = [node for node, kind in zip(NODES, kinds, strict=False) if kind not in IN_USE]
    look(lab, *free, empty=True)
    assert [look_again(lab, node) for node in free] == [""] * len(free)
    for node, kind in zip(NODES, kinds, strict=False):
        if kind in IN_USE:
            [line] = look(lab, node)[node]
            assert "so it will not be wiped" in line


def look_again(lab: Lab, node: str) -> str:
    """What is left: signatures, partitions, data at either end."""
    script = (
        "wipefs --no-act --noheadings $d; lsblk --noheadings --list --output NAME,TYPE $d | grep part;"
        " head -c 10M $d | tr -d '\\0'; tail -c 1M $d | tr -d '\\0'"
    )
    return lab.ssh(node, f"d=/dev/sdb; {script}; :")


def traces(lab: Lab) -> list[str]:
    """What a bootstrap would leave on hosts: files, packages' configuration, units, addresses."""
    script = (
        "find /etc /usr/local /var/lib/ceph /var/lib/meshctl -newer /tmp/reference -type f 2>/dev/null"
        " | grep -v -e ^/etc/lvm -e mtab; ip -4 -o addr show dev lo; systemctl is-active frr ceph-mon.target"
    )
    return [lab.ssh(node, script + "; :") for node in NODES]


def test_what_is_in_use_stops_the_run_before_any_change(lab: Lab) -> None:
    """Named with --wipe or not."""
    put(lab, "node1", "the system")
    put(lab, "node2", "a volume group")
    put(lab, "node3", "another cluster's OSD")
    lab.ssh("node3", "setsid sleep 600 </dev/sdb >/dev/null 2>&1 &")
    before = traces(lab)
    done = lab.call("bootstrap", lab.topology, "--yes", *WIPE)
    assert done.returncode == 6, done.stdout + done.stderr
    assert re.search(rf"node1: {TITLE} is the system disk, so it will not be wiped", done.stdout), done.stdout
    assert re.search(rf"node2: {TITLE} belongs to LVM, so it will not be wiped", done.stdout)
    assert "vgremove pictures; pvremove /dev/sdb" in done.stdout
    assert re.search(rf"node3: {TITLE} is in use by sleep \(process \d+\), so it will not be wiped", done.stdout)
    assert "signatures: ext4" in done.stdout
    assert signatures(lab) == [{"ext4"}, {"LVM2_member"}, {"ceph_bluestore"}]
    assert traces(lab) == before


def signatures(lab: Lab) -> list[set[str]]:
    return [set(lab.ssh(node, "wipefs --noheadings --output TYPE /dev/sdb").split()) for node in NODES]


def test_only_disks_of_the_topology_can_be_named(lab: Lab) -> None:
    done = lab.call("bootstrap", lab.topology, "--yes", "--wipe", "node1:/dev/sda")
    assert done.returncode == 1
    assert "the topology has no such disk" in done.stderr
    assert "node1:/dev/sdb, node2:/dev/sdb" in done.stderr


def test_plan_shows_what_would_be_destroyed(lab: Lab) -> None:
    put(lab, "node1", "partitions")
    put(lab, "node2", "a physical volume")
    put(lab, "node3", "another cluster's OSD")
    done = lab.call("plan", lab.topology, *WIPE)
    assert done.returncode == 2, done.stdout + done.stderr
    for node, contents in (("node1", "gpt"), ("node2", "LVM2_member"), ("node3", f"Ceph cluster {THEIRS}")):
        pattern = rf"Wipe on {node}\n.*\n +because: --wipe destroys everything on {TITLE}: .*{contents}"
        assert re.search(pattern, done.stdout), done.stdout
    assert signatures(lab) == [{"gpt", "PMBR"}, {"LVM2_member"}, {"ceph_bluestore"}]
