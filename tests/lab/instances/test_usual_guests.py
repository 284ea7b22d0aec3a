"""The guests of topologies/home.yaml, with small images, on Incus 7.

The lab's containers cannot mount NFS, so their `mount.nfs` uses rclone and FUSE.
"""

import json
import os
import subprocess

import pytest
import yaml

from meshctl.lab.image import guest
from tests.lab.advice import doctor
from tests.lab.conftest import ROOT, running_lab
from tests.lab.guests import runs, wait_for
from tests.lab.healing.outages import NODES, others, without_power
from tests.lab.instances.registry import serving_registry
from tests.lab.servers import succeeds
from tests.lab.site_servers import http_server
from tests.life.images import build_container_image

pytestmark = [pytest.mark.lab, pytest.mark.long]

HERE = "172.31.0.1"
NAS = f"http://{HERE}:8080"
STAND_INS = f"""set -e
printf '%s\\n' '#!/bin/sh' 'export RCLONE_CONFIG=/dev/null RCLONE_HTTP_URL={NAS} PATH=/usr/bin' \\
    'busybox wget -qO /dev/null {NAS} && exec rclone mount --daemon --allow-other :http: "$2"' >/sbin/mount.nfs
chmod 755 /sbin/mount.nfs
mkdir -p /etc/containers/registries.conf.d
printf '[[registry]]\\nlocation = "{HERE}:5000"\\ninsecure = true\\n' >/etc/containers/registries.conf.d/lab.conf
"""
ISO = """tar -xf "$0" && qemu-img convert -O raw rootfs.img disk && mkdir cd
dd if=disk of=cd/esp bs=1M skip=1 count=32 && xorriso -as mkisofs -e esp -no-emul-boot -o windows.iso cd"""
READS = "grep -q film /srv/films/film"


def write_topology(directory):
    home = yaml.safe_load((ROOT / "topologies/home.yaml").read_text())
    incus, entries = home["incus"], home["incus"]["instances"]
    build_container_image(directory / "small.tar", f"{HERE}:9")
    subprocess.run(["sh", "-ec", ISO, guest.path()], cwd=directory, check=True, timeout=120)
    incus["images"] |= {"debian": {"file": "small.tar"}, "debian-vm": {"file": str(guest.path())}}
    incus["images"]["nginx"]["server"] = f"https://{HERE}:5000"
    del incus["networks"]["inside"]["vlan"], incus["networks"]["home"]  # The lab's containers have no VLANs.
    del entries["docker"], entries["zigbee"]["networks"]
    entries["router"]["networks"]["eth0"] = "overlay"
    for name in ("office", "zigbee"):
        entries[name] |= {"host": "node1", "cpu": 1, "memory": "256MiB", "config": {"security.secureboot": False}}
    entries["office"]["disks"] = {"root": "1GiB"}
    entries["web"]["host"] = entries["media"]["host"] = "node3"
    entries["writer"] = {
        "image": "debian",
        "host": "node3",
        "devices": {"films": {**entries["media"]["devices"]["films"]}},
    }
    entries["writer"]["devices"]["films"]["readonly"] = False
    (directory / "home.yaml").write_text(yaml.safe_dump(home, sort_keys=False))
    return str(directory / "home.yaml")


@pytest.fixture(scope="module")
def directory(tmp_path_factory):
    (found := tmp_path_factory.mktemp("home")).joinpath("film").write_text("film\n")
    return found


@pytest.fixture(scope="module")
def lab(directory):
    for lab in running_lab(f"home{os.getpid()}", "--release", "forky", topology=write_topology(directory)):
        for node in NODES:
            lab.ssh(node, STAND_INS)
        yield lab


def boot_source(lab):
    def last_start():
        log = lab.ssh("node1", "incus console office --show-log")
        return [line for line in log.splitlines() if "BdsDxe: starting" in line][-1:]

    return wait_for("the firmware's choice", last_start, 300)[0]


def test_all_guests_start(lab, directory):
    with http_server(lab, NAS, directory), serving_registry(lab, HERE, 5000):
        lab.ok("bootstrap", lab.topology, "--yes", timeout=1800)
        assert succeeds(lab, "media", READS)
        assert lab.bootstrap()["changed"] == 0
    assert lab.ssh("node1", "incus config get zigbee migration.stateful") == "false\n"
    state = json.loads(lab.ssh("node1", "incus config get office volatile.vm.boot_state"))
    assert state["cpu_type"].startswith("host")


def test_a_machine_boots_from_the_iso_until_its_disk_has_a_system(lab, directory):
    assert "CD-ROM" in boot_source(lab)
    lab.ssh("node1", "incus stop --force office zigbee && cat >/root/disk", given=(directory / "disk").read_bytes())
    lab.ssh("node1", "qemu-img convert -n /root/disk rbd:incus/virtual-machine_office.block && incus start office")
    wait_for("a boot from the disk", lambda: "HARDDISK" in boot_source(lab), 300)
    lab.ssh("node1", "incus stop --force office")


def test_only_the_reader_is_healed_and_the_writer_waits_for_the_nas(lab, directory):
    with without_power(lab, "node3"), http_server(lab, NAS, directory):
        for name in ("media", "web"):
            wait_for(name, lambda name=name: any(runs(lab, node, name) for node in others("node3")), 200)
        assert succeeds(lab, "media", READS)
        assert not any(runs(lab, node, "writer") for node in others("node3"))
    wait_for(
        "the host's return", lambda: "watching" in lab.there("node3", "cat /run/meshctl-healing/state").stdout, 400
    )
    lab.ssh("node3", "! mkdir -p /mnt/meshctl/films/a && ! touch /mnt/meshctl/.films/a")
    assert ("share-unavailable", "node3") in {(one["issue"], one["host"]) for one in doctor(lab, 60)["notes"]}
    assert not runs(lab, "node3", "writer")
    with http_server(lab, NAS, directory):
        wait_for("the writer", lambda: succeeds(lab, "writer", READS), 200)


def test_maintenance_moves_the_writer(lab, directory):
    with http_server(lab, NAS, directory):
        lab.ok("evacuate", lab.topology, "node3", "--yes")
        assert (runs(lab, "node3", "writer"), succeeds(lab, "writer", READS)) == (False, True)
        lab.ok("restore", lab.topology, "node3", "--yes")


def test_a_deleted_share_is_unmounted(lab, directory):
    home = yaml.safe_load((directory / "home.yaml").read_text())
    del home["shares"]
    (directory / "home.yaml").write_text(yaml.safe_dump(home, sort_keys=False))
    lab.ok("bootstrap", lab.topology, "--yes", "--only", "shares")
    assert lab.ssh("node2", "ls -A /mnt/meshctl; find /etc/systemd/system -name '*share*' -o -name 'mnt-*'") == ""
