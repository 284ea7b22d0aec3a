"""The kernel's NFS and SMB clients on node1 use a NAS that falls silent. node2 is that NAS."""

import json
import os
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import yaml

from meshctl.engine.discovery import roles_of
from meshctl.engine.plan import transitive_needs
from meshctl.lab.image.build import image_path
from meshctl.lab.releases import BACKPORTS
from meshctl.roles.instances import service
from meshctl.roles.shares.soft_mounts import SCRIPT, stale_instances
from meshctl.topology import load
from tests.lab.conftest import ROOT, TRIANGLE, running_lab
from tests.lab.fetched import fetch
from tests.lab.guests import launch_containers, until, wait_for

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.rotating, pytest.mark.alone]

NAS, PASSWORD = "172.31.0.12", "a,b c=%d"
SHARES = {
    "nfs": {"source": f"{NAS}:/srv/nfs", "options": "timeo=20"},
    "smb": {"source": f"//{NAS}/smb", "user": "root", "secret": "password", "options": "uid=1000000,echo_interval=3"},
}
"""With these timers, a soft mount gives up within half a minute instead of minutes."""
PACKAGES = {"node1": ("nfs-common", "cifs-utils"), "node2": ("nfs-kernel-server", "samba")}
OFFER = """mkdir /srv/packages && tar -xC /srv/packages && rm -f /etc/apt/sources.list.d/* &&
echo 'deb [trusted=yes] file:/srv/packages ./' >/etc/apt/sources.list && apt-get -q update"""
SERVE = rf"""set -e
DEBIAN_FRONTEND=noninteractive apt-get -qy --no-install-recommends install nfs-kernel-server samba </dev/null
mkdir -m 777 /srv/nfs /srv/smb
exportfs -o rw,no_root_squash,no_subtree_check 172.31.0.11:/srv/nfs
printf '[smb]\npath = /srv/smb\nread only = no\n' >>/etc/samba/smb.conf
yes '{PASSWORD}' | smbpasswd -sa root && systemctl restart smbd
"""
SILENCE = """table inet nas {
    set silent { type ipv4_addr; flags timeout; elements = { 172.31.0.11 timeout 20m }; }
    chain input { type filter hook input priority 0; ip saddr @silent drop; }
}"""
FOLDER = "incus config device add media {0} disk source=/mnt/meshctl/{0} path=/{0}"
WRITER = (
    "systemd-run -q -u writer-{0} incus exec media -- "
    "sh -c 'n=0; while echo $((n += 1)) && busybox sync /{0}/log; do sleep 1; done >/{0}/log'"
)
BOOT = "cat /proc/sys/kernel/random/boot_id"


def bootstrap(lab, directory):
    """Build only Incus and the shares, because an emulated CPU needs a long time for Ceph and OVN."""
    file = directory / "single.yaml"
    below = transitive_needs({role.name: role.needs for role in roles_of(load(file))})["shares"]
    return json.loads(lab.ok("-ojson", "bootstrap", str(file), "--only", "shares", *below, "--yes", timeout=1800))


def install_shutdown_service(lab, directory):
    """Add the service of the role `instances` that stops the guests before Incus, which `bootstrap` above leaves out.

    Without it, the Incus of a single host closes its database first, and then waits ten minutes for any container.
    """
    topology = load(directory / "single.yaml")
    for path, file in service.shutdown_files(topology, topology.nodes[0]).items():
        lab.ssh("node1", f"install -Dm644 /dev/stdin {path}", given=file.content)
    lab.ssh("node1", f"systemctl enable --now {service.SHUTDOWN_UNIT}")


def offer(lab, node, directory):
    folder = fetch(image_path("kernel", BACKPORTS) / "rootfs", directory / node, *PACKAGES[node])[0].parent
    pack = ["sh", "-c", "apt-ftparchive packages . >Packages && tar -c Packages *.deb"]
    lab.ssh(node, OFFER, given=subprocess.check_output(pack, cwd=folder))


@pytest.fixture(scope="module")
def directory(tmp_path_factory):
    found, topology = tmp_path_factory.mktemp("nas"), yaml.safe_load((ROOT / TRIANGLE).read_text())
    del topology["nodes"]["node3"], topology["cables"][1:]
    (found / "both.yaml").write_text(yaml.safe_dump(topology))
    del topology["nodes"]["node2"], topology["cables"]
    (found / "single.yaml").write_text(
        yaml.safe_dump(topology | {"shares": SHARES, "timeouts": {"command": 600, "gate": 600, "slow": 6}})
    )
    (found / "password").touch(0o600)
    (found / "password").write_text(PASSWORD)
    return found


