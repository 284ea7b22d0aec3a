"""The lab that the stages share."""

import time
from contextlib import contextmanager
from pathlib import Path

import yaml

from tests.lab.advice import doctor
from tests.lab.conftest import Lab
from tests.life.checker import Checker, wait_until_none
from tests.life.workload import running_workload

TOPOLOGY = Path(__file__).with_name("topology.yaml")

KERNEL = "node4"
NEIGHBOURS = ("node1", "node3")
CONTAINERS = ("node1", "node2", "node3")
SPARE = "spare"
"""A container that is no part of the topology. It serves as a router, and as the new machine for `replace`."""
SPARE_ADDRESS = "172.31.0.15"
WRITER = "writer"
PATIENCE = 900
STATUS_SECONDS = 300
LONG = 3600
"""The timeout for a command of meshctl, in seconds."""


def boot_hosts(lab):
    """Boot the hosts that are off. The lab has a disk and a machine that only some stages use."""
    hardware, file = yaml.safe_load(TOPOLOGY.read_text()), Path(lab.topology).with_name("hardware.yaml")
    # The lab prepares a container for the tunnels of its loopback address, so the spare gets that of the host.
    hardware["nodes"][KERNEL] |= {"disks": ["/dev/sdb"], "loopback": "10.50.1.5"}
    hardware["nodes"][SPARE] = {"address": SPARE_ADDRESS, "loopback": "10.50.1.4"}
    hardware["cables"] += [f"{SPARE}:eth1 <-> node2:eth4", f"{SPARE}:eth2 <-> node2:eth5"]
    file.write_text(yaml.safe_dump(hardware, sort_keys=False))
    lab.ok("lab", "up", str(file), "--kernel", KERNEL, timeout=LONG)


class Cluster:
    def __init__(self, workload):
        self.workload, self.lab, self.checker = workload, workload.lab, Checker(workload, PATIENCE, STATUS_SECONDS)
        self.daemons = self.checker.daemons

    def say(self, text):
        print(f"{time.strftime('%H:%M:%S')}   {text}", flush=True)

    def meshctl(self, command, *arguments):
        self.say(" ".join(("meshctl", command, *arguments)))
        return self.lab.ok(command, self.lab.topology, *arguments, timeout=LONG)

    def diagnosis(self, name):
        """Return what `doctor` says about an issue, which it must report for the emulated host alone."""
        self.say("meshctl doctor")
        found = [one for one in doctor(self.lab, STATUS_SECONDS)["issues"] if one["issue"] == name]
        assert [one["host"] for one in found] == [KERNEL], f"doctor reports {name} as {found}"
        self.say(f"{found[0]['evidence']}: {found[0]['fix']}")
        return found[0]

    def hardware(self, command, *arguments):
        self.say(" ".join(("meshctl lab", command, *arguments)))
        self.lab.ok("lab", command, self.lab.topology, *arguments, timeout=PATIENCE)

    @contextmanager
    def edited_topology(self):
        topology = self.daemons.topology
        yield topology
        Path(self.lab.topology).write_text(yaml.safe_dump(topology, sort_keys=False))

    @contextmanager
    def temporary_topology(self):
        """Undo the block's edits of the topology file."""
        before = Path(self.lab.topology).read_text()
        try:
            yield
        finally:
            Path(self.lab.topology).write_text(before)

    def on_kernel(self, command, given=b""):
        return self.lab.ssh(KERNEL, command, given=given)

    def on_container(self, command, given=b""):
        return self.lab.ssh(CONTAINERS[0], command, given=given)

    def wait_for(self, host, what, command):
        """Repeat a command on a host until it succeeds."""
        self.say(f"waiting for {what}")
        wait_until_none(lambda: [f"no {what}"] if self.lab.there(host, command).returncode else [], PATIENCE, pause=5)

    def location(self):
        """Return the writer's host. The list of all instances also answers while that host is too busy."""
        return next(one["location"] for one in self.daemons.instances(CONTAINERS[0]) if one["name"] == WRITER)

    def wait_until_healthy(self):
        self.say("waiting for a healthy cluster")
        wait_until_none(self.daemons.faults, PATIENCE, pause=10)

    def check(self):
        """Wait until all daemons have recovered, and check the writer."""
        self.wait_until_healthy()
        self.check_writer()

    def check_writer(self, *, restarted=False, down=()):
        self.say("checking the writer and its records")
        self.checker.check_guests(may_restart=[WRITER] if restarted else (), down=down)

    def move_writer(self, host):
        self.wait_until_healthy()
        if (source := self.location()) != host:
            self.lab.ssh(source, f"incus stop {WRITER}")
            # Incus refuses a host that has just missed two heartbeats, which happens to an emulated one.
            self.wait_for(CONTAINERS[0], f"the move to {host}", f"incus move {WRITER} --target {host}")
            self.lab.ssh(host, f"incus start {WRITER}")
        self.check_writer(restarted=True)

    def write_through_kernel(self):
        """Let the writer run on the host with its own kernel, and check that it uses that kernel's clients."""
        self.move_writer(KERNEL)
        images, mounts = self.on_kernel("cat /sys/bus/rbd/devices/*/name; echo @; cat /proc/mounts").split("@\n", 1)
        assert {f"container_{WRITER}", f"custom_default_{WRITER}_data"} <= set(images.split()), images
        if "files" in self.workload.guests[WRITER].disks:
            assert " /var/lib/incus/storage-pools/shared ceph " in mounts, mounts


@contextmanager
def running_cluster(folder):
    """Boot the hosts, and remove the lab afterwards. The folder receives the topology and the workload's history."""
    (folder / "topology.yaml").write_text(TOPOLOGY.read_text())
    lab = Lab("kernel", str(folder / "topology.yaml"))
    lab.ok("lab", "down", lab.topology)
    try:
        boot_hosts(lab)
        with running_workload(lab, folder) as workload:
            yield Cluster(workload)
    finally:
        lab.ok("lab", "down", lab.topology)
