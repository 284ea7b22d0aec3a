"""unattended-upgrades and needrestart, the real ones: they renew a host's own packages, and leave the cluster's."""

import json
import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from meshctl.lab.hosts.machines import leader
from meshctl.lab.image.build import image_path
from tests.lab.conftest import Lab, running_lab
from tests.lab.fetched import fetch
from tests.lab.newer import Newer
from tests.lab.repacked import SOURCES

pytestmark = [pytest.mark.lab, pytest.mark.long]

HOST = "node1"
OWN = "ethtool"
"""A package that no daemon of the cluster runs."""
SECURITY = {"Origin": "Debian", "Label": "Debian-Security", "Suite": "stable-security", "Codename": "trixie-security"}
LIBC = "/usr/lib/x86_64-linux-gnu/libc.so.6"
DAEMONS = ("ovs-vswitchd", "frr", "chrony")


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    """A host with both programs, and newer versions of everything in what looks like Debian's security archive."""
    folder = tmp_path_factory.mktemp("unattended")
    newer = Newer.made(folder / "newer", "+mesh2", (*SOURCES, OWN))
    options = [f"-oAPT::FTPArchive::Release::{name}={value}" for name, value in SECURITY.items()]
    release = subprocess.run(["apt-ftparchive", *options, "release", newer.folder], check=True, capture_output=True)
    (newer.folder / "Release").write_bytes(release.stdout)
    programs = fetch(image_path("full") / "rootfs", folder / "fetched", "unattended-upgrades", "needrestart")
    for lab in running_lab(f"una{os.getpid()}"):
        place = Path(f"/proc/{leader(lab.name, HOST)}/root/srv/programs")
        place.mkdir()
        for program in programs:
            shutil.copy(program, place)
        lab.ssh(HOST, "DEBIAN_FRONTEND=noninteractive dpkg -i /srv/programs/*.deb")
        newer.offer(lab, HOST)
        lab.ssh(HOST, "apt-get -q update")
        yield lab


def renewed(lab: Lab) -> set[str]:
    """What apt's timer would install now."""
    said = lab.ssh(HOST, "LC_ALL=C unattended-upgrade --dry-run -d 2>&1")
    found = re.search(r"^Packages that will be upgraded:(.*)$", said, re.MULTILINE)
    return set(found[1].split()) if found else set()


def started(lab: Lab) -> dict[str, str]:
    """When each daemon has started."""
    ask = "systemctl show -P ExecMainStartTimestampMonotonic"
    return {unit: lab.ssh(HOST, f"{ask} {unit}") for unit in DAEMONS}


def test_apts_timer_renews_all_but_the_cluster(lab: Lab) -> None:
    assert {OWN, "frr", "ceph-osd", "openvswitch-switch", "incus"} <= renewed(lab)
    lab.ok("bootstrap", lab.topology, "--yes", "--only", "nics", "wiring", "system")
    assert renewed(lab) == {OWN}
    lab.ssh(HOST, f"echo 'Unattended-Upgrade::Package-Blacklist {{ \"{OWN}\"; }};' >/etc/apt/apt.conf.d/51own")
    assert renewed(lab) == set(), "lists of several files add up"


def test_apt_upgrade_leaves_the_cluster_s_packages(lab):
    for command in ("upgrade", "full-upgrade"):
        assert re.findall(r"^Inst (\S+)", lab.ssh(HOST, f"apt-get --simulate {command}"), re.MULTILINE) == [OWN]


def test_status_says_that_the_cluster_has_newer_packages(lab: Lab) -> None:
    seen = json.loads(lab.call("-o", "json", "status", lab.topology).stdout)["layers"]["system"]["detail"]
    assert "updates are available for FRR, OVN, OVS, Ceph, Incus: run `meshctl upgrade`" in seen


def test_needrestart_restarts_nothing_that_the_cluster_runs_on(lab: Lab) -> None:
    lab.ssh(HOST, "systemctl start openvswitch-switch frr")
    before = started(lab)
    lab.ssh(HOST, f"cp -a --dereference {LIBC} {LIBC}.new && mv {LIBC}.new {LIBC}")
    lab.ssh(HOST, "needrestart -r a 2>&1")
    assert {unit for unit, time in started(lab).items() if time != before[unit]} == {"chrony"}
