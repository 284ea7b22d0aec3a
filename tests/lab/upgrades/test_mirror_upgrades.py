"""A Debian 12 host gets backports and the next release from the site's mirror, and the advice of a failure works.

The mirror's Debian 13 has only base-files, which is enough to change the host's release. The tests therefore call the
upgrade's steps instead of the whole command.
"""

import os
import re
from dataclasses import replace
from pathlib import Path

import pytest

from meshctl.errors import CommandError, RefusedError
from meshctl.lab import running
from meshctl.operations import release
from meshctl.operations.release_backports import missing_sources
from meshctl.operations.versions import UpgradeRefusedError
from meshctl.services.apt.release import full_upgrade
from tests.lab.conftest import running_lab
from tests.lab.failing import inside
from tests.lab.fetched import fetch
from tests.lab.site_servers import MIRROR, build_mirror, http_server

pytestmark = [pytest.mark.lab, pytest.mark.long]

TOPOLOGY = f"""\
cluster: mirrored
nodes: {{node1: {{address: 172.31.0.11, disks: [/dev/sdb]}}}}
mesh: {{loopbacks: 10.50.1.0/24, links: 192.168.11.0/24}}
packages: {{mirror: "{MIRROR}/debian"}}
"""
SYSTEM = ("--yes", "--only", "preflight", "nics", "wiring", "system")
NEW = release.target_release("trixie")
OWN_FILE = "/etc/apt/sources.list.d/debian.sources"
OWN = "Types: deb\nURIs: http://172.31.0.250/debian\nSuites: bookworm\nComponents: main\n"


@pytest.fixture
def lab(tmp_path):
    (tmp_path / "my.yaml").write_text(TOPOLOGY)
    yield from running_lab(f"mirror{os.getpid()}", "--release", "bookworm", topology=str(tmp_path / "my.yaml"))


async def survey(cluster):
    return await release.survey([], cluster, NEW)


async def install(cluster):
    action = release.install_action([], await survey(cluster), replace(NEW, packages=()))
    await action(cluster.topology.nodes[0], cluster.leader, cluster)


async def upgrade_release(cluster):
    await full_upgrade(cluster.leader, (await survey(cluster))["node1"].sources, [], [], "test")


async def add_backports(cluster):
    arguments = (cluster.topology.nodes[0], cluster.leader, cluster.topology.packages)
    await cluster.leader.put(await missing_sources(*arguments))
    assert not await missing_sources(*arguments)


def check_suites(lab, *suites):
    listed = lab.ssh("node1", "apt-get indextargets --no-release-info --format '$(REPO_URI) $(RELEASE)'")
    assert set(listed.splitlines()) == {f"{MIRROR}/debian/ {suite}" for suite in suites}
    assert lab.report("bootstrap", lab.topology, *SYSTEM)["changed"] == 0


def test_upgrades_use_the_mirror(lab, tmp_path):
    packages = fetch(Path(running.existing_plan(lab.name).image, "rootfs"), tmp_path / "apt", "base-files")
    key = build_mirror(tmp_path, {"bookworm": [], "bookworm-backports": [], "trixie": packages, "trixie-backports": []})
    lab.ssh("node1", "cat >/etc/apt/trusted.gpg.d/site.asc", given=key)
    lab.ssh("node1", f"cat >{OWN_FILE}", given=OWN)
    with http_server(lab, MIRROR, tmp_path):
        lab.ok("bootstrap", lab.topology, *SYSTEM)
        check_suites(lab, "bookworm", "bookworm-backports")
        hidden = (tmp_path / "debian/dists/trixie").rename(tmp_path / "hidden")
        with pytest.raises(RefusedError, match="trixie Release' does not have a Release file"):
            inside(lab, upgrade_release)
        hidden.rename(tmp_path / "debian/dists/trixie")
        inside(lab, upgrade_release)
        lab.ok("bootstrap", lab.topology, *SYSTEM)
        check_suites(lab, "trixie")
        inside(lab, add_backports)
        check_suites(lab, "trixie", "trixie-backports")
        lab.ok("upgrade", lab.topology, "--dry-run")
    assert "cannot use the package mirror" in lab.call("upgrade", lab.topology, "--dry-run").stderr
    lab.ok("destroy", lab.topology, "--yes", "mirrored")
    assert lab.ssh("node1", f"cat {OWN_FILE}") == OWN.replace("bookworm", "trixie")
    assert MIRROR not in lab.ssh("node1", "cat /etc/apt/sources.list.d/*.sources")


def follow_advice_for_an_old_sshd(lab):
    lab.ssh("node1", "sed -i '/^Package: openssh-server$/,/^$/s/^Version:.*/Version: 1:9.2p1-2/' /var/lib/dpkg/status")
    with pytest.raises(UpgradeRefusedError, match="sshd") as refusal:
        inside(lab, survey)
    lab.ssh("node1", re.search("`(apt-get [^`]+)`", str(refusal.value))[1], given="y\n")
    assert inside(lab, survey)["node1"].standing.sshd != "1:9.2p1-2"


def follow_advice_for_a_package_that_cannot_be_unpacked(lab):
    busy = "/usr/share/base-files/motd"
    lab.ssh("node1", f"mount --bind {busy} {busy}")  # dpkg cannot replace a mount point.
    with pytest.raises(CommandError) as failure:
        inside(lab, install)
    assert "VERSION_CODENAME=bookworm" in lab.ssh("node1", f"umount {busy}; cat /etc/os-release")
    for command in failure.value.advice.split("`")[1].split("; "):
        lab.ssh("node1", f"yes '' | {command}")
    assert "VERSION_CODENAME=trixie" in lab.ssh("node1", "cat /etc/os-release")
    inside(lab, install)
    assert lab.ssh("node1", "dpkg --audit") == ""


def test_the_advised_apt_commands_work(lab, tmp_path):
    root = Path(running.existing_plan(lab.name).image, "rootfs")
    old = fetch(root, tmp_path / "old", "openssh-server", release="bookworm")
    new = fetch(root, tmp_path / "new", "base-files")
    key = build_mirror(tmp_path, {"bookworm": old, "bookworm-backports": [], "trixie": new})
    lab.ssh("node1", "cat >/etc/apt/trusted.gpg.d/site.asc", given=key)
    with http_server(lab, MIRROR, tmp_path):
        lab.ok("bootstrap", lab.topology, *SYSTEM)
        follow_advice_for_an_old_sshd(lab)
        follow_advice_for_a_package_that_cannot_be_unpacked(lab)
