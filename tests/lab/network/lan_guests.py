"""A cluster whose guests have ACLs and names, and the owner's PC in its LAN, which also is the owner's name server."""

import io
import platform
import re
import shutil
import subprocess
import tarfile
from pathlib import Path

from meshctl.lab import running
from meshctl.lab.dhcp import NAME as PC
from tests.lab.fetched import fetch
from tests.lab.in_lan import example, write
from tests.life.images import BUSYBOX

NODES = ("node1", "node2", "node3")
DOMAIN, FLOATING, NAME_SERVER, FIXED = "guests.example.net", "172.31.14.10", "172.31.14.5", "172.31.14.245"
SHARED_GATEWAY = "192.168.2.1"
OPEN, BLOCKED = 80, 81

_INIT = f"""#!/bin/sh
trap exit PWR
hostname >/www/index.html
ip link set eth0 up
if [ "$ADDRESS" ]; then ip address add "$ADDRESS/24" dev eth0; else udhcpc -f -T 1 -A 1 -s /sbin/lease & fi
httpd -p {OPEN} -h /www
httpd -p {BLOCKED} -h /www
while :; do sleep 3600 & wait; done
"""
_LEASE = """#!/bin/sh
[ "$1" != bound ] || { ip -4 address flush dev eth0; ip address add "$ip/$mask" dev eth0; }
"""
_OWNERS_PC = f"""set -e
command -v dnsmasq || {{ apt-get -q update && apt-get -qy install dnsmasq-base; }}
ip address replace {NAME_SERVER}/24 dev eth0
ip address replace 192.168.2.9/24 dev eth0
systemd-run -q dnsmasq -k --no-resolv --no-hosts --cache-size=0 --bind-interfaces --listen-address={NAME_SERVER} \\
    --stop-dns-rebind --host-record=nas.home.example.net,192.0.2.7 \\
    --server=/{DOMAIN}/{FLOATING} --rebind-domain-ok=/{DOMAIN}/
"""
_ADD_REPOSITORY = """set -e
mkdir -p /srv/extra && tar -xC /srv/extra && chmod -R a+rX /srv/extra
echo 'deb [trusted=yes] file:/srv/extra ./' >/etc/apt/sources.list.d/extra.list
"""


def build_image(directory):
    """Write the image of a container that serves its name on two ports, and uses DHCP unless it has $ADDRESS."""
    root = directory / "rootfs"
    for name in ("bin", "dev", "etc", "proc", "sbin", "sys", "www"):
        (root / name).mkdir(parents=True)
    shutil.copy(BUSYBOX, root / "bin")
    for applet in ("hostname", "httpd", "ip", "nslookup", "sh", "sleep", "timeout", "udhcpc", "wget"):
        (root / "bin" / applet).symlink_to("busybox")
    for name, script in (("init", _INIT), ("lease", _LEASE)):
        (root / "sbin" / name).write_text(script)
        (root / "sbin" / name).chmod(0o755)
    (directory / "metadata.yaml").write_text(f"architecture: {platform.machine()}\ncreation_date: 1\n")
    with tarfile.open(directory / "small.tar", "w") as archive:
        for name in ("metadata.yaml", "rootfs"):
            archive.add(directory / name, name)


def _entry(host, network, **nic):
    return {"image": "small", "host": host, "networks": {"eth0": {"network": network, **nic}}}


def write_topology(path, *, port=OPEN, domain=DOMAIN):
    """Write the topology, in which the ACL `web` opens one port. Most guests start on node2, not on the leader."""
    allow = {"action": "allow"}
    content = example(
        "three-pcs",
        virtual_machines=False,
        images={"small": {"file": "small.tar"}},
        keep_apart=[["fw1", "fw2"]],
        networks={
            "home": {"type": "lan", "gateway": "172.31.14.1/24", "dns": [NAME_SERVER]},
            "inside": {"type": "lan", "gateway": f"{SHARED_GATEWAY}/24"},
        },
        acls={
            "web": {"ingress": [allow | {"protocol": "tcp", "destination_port": port}]},
            "outgoing": {"egress": [allow]},
            "db": {
                "ingress": [allow | {"protocol": "tcp", "source": "10.158.0.0/24", "destination_port": OPEN}],
                "egress": [allow | {"destination": "@external"}],
            },
        },
        instances={
            "web": _entry("node2", "home", acls=["web"]),
            "client": _entry("node2", "home", acls=["outgoing"], address=FIXED)
            | {"config": {"environment.ADDRESS": FIXED}},
            "db": _entry("node2", "overlay", acls=["db"]),
            "near": _entry("node2", "overlay", acls=["db"]),
            "far": _entry("node3", "overlay", acls=["db"]),
            "fw1": _entry("node2", "inside", router=True),
            "fw2": _entry("node3", "inside", router=True),
        },
    )
    if domain:
        content["incus"]["domain"] = domain
    content["packages"] = {"extra": ["qemu-utils", "qemu-block-extra"]}  # The lab's stand-in for `rbd map` needs them.
    return write(path, content | {"floating": FLOATING})


def prepare_site(lab, directory):
    """Offer nsd and keepalived to the hosts' apt, and start the owner's name server."""
    image = Path(running.existing_plan(lab.name).image)
    packages = fetch(image / "rootfs", directory / "apt", "nsd", "keepalived")
    index = packages[0].with_name("Packages")
    index.write_bytes(subprocess.check_output(["apt-ftparchive", "packages", "."], cwd=index.parent))
    stream = io.BytesIO()
    with tarfile.open(fileobj=stream, mode="w") as archive:
        for file in (*packages, index):
            archive.add(file, file.name)
    for node in NODES:
        lab.ssh(node, _ADD_REPOSITORY, given=stream.getvalue())
    lab.ssh(PC, _OWNERS_PC)


def _command(lab, asker, command):
    """Run a command of busybox on the owner's PC or in a guest."""
    if asker == PC:
        return lab.there(PC, f"busybox timeout 5 busybox {command}")
    return lab.there("node1", f"incus exec {asker} -- timeout 5 {command}")


def resolve(lab, name, asker=PC, server=NAME_SERVER):
    """Return the IPv4 address that a name server gives for a name, or "" if it gives none."""
    found = re.search(r"Name:.*\nAddress: ([\d.]+)", _command(lab, asker, f"nslookup -type=a {name} {server}").stdout)
    return found[1] if found else ""


def page(lab, asker, address, port):
    """Return the name of the guest that answers on a port, or "" if the port is blocked."""
    return _command(lab, asker, f"wget -qO- http://{address}:{port}/").stdout.strip()
