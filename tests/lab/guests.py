"""Virtual machines from the lab's guest image, and what they say about themselves over the network."""

import json
import subprocess
import sys
import time
from contextlib import contextmanager, suppress
from dataclasses import dataclass

from meshctl.lab.hosts.cgroups import host_cgroup
from meshctl.lab.image.guest import ON_HOSTS
from tests.lab.conftest import ROOT, Lab

IMAGE = (ROOT / "roles/smoke/image.sh").read_text()
SMALL = "-c limits.memory=256MiB"
_ROUTED = "198.51.100.128/25"
_GET = "import sys, http.client as h; c = h.HTTPConnection(sys.argv[1], timeout=3); c.request('GET', sys.argv[2]); "
_GET += "c.sock.settimeout(25); sys.stdout.buffer.write(c.getresponse().read())"  # an emulated guest can be this slow
_QEMU = "/usr/bin/qemu-system-x86_64"


@dataclass(frozen=True)
class State:
    boot_id: str
    written: int
    previous_boot: str


def wait_for(what, check, seconds, *, accept=bool, pause=0.5):
    """Return the first result of `check` that `accept` approves. After a timeout, fail with the last result."""
    deadline = time.monotonic() + seconds
    while not accept(found := check()):
        assert time.monotonic() < deadline, f"waited {seconds} s for {what}; the last result was {found!r}"
        time.sleep(pause)
    return found


def until(lab, node, command, seconds):
    """Wait until a command on a host succeeds."""
    wait_for(command, lambda: lab.there(node, command), seconds, accept=lambda done: not done.returncode, pause=1)


def runs(lab, node, name):
    with suppress(FileNotFoundError):
        return "populated 1" in (host_cgroup(lab.name, node) / f"payload/lxc.payload.{name}/cgroup.events").read_text()
    return False


def instances(lab, node="node1"):
    """Return the host and the status of each instance."""
    rows = (line.split(",") for line in lab.ssh(node, "incus list -f csv -c nLs").splitlines())
    return {name: (host, status) for name, host, status in rows}


@dataclass(frozen=True)
class Guest:
    """A virtual machine that the lab's namespace reaches through a network forward."""

    lab: Lab
    name: str
    address: str

    @classmethod
    def launch(cls, lab, name, options=SMALL, *, devices=()):
        """Start it with Secure Boot off. `devices` are arguments of `incus config device add`."""
        lab.ssh("node1", f"incus image info guest >/dev/null 2>&1 || incus image import -q {ON_HOSTS} --alias guest")
        verb = "create" if devices else "launch"
        lab.ssh("node1", f"incus {verb} -q guest {name} --vm -c security.secureboot=false {options} </dev/null")
        for device in devices:
            lab.ssh("node1", f"incus config device add {name} {device}")
        if devices:
            lab.ssh("node1", f"incus start {name}")
        return cls.reach(lab, name)

    @classmethod
    def reach(cls, lab, name):
        """Forward an address of the uplink to a virtual machine that runs."""
        inside = lab.ssh("node1", f"incus config get {name} volatile.eth0.last_state.ip_addresses").strip()
        outside = f"198.51.100.{128 + int(inside.rpartition('.')[2]) % 128}"
        routes = set(lab.ssh("node1", "incus network get UPLINK ipv4.routes").strip().split(",")) - {""}
        lab.ssh("node1", f"incus network set UPLINK ipv4.routes={','.join(sorted({*routes, _ROUTED}))}")
        lab.there("node1", f"incus network forward delete overlay {outside}")
        lab.ssh("node1", f"incus network forward create overlay {outside} target_address={inside} </dev/null")
        router = lab.ssh("node1", "incus network get overlay volatile.network.ipv4.address").strip()
        subprocess.run(["ip", "-n", f"mesh.{lab.name}", "route", "replace", _ROUTED, "via", router], check=True)
        return cls(lab, name, outside)

    def _get(self, path):
        argv = ["ip", "netns", "exec", f"mesh.{self.lab.name}", sys.executable, "-Sc", _GET, self.address, path]
        return subprocess.run(argv, capture_output=True, text=True, timeout=120, check=False).stdout

    def state(self, seconds=240):
        """Wait until the guest answers."""
        try:
            boot_id, written, previous = wait_for(self.name, lambda: self._get("/cgi-bin/state"), seconds).split()
        except AssertionError as error:
            shown = self.lab.there("node1", f"timeout 30 incus console {self.name} --show-log | tail -n 20")
            error.add_note(f"Its console ends with {shown.stdout + shown.stderr!r}")
            raise
        return State(boot_id, int(written), previous)

    def host(self, asked="node1"):
        return instances(self.lab, asked)[self.name][0]

    def assert_kept_running(self, before):
        """The guest has not booted again, still writes, and its disk has every line that it has written."""
        now = self.state(60)
        assert now.boot_id == before.boot_id
        wait_for("further writes", lambda: self.state(60).written > max(now.written, before.written), 30)
        self.assert_lost_no_write(now)

    def assert_lost_no_write(self, seen):
        numbers = [int(line) for line in wait_for("its log", lambda: self._get("/cgi-bin/log"), 60).split()]
        assert numbers == list(range(1, len(numbers) + 1))
        assert len(numbers) >= seen.written

    def assert_clean_volume(self):
        """Shut the guest down, and check the file system with its UEFI variables and TPM state."""
        self.lab.ssh("node1", f"incus stop {self.name} --timeout 60")
        image = f"incus/virtual-machine_{self.name}"
        report = self.lab.ssh(
            "node1", f"disk=$(rbd --id incus map {image}); fsck.ext4 -fn $disk; ok=$?; rbd unmap $disk; exit $ok"
        )
        assert "skipping journal recovery" not in report, "the volume was not unmounted cleanly"

    def delete(self):
        self.lab.ssh("node1", f"incus delete -f {self.name} && incus network forward delete overlay {self.address}")


