"""The files of a simulated host. Those in /proc and /sys show its copies of instances, and the others are in memory."""

from dataclasses import dataclass

from meshctl.agent.ceph_keys import ADMIN

_PAYLOAD = "lxc.payload."


def is_machine(name):
    return name.startswith("vm")


@dataclass(frozen=True)
class HostPath:
    """The part of `pathlib.Path` that the agents use."""

    cluster: object
    host: object
    text: str

    def __truediv__(self, name):
        return HostPath(self.cluster, self.host, f"{self.text}/{name}")

    @property
    def name(self):
        return self.text.rpartition("/")[2]

    @property
    def _container(self):
        return self.text.partition(_PAYLOAD)[2].partition("/")[0]

    def exists(self):
        return self.text in self.host.files

    def glob(self, pattern):
        names = self.host.copies if pattern == f"{_PAYLOAD}*" else ()
        return [self / f"{_PAYLOAD}{name}" for name in names if not is_machine(name)]

    def read_text(self, **_):
        if self.text == "/proc/self/mounts":
            return "".join(map(self._mount, self.host.copies))
        if self.text == ADMIN:
            return "[client.admin]\n\tkey = secret\n"
        if self.text.endswith("/cgroup.events"):
            return f"populated {self.cluster.runs(self.host, self._container):d}"
        if not self.exists():
            raise FileNotFoundError(self.text)
        return self.host.files[self.text]

    def read_bytes(self):
        return self.read_text().encode()

    def _mount(self, name):
        kind = "virtual-machines" if is_machine(name) else "containers"
        return f"/dev/rbd{self.cluster.id_of(name)} /var/lib/incus/storage-pools/remote/{kind}/{name} ext4 rw\n"

    def write_text(self, content):
        if self._container:
            self.cluster.kill_stray(self.host, self._container)
        self.host.files[self.text] = content

    def replace(self, target):
        self.host.files[target.text] = self.host.files.pop(self.text)
