"""A host's processes, cgroups, mounts and RBD devices as files in a directory, with the commands that change them."""

import json
import re
import shutil
from pathlib import Path

from tests.fakes.incus_daemons import IncusDaemons

POOL = "/var/lib/incus/storage-pools/remote"
INCUSD = 100


class Cgroup(type(Path())):
    """A path at which `cgroup.kill` ends the processes of its group, and an empty group can be removed."""

    def write_text(self, text):
        if self.name == "cgroup.kill":
            for pid in (self.parent / "cgroup.procs").read_text().split():
                shutil.rmtree(self.parents[4] / "proc" / pid, ignore_errors=True)
            (self.parent / "cgroup.events").write_text("populated 0")
        return super().write_text(text)

    def rmdir(self):
        shutil.rmtree(self)


class Kernel(IncusDaemons):
    """The host node1. An image whose device is in `stuck` cannot be unmapped. `commands` lists what has run."""

    def __init__(self, root):
        super().__init__(Cgroup(root))
        self.devices, self.stuck, self.ports, self.commands = {}, set(), {}, []
        self.write("/proc/self/mounts", "/dev/sda1 / ext4 rw 0 0\n")
        self.process(INCUSD, "incusd")

    def write(self, name, text):
        self.path(name).parent.mkdir(parents=True, exist_ok=True)
        self.path(name).write_text(text)

    def process(self, pid, command, *, files=(), thread="main"):
        self.write(f"/proc/{pid}/cmdline", command)
        self.write(f"/proc/{pid}/task/{pid}/comm", f"{thread}\n")
        self.path(f"/proc/{pid}/fd").mkdir(exist_ok=True)
        for number, file in enumerate(files):
            self.path(f"/proc/{pid}/fd/{number}").symlink_to(file)

    def volume(self, directory, image):
        """Map and mount an image, and return its device."""
        device = f"/dev/rbd{len(self.devices)}"
        self.devices[device] = image
        self.write("/proc/self/mounts", f"{self.mounted}{device} {POOL}/{directory} ext4 rw 0 0\n")
        return device

    def container(self, name, pid, *, on_ceph=True, manager="/var/lib/incus"):
        device = self.volume(f"containers/{name}", f"container_{name}") if on_ceph else "/dev/sda1"
        self.process(pid, f"[lxc monitor] {manager}/containers {name}")
        self.process(pid + 1, f"init of {name}")
        self.write(f"/proc/{pid + 1}/mountinfo", f"1 0 8:1 / / rw - ext4 {device} rw\n")
        for kind, member in (("monitor", pid), ("payload", pid + 1)):
            self.write(f"/sys/fs/cgroup/lxc.{kind}.{name}/cgroup.events", "populated 1")
            self.write(f"/sys/fs/cgroup/lxc.{kind}.{name}/cgroup.procs", str(member))
        self.ports[f"veth-{name}"] = pid + 1

    @property
    def mounted(self):
        return self.path("/proc/self/mounts").read_text()

    @property
    def processes(self):
        return {int(one.parent.name): one.read_text() for one in self.path("/proc").glob("*/cmdline")}

    def kill(self, pid):
        shutil.rmtree(self.path(f"/proc/{pid}"))

    def run(self, *argv, **_options):
        self.commands.append(" ".join(argv))
        return getattr(self, f"_{argv[0].replace('-', '_')}")(*argv[1:]) or ""

    def _pgrep(self, flags, pattern):
        found = {pid: command for pid, command in self.processes.items() if re.search(pattern, command)}
        return "".join(f"{pid} {command}\n" if "a" in flags else f"{pid}\n" for pid, command in found.items())

    def _systemctl(self, verb, *_):
        return f"{INCUSD}\n" if verb == "show" else ""

    def _umount(self, *words):
        self.path(f"/unmounted{words[-1]}").mkdir(parents=True)

    def _rbd(self, _device, verb, *words):
        if verb == "list":
            return json.dumps([{"device": device, "name": name} for device, name in self.devices.items()])
        if words[-1] in self.stuck:
            raise TimeoutError("rbd did not finish within 20 s")
        del self.devices[words[-1]]
        return ""

    def _ovs_vsctl(self, *words):
        if "del-port" in words:
            del self.ports[words[-1]]
        gone = "could not open network device (No such device)"
        rows = [[name, ["set", []] if pid in self.processes else gone] for name, pid in self.ports.items()]
        return json.dumps({"data": rows})
