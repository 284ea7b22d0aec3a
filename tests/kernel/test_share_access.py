"""Debian's kernel mounts NFS and SMB shares with the role's options, in one small machine that is also their NAS."""

import asyncio
import re
import shlex
import shutil
import subprocess
from pathlib import Path

import pytest

from meshctl.agent.shares import mount_point
from meshctl.lab.image.build import ensure
from meshctl.lab.releases import NEWEST
from meshctl.roles.shares.role import mount_options
from meshctl.services.systemd import agent
from meshctl.topology.shares import Share
from tests.lab.fetched import fetch

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.rotating]

HERE = Path(__file__).parent
SMB = {"source": "//127.0.0.1/smb", "user": "root", "secret": "password"}
SHARES = {"nfs": Share(source="127.0.0.1:/"), "smb": Share(**SMB), "linked": Share(**SMB, options="mfsymlinks")}
FORMER_OPTIONS = ["nofail", "nosuid", "nodev", "soft", "credentials=/etc/meshctl-share-smb.credentials"]
"""The options with which release 0.4.0 mounts the share `smb`."""


def mount_command(name, options):
    """Return the command that systemd runs for a share's mount unit."""
    share = SHARES[name]
    return shlex.join(["mount", share.source, mount_point(name), "-t", share.kind, "-o", ",".join(options)])


def write_files(directory):
    shutil.copy(HERE / "share_checks.sh", directory)
    (directory / "agent.pyz").write_bytes(agent.archive()[1])
    (directory / "mount-former").write_text(mount_command("smb", FORMER_OPTIONS))
    for name, share in SHARES.items():
        (directory / f"mount-{name}").write_text(mount_command(name, mount_options(name, share)))


@pytest.fixture(scope="module")
def results(tmp_path_factory):
    """Boot the machine once, and return whether each check of share_checks.sh succeeded."""
    work, image = tmp_path_factory.mktemp("machine"), asyncio.run(ensure("kernel", print, NEWEST)) / "rootfs"
    for name in ("files", "layers", "packages", "root"):
        (work / name).mkdir()
    for package in fetch(image, work / "apt", "samba", "cifs-utils", "nfs-kernel-server"):
        subprocess.run(["dpkg-deb", "-x", package, work / "packages"], check=True, timeout=120)
    write_files(work / "files")
    unshare = ["unshare", "--mount", "--net", "--pid", "--kill-child"]
    with (work / "console.log").open("w") as console:
        argv = [*unshare, HERE / "share_machine.sh", image, work]
        done = subprocess.run(argv, stdin=subprocess.DEVNULL, stdout=console, stderr=console, timeout=900, check=False)
    print(log := (work / "console.log").read_text(errors="replace"))
    done.check_returncode()
    return {name: answer == "yes" for name, answer in re.findall(r"RESULT (\S+)=(yes|no)", log)}


def test_the_root_of_a_container_writes_to_an_smb_share(results):
    assert results["agent-offers-the-shares"]
    assert results["container-root-writes"]
    assert results["nas-has-the-file"]
    assert results["host-root-writes"]


@pytest.mark.parametrize("place", ["host", "container"])
def test_other_users_only_read_an_smb_share(results, place):
    assert results[f"{place}-user-reads"]
    assert not results[f"{place}-user-writes"]


def test_an_instance_keeps_the_former_mount_which_it_could_not_write(results):
    assert results["former-mount-is-read"]
    assert not results["former-mount-is-written"]
    assert results["former-mount-is-read-after-takeover"]


@pytest.mark.parametrize("share", ["nfs", "linked"])
def test_the_host_follows_no_link_on_a_share(results, share):
    assert results[f"{share}-link-is-created"]
    assert not results[f"{share}-link-is-followed"]
    assert results[f"{share}-keeps-nosuid-and-nodev"]


def test_the_flag_cannot_be_a_mount_option_of_smb(results):
    assert not results["smb-takes-the-flag-as-an-option"]


@pytest.mark.parametrize("protocol", ["virtiofs", "9p"])
def test_a_virtual_machine_follows_links_although_its_host_does_not(results, protocol):
    assert results[f"{protocol}-link-is-followed"]
