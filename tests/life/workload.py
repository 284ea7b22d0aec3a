"""The guests that run the workload (`workload.sh`) in a lab, and how the test reaches them from outside.

    with running_workload(lab, directory) as workload:
        workload.launch("web", "--target node3", volumes={"data": "remote"})
        checker = Checker(workload)
        checker.check()

The lab needs an uplink. A guest in an OVN network is reached through a network forward, and any other guest directly.
"""

import http.client
import json
import socket
import subprocess
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from meshctl.lab.names import lab_namespace
from meshctl.lab.network.netns import call_in
from meshctl.lab.running import existing_plan
from tests.lab.conftest import Lab
from tests.lab.guests import wait_for
from tests.life import images
from tests.life.history import PORT, History, open_socket, recording

MACHINE = "--vm -c security.secureboot=false -c limits.memory=256MiB"
"""The options of `launch` for a virtual machine."""
_FORWARDED = "198.51.100.128/25"


@dataclass
class Guest:
    """What the checker expects of an instance."""

    name: str
    project: str
    virtual: bool
    disks: tuple[str, ...]
    mac: str
    address: str
    outside: str
    """The address at which the guest answers in the lab's namespace."""
    boot: str = ""
    """The boot that the checker has seen last."""
    running: bool = True


@dataclass
class Workload:
    lab: Lab
    directory: Path
    history: History = field(default_factory=History)
    guests: dict[str, Guest] = field(default_factory=dict)

    def image(self, *, virtual):
        """Return the file of the image, whose name is also its alias."""
        path = self.directory / ("workload-vm.tar" if virtual else "workload.tar")
        if not path.exists() or not path.stat().st_size:
            plan = existing_plan(self.lab.name)
            build = images.build_machine_image if virtual else images.build_container_image
            build(path, f"{(plan.gateway or plan.controller).partition('/')[0]}:{PORT}")
        return path

    def incus(self, command, given=b""):
        return self.lab.ssh(existing_plan(self.lab.name).hosts[0].name, f"incus {command}", given=given)

    def launch(self, name, options="", *, project="default", volumes=None):
        """Create a guest by hand. `volumes` maps the names of a container's further disks to their pools."""
        image, scope = self.image(virtual="--vm" in options), f"-q --project {project}"
        if image.stem not in self.incus(f"image list {scope} -f csv -c l").split():
            stored = f"/var/tmp/{image.name}"
            self.lab.ssh(existing_plan(self.lab.name).hosts[0].name, f"cat >{stored}", given=image.read_bytes())
            self.incus(f"image import {scope} {stored} --alias {image.stem} && rm {stored}")
        self.incus(f"create {scope} {image.stem} {name} {options}")
        for disk, pool in (volumes or {}).items():
            self.incus(f"storage volume create {scope} {pool} {name}_{disk} size=256MiB")
            self.incus(f"storage volume attach {scope} {pool} {name}_{disk} {name} {disk} /mnt/{disk}")
        self.incus(f"start {scope} {name}")
        return self.adopt(name, project)

    def adopt(self, name, project="default"):
        """Wait until an instance with the workload's image reports, and expect it to stay as it is now."""
        instance = json.loads(self.incus(f"query '/1.0/instances/{name}?project={project}'"))
        mac, devices = instance["config"]["volatile.eth0.hwaddr"], instance["expanded_devices"]
        address = wait_for(f"the first report of {name}", lambda: self.history.addresses.get(mac), 600)
        volumes = [device["path"] for device in devices.values() if device.get("path", "").startswith("/mnt/")]
        disks = ("root", *(path.removeprefix("/mnt/") for path in volumes))
        outside = self._expose(devices["eth0"]["network"], address)
        self.guests[name] = Guest(name, project, instance["type"] != "container", disks, mac, address, outside)
        return self.guests[name]

    def _expose(self, name, address):
        network = json.loads(self.incus(f"query /1.0/networks/{name}"))
        if network["type"] != "ovn":
            return address
        uplink, router = network["config"]["network"], network["config"]["volatile.network.ipv4.address"]
        routes = set(self.incus(f"network get {uplink} ipv4.routes").strip().split(",")) - {""}
        if _FORWARDED not in routes:
            self.incus(f"network set {uplink} ipv4.routes={','.join([*routes, _FORWARDED])}")
        outside = f"198.51.100.{200 + len(self.guests)}"
        self.incus(f"network forward create {name} {outside} target_address={address}")
        route = ["ip", "-n", lab_namespace(self.lab.name), "route", "replace", outside, "via", router]
        subprocess.run(route, check=True, timeout=30)
        return outside

    def request(self, guest, path, port=80):
        """Return the guest's answer, or None if it does not answer."""
        link = http.client.HTTPConnection(guest.outside, port)
        link.sock = call_in(lab_namespace(self.lab.name), socket.socket)
        with closing(link):
            try:
                link.sock.settimeout(3)
                link.sock.connect((guest.outside, port))
                link.sock.settimeout(30)  # An emulated guest can be this slow.
                link.request("GET", f"/cgi-bin/{path}")
                return link.getresponse().read().decode(errors="replace")
            except (OSError, http.client.HTTPException):
                return None


@contextmanager
def running_workload(lab, directory, history=None, guests=None):
    """Record the guests' reports in `directory`. A resumed test passes the history and the guests that it has saved."""
    workload = Workload(lab, directory, history or History(), {} if guests is None else guests)
    with recording(workload.history, call_in(lab_namespace(lab.name), open_socket), directory / "history"):
        yield workload
