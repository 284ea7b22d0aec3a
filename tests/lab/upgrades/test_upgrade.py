"""Two versions of real packages: all hosts go from one to the other while they work, also when a run is killed."""

import json
import time
from typing import Any

import pytest

from meshctl.services import apt
from tests.lab.figures import phases
from tests.lab.load import NODES, PING, Interval, Load, gaps, longest, total
from tests.lab.maintenance.reboots import host_flags, watchdogs, working
from tests.lab.newer import Newer
from tests.lab.steps import boot_id
from tests.lab.upgrades.interruption import kill_during_unpacking

pytestmark = [pytest.mark.lab, pytest.mark.long]

SCHEMA = "ovsdb-client get-schema-version unix:/run/ovn/ovnnb_db.sock OVN_Northbound"
INSTALL_OWN_PACKAGE = r"""set -eu
mkdir -p /srv/own/p/DEBIAN /srv/own/p/usr/lib/systemd/system && cd /srv/own
printf '[Service]\nExecStart=sleep infinity\n[Install]\nWantedBy=default.target\n' >p/usr/lib/systemd/system/own.service
printf '#!/bin/sh -e\nsystemctl enable own.service --now\nsystemctl restart own\n' >p/DEBIAN/postinst
chmod 755 p/DEBIAN/postinst
for version in 1 2; do
    printf 'Package: own\nVersion: %s\nArchitecture: all\nMaintainer: none\nDescription: own\n' $version >p/DEBIAN/control
    dpkg-deb -b p $version.deb
done
{ cat p/DEBIAN/control; echo Filename: 2.deb; echo "Size: $(wc -c <2.deb)"; echo "SHA256: $(sha256sum 2.deb | head -c 64)"; } >Packages
echo 'deb [trusted=yes] file:/srv/own ./' >/etc/apt/sources.list.d/own.list
dpkg -i 1.deb && apt-get update
"""  # noqa: E501  (one command on each line)


@pytest.fixture(scope="module")
def newer(tmp_path_factory) -> Newer:
    """The second version of everything."""
    return Newer.made(tmp_path_factory.mktemp("newer") / "repository", "+mesh2")


def test_a_dry_run_shows_versions_and_steps_and_changes_nothing(cluster, newer: Newer):
    newer.offer(cluster)
    shown = json.loads(cluster.ok("-o", "json", "upgrade", cluster.topology, "--dry-run"))
    assert {one["name"]: one["available"] for one in shown["packages"]["node1"]} == newer.versions
    assert len(shown["runbook"]) == 10
    assert installed(cluster, "node1")["frr"] != newer.versions["frr"]


def test_an_upgrade_under_load(cluster, newer: Newer):
    """Nothing is lost, nobody reboots, and every daemon runs the new code afterwards."""
    newer.offer(cluster)
    boots, schema = [boot_id(cluster, node) for node in NODES], cluster.ssh("node1", SCHEMA)
    with working(cluster) as load:
        report = upgrade(cluster)
        figures = Figures(load, report)
        print(figures)
        assert figures.failed_writes == 0
        assert figures.lost_writes == []
        # These limits lie below the timeouts that an unannounced stop of an OSD or a router would cost.
        assert max(figures.slow_before, figures.slow_after) < 10, figures
        assert figures.pings_before < 4, figures
    assert [boot_id(cluster, node) for node in NODES] == boots
    assert cluster.ssh("node1", SCHEMA) != schema, "the databases have the schema of the new packages"
    everything_is_new(cluster, newer)
    again = upgrade(cluster)
    assert (again["changed"], again["packages"]) == (0, {node: [] for node in NODES})


def test_a_run_killed_with_half_unpacked_packages_is_ended(cluster, tmp_path):
    """The controller dies, and on the host dpkg and the script around it: masked units, half installed packages."""
    third = Newer.made(tmp_path / "repository", "+mesh3")
    third.offer(cluster)
    # As if an earlier run had ended at the worst moment: a package is new, and what it needs is not.
    cluster.ssh("node1", "dpkg", "--unpack", "/srv/newer/ceph-common.deb")
    assert cluster.there("node1", "apt-get", "-s", "check").returncode != 0
    kill_during_unpacking(cluster, "node1", seconds=300)
    assert cluster.ssh("node1", "find", "/run/systemd/system", "-lname", "/dev/null").strip(), "nothing was masked"
    assert upgrade(cluster)["ok"]
    everything_is_new(cluster, third)
    assert upgrade(cluster)["changed"] == 0


