"""Debian's kernels map an image of Ceph 20 with exactly the types of key that meshctl expects of them."""

import os
import shlex

import pytest
import yaml

from meshctl.services.ceph.key_types import KERNEL_SUPPORT, NEW, OLD, new_key
from tests.lab.conftest import ROOT, TRIANGLE, running_lab

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.rotating]

# The kernel is asked directly, because the `rbd` of Debian 13 cannot read the new type.
MAP = """set -e
modprobe rbd; ip route replace 10.50.1.1 via 172.31.0.11
echo '10.50.1.1:3300 name={name},secret={key},ms_mode=prefer-crc incus {name} -' >/sys/bus/rbd/add_single_major
echo {name} | dd of=/dev/rbd0 bs=4k conv=sync,fsync oflag=direct
udevadm settle; echo 0 >/sys/bus/rbd/remove_single_major
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    """node1 is a cluster by itself. node2 has the kernel of Debian 13, and node3 that of Debian testing."""
    single, file = yaml.safe_load((ROOT / TRIANGLE).read_text()), tmp_path_factory.mktemp("keys") / "single.yaml"
    del single["cables"], single["nodes"]["node2"], single["nodes"]["node3"]
    file.write_text(yaml.safe_dump(single | {"ceph": {"replicas": 1}, "firewall": {"enabled": False}}))
    options = (
        "--release",
        "forky",
        "--release",
        "node2=trixie",
        "--backports",
        "--kernel",
        "node2",
        "--kernel",
        "node3",
    )
    for lab in running_lab(f"kkey{os.getpid()}", *options):
        lab.ok("bootstrap", str(file), "--yes")
        lab.ssh("node1", "ceph mon set auth_allowed_ciphers aes,aes256k")
        yield lab


@pytest.mark.parametrize(("host", "has_new_type"), [("node2", False), ("node3", True)])
def test_the_probe_agrees_with_the_kernel(lab, host, has_new_type):
    print(lab.ssh(host, "uname -r; modinfo -F depends libceph"))
    assert (lab.there(host, shlex.join(KERNEL_SUPPORT)).returncode == 0) == has_new_type
    for kind, works in ((OLD, True), (NEW, has_new_type)):
        name, key = f"{host}-{kind}", new_key(kind)
        keyring = f'[client.{name}]\nkey = {key}\ncaps mon = "profile rbd"\ncaps osd = "profile rbd"\n'
        lab.ssh("node1", f"ceph auth import -i - && rbd create -s 4 incus/{name}", given=keyring)
        done = lab.there(host, "sh -s", given=MAP.format(name=name, key=key))
        assert lab.ssh("node1", f"rbd export incus/{name} -").startswith(name) == works, (kind, done.stderr)
