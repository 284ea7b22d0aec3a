"""A standalone Incus with a running container becomes the first member, and a second host joins it."""

import os
import pty
import re
import subprocess
import sys

import pytest

from tests.lab.bootstrap.one_host import ONE_HOST
from tests.lab.conftest import ROOT, running_lab
from tests.lab.guests import launch_containers

pytestmark = [pytest.mark.lab, pytest.mark.long]
SECOND_HOST = """  node2: {address: 172.31.0.12, disks: [/dev/sdb]}
cables: ["node1:eth1 <-> node2:eth2"]
"""
STANDALONE = """
config: {core.https_address: ":8443"}
networks: [{name: incusbr0, type: bridge, config: {ipv4.address: 10.77.0.1/24, ipv4.nat: true, ipv6.address: none}}]
storage_pools: [{name: default, driver: dir}]
profiles:
- name: default
  devices:
    root: {type: disk, path: /, pool: default}
    eth0: {type: nic, name: eth0, network: incusbr0}
"""
INSIDE = "incus exec web -- /bin/busybox"
PROCESS = "incus list web -f csv -c p"
GATEWAY = "cat /sys/class/net/incusbr0/address"


@pytest.fixture(scope="module")
def one_host(tmp_path_factory):
    path = tmp_path_factory.mktemp("standalone") / "one.yaml"
    path.write_text(ONE_HOST)
    return path


@pytest.fixture(scope="module")
def lab(one_host):
    both = one_host.with_name("two.yaml")
    both.write_text(ONE_HOST + SECOND_HOST)
    yield from running_lab(f"sa{os.getpid()}", topology=str(both))


def bootstrap_in_terminal(lab, topology, typed):
    keyboard, terminal = pty.openpty()
    try:
        os.write(keyboard, typed)
        argv = [sys.executable, "-m", "meshctl", f"--lab={lab.name}", "bootstrap", topology]
        return subprocess.run(argv, cwd=ROOT, stdin=terminal, capture_output=True, text=True, timeout=900, check=False)
    finally:
        os.close(keyboard)
        os.close(terminal)


def assert_container_works(lab):
    """The container has its data, gets a DHCP lease, and reaches the other host through the bridge's NAT."""
    assert lab.ssh("node1", f"{INSIDE} cat /root/data") == "precious\n"
    assert "lease of 10.77.0.5" in lab.ssh("node1", f"{INSIDE} udhcpc -nqf -s /bin/none 2>&1")
    lab.ssh("node1", f"{INSIDE} ping -c 1 -W 10 172.31.0.12")


def test_the_server_is_refused_without_consent(lab, one_host):
    lab.ssh("node1", "incus admin init --preseed", given=STANDALONE)
    launch_containers(lab, web="-d eth0,ipv4.address=10.77.0.5")
    script = "echo precious >/root/data; ip address add 10.77.0.5/24 dev eth0; ip route add default via 10.77.0.1"
    lab.ssh("node1", f"{INSIDE} sh -e", given=script)
    assert_container_works(lab)
    done = lab.call("bootstrap", str(one_host), "--yes")
    assert done.returncode == 6, done.stdout
    assert "--adopt-incus" in done.stdout


def test_the_container_keeps_running_through_the_adoption(lab, one_host):
    process, gateway = lab.ssh("node1", PROCESS), lab.ssh("node1", GATEWAY)
    done = bootstrap_in_terminal(lab, one_host, b"y\ny\n")
    assert done.returncode == 0, done.stderr + done.stdout
    assert "Use node1 as the first member of cluster existing and keep its instances?" in done.stderr
    assert (lab.ssh("node1", PROCESS), lab.ssh("node1", GATEWAY)) == (process, gateway)
    assert_container_works(lab)
    assert lab.ssh("node1", "incus config get core.https_address") == ":8443\n"
    assert lab.report("bootstrap", str(one_host), "--yes")["changed"] == 0


def test_a_second_host_joins(lab):
    process = lab.ssh("node1", PROCESS)
    lab.ok("add", lab.topology, "node2", "--yes", timeout=900)
    assert lab.ssh("node2", PROCESS) == process
    assert_container_works(lab)


def test_destroy_refuses_to_delete_the_container(lab):
    done = lab.call("destroy", lab.topology, "--yes", "existing")
    assert done.returncode == 6, done.stderr
    assert "rm /var/lib/incus/meshctl-adopted" in done.stderr
    assert_container_works(lab)


def test_the_commands_of_the_manual_move_the_container_to_ceph(lab):
    for command in re.findall(r"^incus .*", (ROOT / "docs/how-to/import-instances.md").read_text(), re.MULTILINE):
        lab.ssh("node1", command)
    assert "container_web" in lab.ssh("node1", "rbd ls incus").split()
    assert lab.ssh("node1", f"{INSIDE} cat /root/data") == "precious\n"
    assert "lease of 10.158.0." in lab.ssh("node1", f"{INSIDE} udhcpc -nqf -s /bin/none 2>&1")


def test_destroy_works_once_it_is_allowed(lab):
    lab.ssh("node1", "rm /var/lib/incus/meshctl-adopted")
    lab.ok("destroy", lab.topology, "--yes", "existing")
    assert "incusbr0" not in lab.ssh("node1", "ip -br link")
