"""Instances on a network of type lan, as the other machines of the lab's LAN see them."""

import json
import re
import subprocess
from pathlib import Path

import yaml

from meshctl.lab.dhcp import NAME as PC
from tests.lab.conftest import ROOT
from tests.lab.guests import launch_containers, wait_for


def example(name, **incus):
    """Return an example topology as data, with additional keys in its `incus` section."""
    content = yaml.safe_load((ROOT / f"topologies/{name}.yaml").read_text())
    content.setdefault("incus", {}).update(incus)
    return content


def write(path, content):
    Path(path).write_text(yaml.safe_dump(content, sort_keys=False))
    return str(path)


def lease(lab, instance, seconds=300):
    """Wait until the LAN's DHCP server has given the instance an address, and return that."""
    mac = list(bytes.fromhex(lab.ssh("node1", f"incus config get {instance} volatile.eth0.hwaddr").replace(":", "")))

    def find():
        leases = json.loads(lab.ssh(PC, "networkctl status eth0 --json=short"))["DHCPServer"].get("Leases", ())
        return next((".".join(map(str, one["Address"])) for one in leases if one["ClientId"][-6:] == mac), None)

    return wait_for(f"a lease for {instance}", find, seconds)


def container_in_lan(lab, name, options=""):
    """Launch a container, let it ask for an address by DHCP, and return the address."""
    launch_containers(lab, **{name: options})
    inside = f"incus exec {name} -- /bin/busybox"
    told = lab.ssh("node1", f"{inside} ip link set eth0 up && {inside} udhcpc -n -q -t 10 -s /none 2>&1")
    address = re.search(r"lease of ([\d.]+)", told)[1]
    lab.ssh("node1", f"{inside} ip address add {address}/24 dev eth0")
    return address


def answers(lab, address):
    """Return whether the LAN's router gets an answer to a full-size ping."""
    argv = ["ip", "netns", "exec", f"mesh.{lab.name}", "ping", "-c1", "-w5", "-s1472", "-Mdo", address]
    return subprocess.run(argv, capture_output=True, check=False).returncode == 0