@contextmanager
def sabotaged(lab, nodes, action):
    """On these hosts, the lab's QEMU runs a line of Python before it receives a migration."""
    line = json.dumps(f'    if "-incoming" in sys.argv: {action}')
    for node in nodes:
        lab.ssh(node, f"cp {_QEMU} /root/qemu && echo {line} >/root/line && sed -i '/^def main/r /root/line' {_QEMU}")
    try:
        yield
    finally:
        for node in nodes:
            lab.ssh(node, f"cp /root/qemu {_QEMU}")


_CONTAINER_IMAGE = r"""
set -e
cd "$(mktemp -d)"
mkdir -p rootfs/bin rootfs/sbin rootfs/dev rootfs/proc rootfs/sys rootfs/etc rootfs/root
cp /bin/busybox rootfs/bin/ && ln -s busybox rootfs/bin/sh && ln -s busybox rootfs/bin/sleep
printf '#!/bin/sh\n[ -e /stubborn ] || trap exit PWR\nwhile :; do sleep 3600 & wait; done\n' >rootfs/sbin/init
chmod 755 rootfs/sbin/init
printf 'architecture: %s\ncreation_date: 1\n' "$(uname -m)" >metadata.yaml
tar -cf image.tar metadata.yaml rootfs
incus image info obedient >/dev/null 2>&1 || incus image import -q image.tar --alias obedient
"""


def launch_containers(lab, **options):
    """Start containers that shut down at once when asked to, unless they have a file /stubborn."""
    lab.ssh("node1", "sh -s", given=_CONTAINER_IMAGE)
    for name, words in options.items():
        lab.ssh("node1", f"incus launch -q obedient {name} {words} </dev/null")


def crash(lab, host, name, project="default"):
    """Kill a container's init or a virtual machine's QEMU on its host, and return the ID of that process."""
    pid = process_id(lab, host, name, project)
    assert pid > 1, f"{name} is not running"
    lab.ssh(host, f"kill -KILL {pid}")
    return pid


def process_id(lab, host, name, project="default"):
    """Return the ID of an instance's process, or 0. Incus fails to report the state of an instance that is stopping."""
    done = lab.there(host, f"incus query '/1.0/instances/{name}/state?project={project}'")
    state = {} if done.returncode else json.loads(done.stdout)
    return state["pid"] if state.get("status") == "Running" else 0


def wait_for_restart(lab, host, name, pid, project="default"):
    """Wait until an instance runs with another process than `pid`."""
    wait_for(f"the restart of {name}", lambda: process_id(lab, host, name, project) not in {-1, 0, pid}, 240)


def delete_all(lab):
    lab.ssh("node1", "incus list -f csv -c n | xargs -r -n1 -P6 incus delete -f")
