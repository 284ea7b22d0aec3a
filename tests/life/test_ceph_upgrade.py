"""A cluster that release 0.3.0 has built on Debian 13 is taken over, and reaches Ceph 20 while its guests write.

No build of Ceph 20 for Debian 13 can be reached, so a local repository offers that of Debian testing. The newer
libraries that this build needs come from a second source.
"""

import os
import subprocess
import time
from itertools import pairwise

import pytest

from meshctl.lab.image.build import image_path
from meshctl.services.ceph import key_types
from tests.lab import site_servers
from tests.lab.conftest import ROOT
from tests.lab.fetched import fetch
from tests.lab.newer import Newer
from tests.life import ceph_keys, maintenance, shared_storage
from tests.life.life import Life
from tests.life.owner import REFUSED, Interruption
from tests.life.topologies import ROUTER

pytestmark = [pytest.mark.lab, pytest.mark.long]

URL = f"http://{ROUTER}:8080/debian"
CEPH = ("ceph-mon", "ceph-mgr", "ceph-osd", "ceph-mds", "ceph-volume", "ceph-common", "ceph-fuse", "radosgw")


def publish(cluster, _random):
    """Build both sources. The one with Ceph also has a newer FRR, which the hosts must not take."""
    directory, root = cluster.directory, image_path("full") / "rootfs"
    (libraries := directory / "libraries").mkdir()
    offered = []
    for package in fetch(root, directory / "apt", *CEPH, "frr", release="forky"):
        source = subprocess.check_output(["dpkg-deb", "-W", "--showformat=${source:Package}", package], text=True)
        if source in {"ceph", "frr"}:
            offered.append(package)
        else:
            package.rename(libraries / package.name)
    (libraries / "Packages").write_bytes(subprocess.check_output(["apt-ftparchive", "packages", "."], cwd=libraries))
    Newer(libraries, {}).offer(cluster.lab)
    (directory / "ceph.asc").write_bytes(site_servers.build_mirror(directory, {"trixie": offered}))


def add_source(cluster, random):
    shared_storage.write(cluster, random)
    source = {"url": URL, "key": "/usr/share/keyrings/debian-archive-keyring.gpg"}
    cluster.memory.topology["packages"] = {"ceph": source}
    cluster.memory.write_topology(cluster.lab)
    with site_servers.http_server(cluster.lab, URL, cluster.directory):
        refused = cluster.owner.attempt("bootstrap")
        assert (refused.code, "is not signed" in str(refused)) == (REFUSED, True), refused
        source["key"] = "ceph.asc"
        cluster.apply_topology()


def upgrade(cluster, random):
    before, since = ceph_keys.all_keys(cluster), time.time()
    cluster.may_restart = cluster.containers()  # The newer libraries make FRR and Open vSwitch restart.
    with site_servers.http_server(cluster.lab, URL, cluster.directory):
        ceph_keys.kill_and_check(cluster, Interruption("^daemon keys@node2", 8))
        check_order(cluster, since)
        cluster.may_restart, since = set(), time.time()
        ceph_keys.kill_and_check(cluster, ceph_keys.after_the_commit(cluster))
        cluster.owner.operate("upgrade")
    pauses = [cluster.workload.history.longest_pause(one.mac, "root", since) for one in cluster.guests.values()]
    cluster.say(f"  the longest pause of a guest during the rotation was {max(pauses):.1f} s")
    ceph_keys.check_revoked(cluster, before, kept=["client.incus"])
    check_versions(cluster)
    shared_storage.read(cluster, random)


def check_order(cluster, since):
    """Check upstream's order. A manager replaces its own process when the monitors have a new release."""
    journal = f"journalctl _PID=1 --since @{since:.0f} -o short-unix -q -g '^Started ceph-%s@'"
    hosts = ("node1", "node2", "node3")
    kinds = ("mon", "osd", "mds", "radosgw")
    starts = [sorted(float(cluster.lab.ssh(host, journal % kind).split()[0]) for host in hosts) for kind in kinds]
    assert all(earlier[-1] < later[0] for earlier, later in pairwise(starts)), starts


def check_versions(cluster):
    ceph = cluster.checker.daemons.ceph
    assert [one.split()[2][:3] for one in ceph("node1", "versions")["overall"]] == ["20."]
    assert ceph("node1", "osd dump")["require_osd_release"] == "tentacle"
    assert ceph("node1", "health")["status"] != "HEALTH_ERR"
    keys = ceph_keys.all_keys(cluster)
    assert [entity for entity in keys if key_types.type_of(keys[entity]) == key_types.OLD] == ["client.incus"]
    assert cluster.lab.ssh("node1", "dpkg-query -Wf '${Version}' frr").startswith("10.3")


def life(name):
    events = [(one.__name__, one) for one in (publish, add_source, upgrade, maintenance.reboot)]
    options = {"all_features": False, "sections": shared_storage.SECTIONS, "built_by": "e3c7514b"}
    return Life(name, ROOT / "build/life-ceph-upgrade", "triangle", 1, events, **options)


def test_no_acknowledged_write_is_lost_and_killed_rotations_lock_nobody_out():
    life(f"ceph{os.getpid()}").run()
