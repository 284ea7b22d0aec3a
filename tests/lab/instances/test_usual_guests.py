"""The guests of topologies/home.yaml answer on Incus 7, also after a reboot, the loss of their host and a restore.

The lab's containers cannot mount NFS, so their `mount.nfs` uses rclone and FUSE.
"""

import json
import os
import subprocess
from contextlib import contextmanager

import pytest
import yaml

from meshctl.lab.image import guest
from tests.lab.advice import doctor
from tests.lab.backup.total_loss import lose_everything
from tests.lab.cloud_image import cloud_image
from tests.lab.conftest import ROOT, running_lab
from tests.lab.guests import runs, until, wait_for
from tests.lab.instances.debian_image import debian_image
from tests.lab.instances.registry import serving_registry
from tests.lab.nas import Nas, write_key
from tests.lab.servers import succeeds
from tests.lab.site_servers import http_server
from tests.lab.steps import NODES, others, without_power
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
DOCKER = """runcmd:
  - tar -cC /usr bin/busybox | docker import - page
  - docker run -d --restart=always --stop-timeout=1 -p 80:80 page busybox httpd -f
"""
PAGES = {"docker": "/etc/hostname", "web": "/etc/hostname", "office": "/cgi-bin/state"}


def write_topology(directory):
    home = yaml.safe_load((ROOT / "topologies/home.yaml").read_text())
    incus, entries = home["incus"], home["incus"]["instances"]
    build_container_image(directory / "small.tar", f"{HERE}:9")
    home["secrets"] = {"age_recipients": [write_key(directory)]}
    incus["images"]["small"] = {"file": "small.tar"}
    subprocess.run(["sh", "-ec", ISO, guest.path()], cwd=directory, check=True, timeout=120)
    incus["images"] |= {"debian": {"file": str(debian_image())}, "debian-vm": {"file": str(guest.path())}}
    incus["images"]["nginx"]["server"] = f"https://{HERE}:5000"
    del incus["networks"]["inside"]["vlan"], incus["networks"]["home"]  # The lab's containers have no VLANs.
    incus["networks"]["inside"] |= {"dns": ["192.168.2.53"], "search": ["home.example.net"]}
    del entries["zigbee"]["networks"]
    entries["docker"]["cloud_init"] += DOCKER
    entries["router"]["networks"]["eth0"] = "overlay"
    for name in ("office", "zigbee"):
        entries[name] |= {"host": "node1", "cpu": 1, "memory": "256MiB", "config": {"security.secureboot": False}}
    entries["office"]["disks"] = {"root": "1GiB"}
    for name in ("router", "media", *PAGES):
        entries[name]["host"] = "node3"
    entries["writer"] = {
        "image": "small",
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
        install_stand_ins(lab)
        yield lab


def install_stand_ins(lab):
    for node in NODES:
        lab.ssh(node, STAND_INS)


def assert_all_answer(lab):
    """Ask each guest from the router, which has a NIC in both networks."""
    for name, page in PAGES.items():
        address = f"$(incus config get {name} volatile.eth0.last_state.ip_addresses)"
        until(lab, "node1", f"incus exec router -- timeout 20 busybox wget -qO- {address}{page} || ! sleep 4", 500)
    until(lab, "node1", "incus exec router -- busybox ping -c1 192.168.2.10", 200)
    lab.ssh("node1", f"incus exec media -- {READS}")


@contextmanager
def edited(directory):
    yield (home := yaml.safe_load((directory / "home.yaml").read_text()))
    (directory / "home.yaml").write_text(yaml.safe_dump(home, sort_keys=False))


def boot_source(lab):
    def last_start():
        log = lab.ssh("node1", "incus console office --show-log")
        return [line for line in log.splitlines() if "BdsDxe: starting" in line][-1:]

    return wait_for("the firmware's choice", last_start, 300)[0]


def test_all_guests_start(lab, directory):
    with http_server(lab, NAS, directory), serving_registry(lab, HERE, 5000):
        Nas(lab, directory).run("bootstrap", "--yes")
        assert lab.bootstrap()["changed"] == 0
    assert lab.ssh("node1", "incus config get zigbee migration.stateful") == "false\n"
    state = json.loads(lab.ssh("node1", "incus config get office volatile.vm.boot_state"))
    assert state["cpu_type"].startswith("host")


def test_a_fixed_address_comes_with_the_name_server_of_its_network(lab):
    until(lab, "node1", "incus exec router -- busybox ping -c1 192.168.2.10", 200)
    settings = lab.ssh("node1", "incus exec media -- cat /run/systemd/network/10-netplan-eth0.network").split()
    assert {"DNS=192.168.2.53", "Domains=home.example.net"} <= set(settings)


def test_a_machine_boots_from_the_iso_until_its_disk_has_a_system(lab, directory):
    assert "CD-ROM" in boot_source(lab)
    lab.ssh("node1", "incus stop --force office zigbee && cat >/root/disk", given=(directory / "disk").read_bytes())
    lab.ssh("node1", "qemu-img convert -n /root/disk rbd:incus/virtual-machine_office.block && incus start office")
    wait_for("a boot from the disk", lambda: "HARDDISK" in boot_source(lab), 300)
    with http_server(lab, NAS, directory):
        assert_all_answer(lab)


def test_all_are_healed_but_the_writer_which_waits_for_the_nas(lab, directory):
    with without_power(lab, "node3"), http_server(lab, NAS, directory):
        wait_for("the router", lambda: any(runs(lab, node, "router") for node in others("node3")), 200)
        assert_all_answer(lab)
        assert not any(runs(lab, node, "writer") for node in others("node3"))
    wait_for(
        "the host's return", lambda: "watching" in lab.there("node3", "cat /run/meshctl-healing/state").stdout, 400
    )
    lab.ssh("node3", "! mkdir -p /mnt/meshctl/films/a && ! touch /mnt/meshctl/.films/a")
    assert ("share-unavailable", "node3") in {(one["issue"], one["host"]) for one in doctor(lab, 60)["notes"]}
    assert not runs(lab, "node3", "writer")
    with http_server(lab, NAS, directory):
        wait_for("the writer", lambda: succeeds(lab, "writer", READS), 200)


def test_all_answer_after_maintenance_and_a_reboot_of_their_host(lab, directory):
    with http_server(lab, NAS, directory):
        lab.ok("evacuate", lab.topology, "node3", "--yes")
        assert (runs(lab, "node3", "writer"), succeeds(lab, "writer", READS)) == (False, True)
        lab.ok("restore", lab.topology, "node3", "--yes")
        lab.ok("reboot", lab.topology, "--nodes=node3", "--yes", timeout=2400)
        assert_all_answer(lab)
        assert succeeds(lab, "writer", READS)


def test_all_answer_after_a_restore_on_new_hosts(lab, directory):
    nas = Nas(lab, directory)
    with nas.serving():
        nas.run("backup", f"--out={nas.url('home')}")
    lose_everything(lab, "--release", "forky")
    install_stand_ins(lab)
    nas.run("restore-backup", f"restic:{nas.path('home')}")
    with nas.serving(), http_server(lab, NAS, directory), serving_registry(lab, HERE, 5000):
        nas.run("bootstrap", "--yes", "--skip-instances")
        nas.run("restore-backup", nas.url("home"))
        nas.run("bootstrap", "--yes")
        assert_all_answer(lab)


def test_a_machine_with_debian_gets_its_user_data_and_its_fixed_address(lab, directory):
    with edited(directory) as home:
        home["incus"]["images"]["cloud"] = {"file": str(cloud_image())}
        home["incus"]["instances"]["zigbee"]["running"] = False
        home["incus"]["instances"]["real"] = {
            "type": "virtual-machine",
            "image": "cloud",
            "disks": {"root": {"pool": "local"}},
            "config": {"security.secureboot": False},
            "networks": {"eth0": {"network": "inside", "address": "192.168.2.20"}},
            "cloud_init": "#cloud-config\nruncmd: [systemd-run python3 -m http.server -d /etc 80]\n",
        }
    with http_server(lab, NAS, directory):
        Nas(lab, directory).run("bootstrap", "--yes")
    until(lab, "node1", "incus exec router -- busybox wget -qO- 192.168.2.20/hostname | grep -x real || ! sleep 5", 900)


def test_a_deleted_share_is_unmounted(lab, directory):
    with edited(directory) as home:
        del home["shares"]
    lab.ok("bootstrap", lab.topology, "--yes", "--only", "shares")
    assert lab.ssh("node2", "ls -A /mnt/meshctl; find /etc/systemd/system -name '*share*' -o -name 'mnt-*'") == ""