def test_frr_survives_an_installation_that_outlasts_its_watchdog(cluster, tmp_path):
    newest = Newer.made(tmp_path / "repository", "+mesh4", ("frr",))
    newest.offer(cluster, "node1")
    hook, processes = "/etc/apt/apt.conf.d/99slow", cluster.ssh("node1", "pidof watchfrr ospfd")
    cluster.ssh("node1", f"apt-get -q update && cat >{hook}", given='DPkg::Pre-Invoke {"sleep 70";};\n')
    try:
        cluster.ssh("node1", f"sh -s -- frr -- frr={newest.versions['frr']}", given=apt.UPGRADE)
    finally:
        cluster.ssh("node1", "rm", hook)
    assert installed(cluster, "node1")["frr"] == newest.versions["frr"]
    assert cluster.ssh("node1", "pidof watchfrr ospfd") == processes


def test_a_package_that_restarts_its_unit_with_systemctl_is_upgraded_without_a_restart(cluster):
    """Zabbly's Incus is such a package."""
    state = "systemctl show -p MainPID,UnitFileState own"
    cluster.ssh("node1", INSTALL_OWN_PACKAGE)
    before = cluster.ssh("node1", state)
    cluster.ssh("node1", "sh -s -- own -- own=2", given=apt.UPGRADE)
    assert cluster.ssh("node1", "dpkg-query -Wf '${Version} ${db:Status-Status}' own") == "2 installed"
    assert cluster.ssh("node1", state) == before


def upgrade(lab):
    return json.loads(lab.ok("-o", "json", "upgrade", lab.topology, "--yes", timeout=1500))


def everything_is_new(lab, newer: Newer):
    for node in NODES:
        assert newer.versions.items() <= installed(lab, node).items()
        assert "(deleted)" not in lab.ssh(node, "ls", "-l", "/proc/[0-9]*/exe", "2>/dev/null", "||", "true")
        assert not lab.ssh(node, "find", "/run/systemd/system", "-lname", "/dev/null").strip()
        lab.ssh(node, "test ! -e /usr/sbin/policy-rc.d")
    assert host_flags(lab) == {}
    assert watchdogs(lab) == []


def installed(lab, node: str) -> dict[str, str]:
    lines = lab.ssh(node, "dpkg-query", "-W", "-f", "'${Package} ${Version}\\n'").splitlines()
    return dict(line.split() for line in lines)


class Figures:
    """What an upgrade cost those who were at work: while hosts were drained one by one, and the rest of the time."""

    def __init__(self, load: Load, report: dict[str, Any]):
        self._seconds = report["wall_s"]
        cycles, moving = phases(load.lab, "upgrade")
        self._cycles = {node: round(cycle.seconds, 1) for node, cycle in cycles.items()}
        drained = Interval(min(c.start for c in cycles.values()), max(c.end for c in cycles.values()))
        began = time.time() - report["wall_s"]
        self.failed_writes = sum(at > began for node in NODES for at in load.failures(node))
        slow = [(at, took, node) for node in NODES for at, took in load.writes(node) if at > began]
        self.slow_before = max((took for at, took, _ in slow if at < drained.start), default=0.0)
        self.slow_after = max(
            (took for at, took, node in slow if at > drained.start and not cycles[node].start < at < cycles[node].end),
            default=0.0,
        )
        silent = {pair: [gap for gap in gaps(load.pings(*pair), PING) if gap.end > began] for pair in load.pairs()}
        self.pings_before = max(total(gap for gap in found if gap.end < drained.start) for found in silent.values())
        self.moves = [
            round(longest(gap for gap in silent[other, node] if gap.touches(one)), 1)
            for node in NODES
            for one in moving[node]
            for other in [next(name for name in NODES if name != node)]
        ]
        self.lost_writes = [block for node in NODES for block in load.lost_writes(node)]

    def __str__(self) -> str:
        return (
            f"upgrade: {self._seconds:.1f} s, hosts drained for {self._cycles} s; longest RBD write before that "
            f"{self.slow_before:.2f} s, then {self.slow_after:.2f} s; {self.failed_writes} failed, "
            f"{len(self.lost_writes)} lost; pings lost before that {self.pings_before:.2f} s; moves {self.moves} s"
        )
