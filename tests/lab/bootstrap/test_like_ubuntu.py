"""Hosts with what sets Ubuntu 26.04 apart: uutils, sudo-rs with a user other than root, netplan and cloud-init.

They run Debian testing, because Ubuntu's archive cannot be reached. Their `modinfo` claims a kernel with the new type
of Ceph's keys, which the lab's stand-in for the kernel's client does support.
"""

import os
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from meshctl.errors import without_sudo_warnings
from tests.lab.conftest import running_lab
from tests.lab.network.own_networks import reboot
from tests.lab.steps import NODES, write_triangle

pytestmark = [pytest.mark.lab, pytest.mark.long]

SETTINGS = "ssh: {user: ubuntu}\nincus: {virtual_machines: false}\npackages: {extra: [qemu-utils, qemu-block-extra]}\n"
CONVERT = r"""set -eu
apt-get -q update
DEBIAN_FRONTEND=noninteractive apt-get -qy --no-install-recommends install rust-coreutils sudo-rs netplan.io cloud-init </dev/null
seed=/var/lib/cloud/seed/nocloud
mkdir -p $seed
echo 'datasource_list: [NoCloud]' >/etc/cloud/cloud.cfg.d/99-lab.cfg
printf 'instance-id: lab\nlocal-hostname: ubuntu\n' >$seed/meta-data
printf '#cloud-config\n{users: [], ssh_deletekeys: false, manage_etc_hosts: true, growpart: {mode: "off"},
  resize_rootfs: false, locale: false, apt: {preserve_sources_list: true}}\n' >$seed/user-data
echo "{version: 2, ethernets: {eth0: {addresses: [$(ip -4 -o addr show eth0 | awk '{ print $4 }')]}}}" >$seed/network-config
rm /etc/systemd/network/10-management.network
printf '#!/bin/sh\n[ "$*" != "-F depends libceph" ] || exec echo krb5\nexec /usr/sbin/modinfo "$@"\n' >/usr/local/sbin/modinfo
chmod 755 /usr/local/sbin/modinfo
for program in /usr/lib/cargo/bin/coreutils/* /usr/lib/cargo/bin/sudo; do
    case ${program##*/} in cp | mv | rm | hostname | kill | uptime | more) continue ;; esac  # Ubuntu keeps these.
    [ ! -e "/usr/bin/${program##*/}" ] || ln -sf "$program" /usr/bin/
done
"""  # noqa: E501  (one command on each line)
NETWORK = "sudo sh -c 'cat /etc/netplan/*'; ip -4 -o addr show | awk '{ print $2, $4 }' | sort"


def convert(lab, node):
    lab.ssh(node, "sudo sh -s", given=CONVERT)
    reboot(lab, node)
    lab.there(node, "sudo timeout 120 cloud-init status --wait")
    seen = lab.ssh(node, "sync --version; sudo --version; ls /etc/netplan; hostname")
    assert all(word in seen for word in ("uutils", "sudo-rs", "50-cloud-init.yaml", "ubuntu")), seen


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    topology = write_triangle(tmp_path_factory.mktemp("ubuntu"), SETTINGS)
    for lab in running_lab(f"ubu{os.getpid()}", "--release", "forky", "--image", "bare", topology=topology):
        with ThreadPoolExecutor() as pool:
            list(pool.map(convert, [lab] * len(NODES), NODES))
        yield lab


def test_the_hosts_become_a_cluster_with_only_the_new_type_of_key(lab):
    assert "sudoers" not in lab.ok("bootstrap", lab.topology, "--yes", timeout=1800)
    assert lab.bootstrap()["changed"] == 0
    assert without_sudo_warnings(lab.there("node1", "sudo -n sh -c 'echo own >&2'").stderr) == "own\n"
    assert "auth_allowed_ciphers aes256k\n" in lab.ssh("node1", "sudo ceph mon dump")
    assert "AUTH_INSECURE" not in lab.ssh("node1", "sudo ceph health detail")


def test_a_change_that_cuts_a_host_off_is_rolled_back(lab, breaking, tmp_path):
    (tmp_path / "my.yaml").write_text(Path(breaking).read_text() + SETTINGS)
    before = lab.ssh("node2", NETWORK)
    done = lab.call("bootstrap", str(tmp_path / "my.yaml"), "--only", "wiring", "links", "--yes")
    assert (done.returncode, "restored /etc/netplan/90-meshctl.yaml" in done.stdout + done.stderr) == (4, True), done
    assert lab.ssh("node2", NETWORK) == before
    assert lab.bootstrap()["ok"]


def test_cloud_init_undoes_nothing_at_a_reboot(lab):
    lab.ok("reboot", lab.topology, "--nodes=node2", "--yes")
    assert lab.bootstrap()["changed"] == 0
    assert lab.report("status", lab.topology, "--timeout", "60")["state"] == "healthy"
