"""The topologies of the life test, and the machines around the cluster: a NAS and a receiver of alerts."""

import shutil
import subprocess
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta

import pyrage
import yaml

from meshctl.lab.names import lab_namespace
from tests.lab.conftest import ROOT, THREE_PCS

ROUTER = "172.31.40.1"
"""The LAN's router. In the lab, this is the machine that runs the test."""
LAYOUTS = ("triangle", "witness", "single", "pcs")
_TWO_DISKS = ["/dev/sdb", "/dev/sdc"]
_UPLINK = {"gateway": f"{ROUTER}/24", "range": "172.31.40.200-172.31.40.239"}


def own_address(layout):
    """Return the address of the machine that runs the test. PCs have a router of their own."""
    return "172.31.40.254" if layout == "pcs" else ROUTER


def _hardware(layout):
    def nodes(*settings):
        return {f"node{number}": {"address": f"172.31.40.1{number}", **own} for number, own in enumerate(settings, 1)}

    if layout == "pcs":
        return _tutorial_hardware()
    if layout == "single":
        return {"nodes": nodes({"disks": _TWO_DISKS}), "ceph": {"pools": {"incus": {"failure_domain": "osd"}}}}
    if layout == "witness":
        hosts = nodes({"disks": [*_TWO_DISKS]}, {"disks": [*_TWO_DISKS]}, {"witness": True})
        return {"nodes": hosts, "cables": ["node1:eth1 <-> node2:eth1"], "segment": {"nic": "eth0"}}
    cables = [f"node{number}:eth1 <-> node{number % 3 + 1}:eth2" for number in (1, 2, 3)]
    return {"nodes": nodes(*({"disks": ["/dev/sdb"]} for _ in range(3))), "cables": cables}


def _tutorial_hardware():
    """Return the three PCs of the tutorial with their series of Incus, in the life's LAN."""
    tutorial = yaml.safe_load((ROOT / THREE_PCS).read_text())
    for number, node in enumerate(tutorial["nodes"].values(), 1):
        node["address"] = f"172.31.40.1{number}"
    return {
        **{name: tutorial[name] for name in ("incus_series", "nodes", "cables")},
        "uplink": {"bridge": "lan", **_UPLINK},
        "packages": {"extra": ["qemu-utils", "qemu-block-extra"]},  # The lab's `rbd map` needs them.
    }


def _incus(host):
    web = {
        "image": "workload",
        "host": host,
        "memory": "64MiB",
        "disks": {"root": "1GiB", "data": {"size": "256MiB", "path": "/mnt/data"}},
        "networks": {"eth0": {"network": "service", "address": "10.20.1.200"}},
        "port": 80,
    }
    ingress = [{"action": "allow", "protocol": "tcp", "destination_port": "80"}]
    return {
        "virtual_machines": False,
        "images": {"workload": {"file": "workload.tar", "projects": ["default", "shop"]}},
        "acls": {"service": {"ingress": ingress, "egress": [{"action": "allow"}]}},
        "networks": {
            "home": {"type": "lan"},
            "service": {"address": "10.20.1.1/24", "acls": ["service"]},
            "shopnet": {"address": "10.20.5.1/24"},
        },
        "projects": {"shop": {"pools": {"remote": "20GiB"}, "networks": ["shopnet"], "instance": {"disk": "1GiB"}}},
        "certificates": {"tenant": {"certificate": "tenant.crt", "projects": ["shop"]}},
        "instances": {"web": web},
    }


def create_topology(layout, directory):
    """Return the topology as data, and write the files that it needs, apart from the images."""
    identity = pyrage.x25519.Identity.generate()
    (directory / "key").touch(0o600)
    (directory / "key").write_text(f"{identity}\n")
    shutil.copy(ROOT / "topologies/anna.crt", directory / "tenant.crt")
    return {
        "cluster": "life",
        "mesh": {"loopbacks": "10.50.40.0/24", "links": "10.50.140.0/24"},
        "uplink": {"nic": "eth3", **_UPLINK},
        **_hardware(layout),
        "secrets": {"age_recipients": [str(identity.to_public())]},
        "incus": _incus("node1" if layout == "single" else "node2"),
    }


def add_slow_features(topology, directory, address):
    """Add a virtual machine to the topology, and alerts and scheduled backups that go to the address."""
    incus = topology["incus"]
    incus["virtual_machines"] = True
    incus["images"]["workload-vm"] = {"file": "workload-vm.tar"}
    incus["instances"]["vm"] = {
        "type": "virtual-machine",
        "image": "workload-vm",
        "host": incus["instances"]["web"]["host"],
        "memory": "256MiB",
        "disks": {"root": "1GiB"},
        "networks": {"eth0": "service"},
        "config": {"security.secureboot": False},
    }
    topology |= _unattended_sections(directory, address)


def _unattended_sections(directory, address):
    """Return the sections for alerts and scheduled backups, and write the rclone configuration."""
    obscure = ["rclone", "obscure", "nas"]
    password = subprocess.run(obscure, capture_output=True, text=True, check=True, timeout=30).stdout.strip()
    (directory / "rclone.conf").touch(0o600)
    (directory / "rclone.conf").write_text(f"[nas]\ntype = sftp\nhost = {address}\nuser = nas\npass = {password}\n")
    backup = {"to": "rclone:nas:", "rclone_config": "rclone.conf", "volumes": True, "keep": 2, "window": window(12)}
    return {"backup": backup, "monitoring": {"webhook": {"url": f"http://{address}/hook"}}}


def window(hours):
    """Return a window of two hours that opens this many hours from now. The lab's hosts use UTC."""
    start = datetime.now(UTC) + timedelta(hours=hours)
    return f"{start:%H:%M}-{start + timedelta(hours=2):%H:%M}"


@contextmanager
def serving_nas(lab, directory, address):
    """Serve the subdirectory `nas` by SFTP in the lab's LAN."""
    (directory / "nas").mkdir(exist_ok=True)
    serve = ["rclone", "serve", "sftp", f"--addr={address}:22", "--user=nas", "--pass=nas", "--dir-cache-time=0"]
    private = ["--config=/dev/null", "--authorized-keys=", f"--cache-dir={directory}"]
    argv = ["ip", "netns", "exec", lab_namespace(lab.name), *serve, *private, directory / "nas"]
    with (directory / "nas.log").open("a") as log, subprocess.Popen(argv, stderr=log) as server:
        try:
            yield
        finally:
            server.terminate()
