"""The lab that the stages share, and the state that survives between two runs."""

import pickle
import time
from contextlib import contextmanager
from pathlib import Path

from meshctl.lab.names import paths
from tests.lab.conftest import Lab
from tests.life.checker import Checker, wait_until_none
from tests.life.workload import running_workload

HARDWARE = Path(__file__).with_name("topology.yaml")
ENCRYPTED_DISK = ", disks: [{path: /dev/sdb, encrypted: true}]"
"""The disk that the host with its own kernel has in the lab, but not in the cluster. An OSD would overload it."""

KERNEL = "node4"
NEIGHBOURS = ("node1", "node3")
CONTAINERS = ("node1", "node2", "node3")
WRITER = "writer"
PATIENCE = 900
LONG = 3600
"""The timeout for a command of meshctl, in seconds."""


def lab_in(folder):
    lab = Lab("kernel", str(folder / "topology.yaml"))
    if not paths(lab.name).plan.exists():  # What is known about an earlier lab does not hold for a new one.
        for name in ("topology.yaml", "workload.pickle", "history"):
            (folder / name).unlink(missing_ok=True)
    if not Path(lab.topology).exists():
        Path(lab.topology).write_text(HARDWARE.read_text().replace(ENCRYPTED_DISK, ""))
    return lab


def boot_hosts(lab):
    lab.ok("lab", "up", str(HARDWARE), "--kernel", KERNEL, timeout=LONG)


class Cluster:
    def __init__(self, workload):
        self.workload, self.lab, self.checker = workload, workload.lab, Checker(workload, PATIENCE)
        self.daemons = self.checker.daemons

    def say(self, text):
        print(f"{time.strftime('%H:%M:%S')}   {text}", flush=True)

    def meshctl(self, command, *arguments):
        self.say(" ".join(("meshctl", command, *arguments)))
        return self.lab.ok(command, self.lab.topology, *arguments, timeout=LONG)

    def hardware(self, command, *arguments):
        self.say(" ".join(("meshctl lab", command, *arguments)))
        self.lab.ok("lab", command, self.lab.topology, *arguments, timeout=PATIENCE)

    def on_kernel(self, command, given=b""):
        return self.lab.ssh(KERNEL, command, given=given)

    def on_container(self, command, given=b""):
        return self.lab.ssh(CONTAINERS[0], command, given=given)

    def wait_for(self, host, what, command):
        """Repeat a command on a host until it succeeds."""
        self.say(f"waiting for {what}")
        wait_until_none(lambda: [f"no {what}"] if self.lab.there(host, command).returncode else [], PATIENCE, pause=5)

    def location(self):
        return self.daemons.incus(CONTAINERS[0], f"instances/{WRITER}")["location"]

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

    def write_through_kernel(self):
        """Let the writer run on the host with its own kernel, and check that it uses that kernel's clients."""
        if self.location() != KERNEL:
            self.wait_until_healthy()
            self.say(f"moving the writer to {KERNEL}")
            self.on_container(f"incus stop {WRITER} && incus move {WRITER} --target {KERNEL} && incus start {WRITER}")
        self.check_writer(restarted=True)
        images, mounts = self.on_kernel("cat /sys/bus/rbd/devices/*/name; echo @; cat /proc/mounts").split("@\n", 1)
        assert {f"container_{WRITER}", f"custom_default_{WRITER}_data"} <= set(images.split()), images
        assert " /var/lib/incus/storage-pools/shared ceph " in mounts, mounts


@contextmanager
def resumed_cluster(lab, folder):
    """Boot the hosts that are off, and continue the history of the previous run."""
    boot_hosts(lab)
    saved = folder / "workload.pickle"
    known = pickle.loads(saved.read_bytes()) if saved.exists() else ()  # noqa: S301  (written below)
    with running_workload(lab, folder, *known) as workload:
        try:
            yield Cluster(workload)
        finally:
            saved.write_bytes(pickle.dumps((workload.history, workload.guests)))
