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
from tests.lab.guests import wait_for
from tests.lab.in_lan import example, write
from tests.lab.instances.debian_image import debian_image_with_resolver
from tests.life.images import BUSYBOX

DOMAIN, FLOATING, NAME_SERVER, FIXED = "guests.example.net", "172.31.14.10", "172.31.14.5", "172.31.14.245"
ROUTER, SHARED_GATEWAY = "172.31.14.1", "192.168.2.1"
OPEN, BLOCKED = 80, 81
SEARCH_DOMAIN, NAS_ADDRESS = "home.example.net", "192.0.2.7"

_INIT = f"""#!/bin/sh
trap exit PWR
hostname >/www/index.html
ip link set eth0 up
udhcpc -f -T 1 -A 1 -s /sbin/lease &
httpd -p {OPEN} -h /www
httpd -p {BLOCKED} -h /www
while :; do sleep 3600 & wait; done
"""
_LEASE = """#!/bin/sh
[ "$1" != bound ] || { ip -4 address flush dev eth0; ip address add "$ip/$mask" dev eth0; }
"""
_DEFAULT_ROUTE = '[ "$1" != bound ] || ip route add default via "$router"\n'
_OWNERS_PC = f"""set -e
command -v dnsmasq || {{ apt-get -q update && apt-get -qy install dnsmasq-base; }}
ip address replace {NAME_SERVER}/24 dev eth0
ip address replace 192.168.2.9/24 dev eth0
systemd-run -q dnsmasq -k --no-resolv --no-hosts --cache-size=0 --bind-interfaces --listen-address={NAME_SERVER} \\
    --stop-dns-rebind --host-record=nas.{SEARCH_DOMAIN},{NAS_ADDRESS} \\
    --server=/{DOMAIN}/{FLOATING} --rebind-domain-ok=/{DOMAIN}/
"""
_ADD_REPOSITORY = "echo 'deb [trusted=yes] file:/srv/extra ./' >/etc/apt/sources.list.d/extra.list"


def build_image(directory, *, default_route=False, own_address=""):
    """Write the image of a container that uses DHCP, and serves its name on two ports."""
    root = directory / "rootfs"
    for name in ("bin", "dev", "etc", "proc", "sbin", "sys", "www"):
        (root / name).mkdir(parents=True)
    shutil.copy(BUSYBOX, root / "bin")
    for applet in ("hostname", "httpd", "ip", "sh", "sleep", "udhcpc"):
        (root / "bin" / applet).symlink_to("busybox")
    lease = _LEASE + _DEFAULT_ROUTE if default_route else _LEASE
    if own_address:
        lease += f'[ "$1" != bound ] || ip address add {own_address}/32 dev eth0\n'
    for name, script in (("init", _INIT), ("lease", lease)):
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
        images={"small": {"file": "small.tar"}, "debian": {"file": str(debian_image_with_resolver())}},
        keep_apart=[["fw1", "fw2"]],
        networks={
            "home": {"type": "lan", "gateway": f"{ROUTER}/24", "dns": [NAME_SERVER], "search": [SEARCH_DOMAIN]},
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
            | {"image": "debian", "config": {"user.group": "servers"}},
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
    return write(path, content | {"cluster": "home", "floating": FLOATING})


def copy_files(lab, node, files, destination):
    stream = io.BytesIO()
    with tarfile.open(fileobj=stream, mode="w") as archive:
        for file in files:
            archive.add(file, file.name)
    lab.ssh(node, f"mkdir -p {destination} && cd {destination} && tar -x && chmod -R a+rX .", given=stream.getvalue())


def offer_packages(lab, nodes, directory, *names):
    """Download Debian packages into a directory, and offer them to apt on these machines."""
    image = Path(running.existing_plan(lab.name).image)
    packages = fetch(image / "rootfs", directory, *names)
    index = packages[0].with_name("Packages")
    index.write_bytes(subprocess.check_output(["apt-ftparchive", "packages", "."], cwd=index.parent))
    for node in nodes:
        copy_files(lab, node, [*packages, index], "/srv/extra")
        lab.ssh(node, _ADD_REPOSITORY)


def start_name_server(lab):
    lab.ssh(PC, _OWNERS_PC)
    wait_for("the owner's name server", lambda: resolve(lab, f"nas.{SEARCH_DOMAIN}") == NAS_ADDRESS, 30)


def _command(lab, asker, command):
    """Run a command of busybox on the owner's PC or in a guest."""
    if asker == PC:
        return lab.there(PC, f"busybox timeout 5 busybox {command}")
    return lab.there("node1", f"incus exec {asker} -- busybox timeout 5 busybox {command}")


def resolve(lab, name):
    """Return the IPv4 address that the owner's name server gives the PC for a name, or "" if it gives none."""
    answer = _command(lab, PC, f"nslookup -type=a {name} {NAME_SERVER}").stdout
    found = re.search(r"Name:.*\nAddress: ([\d.]+)", answer)
    return found[1] if found else ""


def resolve_in_guest(lab, guest, name):
    """Return the IPv4 address that a Debian guest's own resolver finds for a name, or "" if it finds none."""
    return lab.there("node1", f"incus exec {guest} -- getent ahostsv4 {name}").stdout.partition(" ")[0]


def page(lab, asker, address, port):
    """Return the name of the guest that answers on a port, or "" if the port is blocked."""
    return _command(lab, asker, f"wget -qO- http://{address}:{port}/").stdout.strip()
