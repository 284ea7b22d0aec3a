"""Fill a cluster before a host is replaced, and check it afterwards."""

import json
import subprocess
from typing import Any

from meshctl.lab.names import paths
from tests.lab.conftest import Lab

CEPH = ("ceph", "--connect-timeout", "20", "-f", "json")
# An instance that does nothing, for as long as its host lives.
IMAGE = r"""
set -e
umask 022
d=$(mktemp -d)
trap 'rm -rf "$d"' EXIT
cd "$d"
for folder in bin sbin etc dev proc sys tmp run root var; do mkdir -p "rootfs/$folder"; done
cp /bin/busybox rootfs/bin/busybox
ln -s busybox rootfs/bin/sh
printf '#!/bin/sh\nexec /bin/busybox tail -f /dev/null\n' >rootfs/sbin/init
chmod 755 rootfs/sbin/init
printf 'architecture: %s\ncreation_date: 1\nproperties: {description: idle}\n' "$(uname -m)" >metadata.yaml
tar -cf image.tar metadata.yaml rootfs
incus image import -q image.tar --alias idle
"""
SUM = "rbd --id incus --no-progress export incus/precious - | sha256sum"


def work(lab: Lab) -> str:
    """Data in Ceph, an instance on each of two hosts, and a pool of the owner's; returns the data's checksum."""
    for node in ("node1", "node2", "node3"):
        lab.ssh(node, "mkdir", "/srv/fast")
        lab.ssh("node1", f"incus storage create fast dir source=/srv/fast --target {node} </dev/null")
    lab.ssh("node1", "incus storage create fast dir </dev/null")
    lab.ssh("node1", "head -c 64M /dev/urandom | rbd --id incus --no-progress import - incus/precious")
    lab.ssh("node1", IMAGE)
    for node in ("node1", "node3"):
        lab.ssh("node1", "incus", "launch", "-q", "idle", f"on-{node}", "-s", "local", "--target", node, "</dev/null")
    return lab.ssh("node1", SUM)


def whole(lab: Lab, hosts: int = 3) -> None:
    """All layers agree: healthy by every account, so many members everywhere, HEALTH_OK."""
    status = json.loads(lab.ok("-o", "json", "status", lab.topology, "--timeout", "30"))
    assert status["state"] == "healthy", status
    doctor = lab.call("doctor", lab.topology, "--timeout", "30")
    assert doctor.returncode == 0, doctor.stdout
    assert json.loads(lab.ssh("node2", *CEPH, "health"))["status"] == "HEALTH_OK"
    assert voters(lab) == dict.fromkeys(("ceph", "northbound", "southbound", "incus"), hosts)


def voters(lab: Lab) -> dict[str, int]:
    monitors = json.loads(lab.ssh("node2", *CEPH, "mon", "dump"))["mons"]
    members = json.loads(lab.ssh("node2", "incus", "query", "'/1.0/cluster/members?recursion=1'"))
    return {
        "ceph": len(monitors),
        **{name: raft(lab, letter, schema) for name, letter, schema in DATABASES},
        "incus": len(members),
    }


DATABASES = (("northbound", "nb", "OVN_Northbound"), ("southbound", "sb", "OVN_Southbound"))


def raft(lab: Lab, letter: str, schema: str) -> int:
    status = lab.ssh("node2", "ovs-appctl", "-t", f"/var/run/ovn/ovn{letter}_db.ctl", "cluster/status", schema)
    return status.count(" at ssl:")


def instances(lab: Lab) -> list[dict[str, Any]]:
    found: list[dict[str, Any]] = json.loads(lab.ssh("node2", "incus", "list", "-f", "json"))
    return found


def fingerprint(lab: Lab, node: str) -> str:
    """As the machine's console shows it."""
    key = paths(lab.name).host(node).upper / "etc/ssh/ssh_host_ed25519_key.pub"
    shown = subprocess.run(["ssh-keygen", "-lf", str(key)], capture_output=True, text=True, check=True).stdout
    return shown.split()[1]