@pytest.fixture(scope="module")
def lab(directory):
    options = ("--kernel=node1", "--kernel=node2")
    yield from running_lab(f"nas{os.getpid()}", *options, topology=str(directory / "both.yaml"))


def assert_written_to_the_nas(lab, name):
    for share in SHARES:
        until(lab, "node1", f"echo {name} | dd of=/mnt/meshctl/{share}/{name} conv=fsync", 200)
        assert lab.ssh("node2", f"cat /srv/{share}/{name}") == f"{name}\n"


def test_the_shares_are_mounted(lab, directory):
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda node: offer(lab, node, directory), PACKAGES))
    lab.ssh("node2", SERVE)
    bootstrap(lab, directory)
    install_shutdown_service(lab, directory)
    assert_written_to_the_nas(lab, "first")
    assert PASSWORD not in lab.ssh("node1", "journalctl -b; cat /proc/mounts")


def test_a_container_with_a_soft_mount_is_found(lab, directory):
    def stale():
        return stale_instances(load(directory / "single.yaml"), lab.ssh("node1", "sh -s", given=SCRIPT))

    launch_containers(lab, media="-s local")
    for share in SHARES:
        lab.ssh("node1", FOLDER.format(share))
    assert stale() == []
    lab.ssh("node1", f"mkdir /mnt/old && mount -t nfs -o soft {NAS}:/srv/nfs /mnt/old")
    lab.ssh("node1", "incus config device add media old disk source=/mnt/old path=/old && umount -l /mnt/old")
    assert stale() == ["media"]
    lab.ssh("node1", "incus config device remove media old")
    assert stale() == []


def written_numbers(lab, share):
    return [int(number) for number in lab.ssh("node2", f"cat /srv/{share}/log").split()]


def test_a_guest_loses_no_write_while_the_nas_reboots(lab):
    for share in SHARES:
        lab.ssh("node1", WRITER.format(share))
        until(lab, "node2", f"test -e /srv/{share}/log", 60)
    lab.ssh("node2", "nft -f -", given=SILENCE)
    time.sleep(90)  # The length of the outage is the fault.
    before = {share: written_numbers(lab, share) for share in SHARES}
    lab.ssh("node2", "nft delete table inet nas")
    for share in SHARES:
        wait_for("new writes", lambda share=share: len(written_numbers(lab, share)) > len(before[share]) + 5, 300)
        numbers = written_numbers(lab, share)
        assert numbers == list(range(1, len(numbers) + 1))


def test_a_silent_nas_does_not_hang_meshctl(lab, directory):
    # Linux cannot cancel a request to SMB, so an open file would delay the next test's reboot by up to 30 minutes.
    lab.ssh("node1", "systemctl stop writer-smb && { pkill -f '/smb/lo[g]' || test $? = 1; }")
    lab.ssh("node1", "timeout 60 sync /mnt/meshctl/smb/log")
    until(lab, "node1", "! grep -q '^0x' /proc/fs/cifs/open_files && sleep 10", 60)  # The kernel defers each close.
    lab.ssh("node2", "nft -f -", given=SILENCE)
    report = bootstrap(lab, directory)
    assert report["changed"] == 0
    assert all(f"the share {share} is unavailable" in str(report["notes"]) for share in SHARES), report["notes"]


def test_the_host_reboots_with_unwritten_data_and_mounts_the_shares_when_they_return(lab):
    before, began = lab.ssh("node1", BOOT), time.monotonic()
    lab.ssh("node1", "systemd-run -q --on-active=1 systemctl reboot")
    wait_for("the reboot", lambda: lab.there("node1", BOOT).stdout not in {"", before}, 600)
    print(f"the reboot took {time.monotonic() - began:.0f} s")
    until(lab, "node1", "systemctl is-active multi-user.target", 200)
    for share in SHARES:
        lab.ssh("node1", f"! mkdir -p /mnt/meshctl/{share}/a && ! touch /mnt/meshctl/.{share}/a")
    lab.ssh("node2", "nft delete table inet nas")
    assert "does not answer, so the unwritten data" in lab.ssh("node1", "journalctl -b -1 -u meshctl-shares")
    assert_written_to_the_nas(lab, "second")
    until(lab, "node1", "incus exec media -- busybox cat /nfs/second /smb/second || ! sleep 5", 300)
