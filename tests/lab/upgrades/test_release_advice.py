"""The apt commands that a refused or failed release upgrade advises are run as printed on a Debian 12 host.

The mirror's Debian 13 has only base-files, so the tests call the upgrade's steps instead of the whole command.
"""

import os
import re
from dataclasses import replace
from pathlib import Path

import pytest

from meshctl.errors import CommandError
from meshctl.lab import running
from meshctl.operations import release
from meshctl.operations.versions import UpgradeRefusedError
from tests.lab.conftest import running_lab
from tests.lab.failing import inside
from tests.lab.fetched import fetch
from tests.lab.site_servers import MIRROR, build_mirror, http_server
from tests.lab.upgrades.mirrored_site import SYSTEM, TOPOLOGY

pytestmark = [pytest.mark.lab, pytest.mark.long]

NEW = release.target_release("trixie")


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    directory = tmp_path_factory.mktemp("advice")
    (directory / "my.yaml").write_text(TOPOLOGY)
    for lab in running_lab(f"advice{os.getpid()}", "--release", "bookworm", topology=str(directory / "my.yaml")):
        root = Path(running.existing_plan(lab.name).image, "rootfs")
        old = fetch(root, directory / "old", "openssh-server", release="bookworm")
        new = fetch(root, directory / "new", "base-files")
        key = build_mirror(directory, {"bookworm": old, "bookworm-backports": [], "trixie": new})
        lab.ssh("node1", "cat >/etc/apt/trusted.gpg.d/site.asc", given=key)
        with http_server(lab, MIRROR, directory):
            lab.ok("bootstrap", lab.topology, *SYSTEM)
            yield lab


async def survey(cluster):
    return await release.survey([], cluster, NEW)


async def install(cluster):
    action = release.install_action([], await survey(cluster), replace(NEW, packages=()))
    await action(cluster.topology.nodes[0], cluster.leader, cluster)


def test_an_sshd_that_is_too_old(lab):
    lab.ssh("node1", "sed -i '/^Package: openssh-server$/,/^$/s/^Version:.*/Version: 1:9.2p1-2/' /var/lib/dpkg/status")
    with pytest.raises(UpgradeRefusedError, match="sshd") as refusal:
        inside(lab, survey)
    lab.ssh("node1", re.search("`(apt-get [^`]+)`", str(refusal.value))[1], given="y\n")
    assert inside(lab, survey)["node1"].standing.sshd != "1:9.2p1-2"


def test_a_package_that_cannot_be_unpacked(lab):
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
