"""Which instances a host that is alone silences, and that it undoes exactly that."""

import json

import pytest

from meshctl.agent import silencing
from tests.fakes.kernel import Kernel

QEMU = "/usr/bin/qemu-system-x86_64 -S -readconfig /run/incus/{}/qemu.conf"
ODD_NAME = 'a";}'


class Host(Kernel):
    """`dropped` has the hooks that drop frames, by the process ID of the namespace. That of the host is ""."""

    state = "running"

    def __init__(self, root):
        super().__init__(root)
        self.dropped, self.stopped, self.namespace = {}, set(), ""

    def container(self, name, pid, **options):
        super().container(name, pid, **options)
        self.write(f"/proc/{pid + 1}/status", f"NSpid:\t{pid + 1}\t1\n")
        self.write(f"/sys/fs/cgroup/lxc.payload.{name}/cgroup.freeze", "0\n")

    def machine(self, name, pid, thread="msgr-worker-0", files=()):
        self.process(pid, QEMU.format(name), thread=thread, files=files)
        self.write(f"/proc/{pid}/fdinfo/9", f"pos:\t0\niff:\ttap-{name}\n")

    def share(self, name, options):
        self.write(
            "/proc/self/mounts", f"{self.mounted}nas:/a /var/lib/incus/devices/{name}/disk.a nfs4 {options} 0 0\n"
        )

    def frozen(self):
        files = self.path("/sys/fs/cgroup").glob("*/cgroup.freeze")
        return {file.parent.name.removeprefix("lxc.payload.") for file in files if file.read_text().strip() == "1"}

    def _nsenter(self, _net, target, *argv):
        self.namespace = target.removeprefix("--target=")
        try:
            return self.run(*argv)
        finally:
            self.namespace = ""

    def _ip(self, *_):
        kinds = {"lo": "loopback", "eth0": "ether", ODD_NAME: "ether"}
        return json.dumps([{"ifname": name, "link_type": kind} for name, kind in kinds.items()])

    def _nft(self, _flag, text):
        chains = [one["add"]["chain"] for one in json.loads(text)["nftables"] if "chain" in one.get("add", ())]
        self.dropped.pop(self.namespace, None)
        if chains:
            self.dropped[self.namespace] = {(one["dev"], one["hook"]) for one in chains if one["policy"] == "drop"}

    def _kill(self, signal, pid):
        (self.stopped.add if signal == "-STOP" else self.stopped.remove)(int(pid))

    def _systemctl(self, *_):
        return self.state


def both_ways(*devices):
    return {(device, hook) for device in devices for hook in ("ingress", "egress")}


@pytest.fixture
def host(tmp_path):
    made = Host(tmp_path)
    made.path("/run").mkdir()
    made.container("web", 200)
    made.container("scratch", 300, on_ceph=False)
    made.machine("vm", 500, files=["/dev/tap17"])
    made.machine("local", 600, thread="main")
    made.write("/sys/class/net/mac0a/macvtap/tap17", "")
    return made


def test_only_instances_on_ceph_lose_their_frames_and_none_is_killed(host):
    processes = host.processes
    silencing.silence(host)
    assert host.dropped == {"": both_ways("tap-vm", "mac0a"), "201": both_ways("eth0", ODD_NAME)}
    assert (host.processes, host.frozen(), host.stopped) == (processes, set(), set())
    silencing.resume(host)
    assert (host.dropped, silencing.is_active(host)) == ({}, False)


@pytest.mark.parametrize(("options", "paused"), [("rw,hard", ({"web"}, {500})), ("ro,hard", (set(), set()))])
def test_an_instance_that_can_write_to_a_share_is_paused_too(host, options, paused):
    for name in ("web", "scratch", "vm", "local"):
        host.share(name, options)
    for _ in range(2):
        silencing.silence(host)
        assert (host.frozen(), host.stopped) == paused
    silencing.resume(host)
    assert (host.frozen(), host.stopped) == (set(), set())


def test_a_container_that_its_owner_has_paused_stays_so(host):
    host.share("web", "rw")
    host.write("/sys/fs/cgroup/lxc.payload.web/cgroup.freeze", "1\n")
    silencing.silence(host)
    silencing.resume(host)
    assert host.frozen() == {"web"}


@pytest.mark.parametrize(
    ("result", "state", "stays_silent"),
    [("success", "running", False), ("watchdog", "running", True), ("success", "stopping", True)],
)
def test_the_silence_ends_with_the_agent_only_if_an_operator_stops_it(host, result, state, stays_silent):
    host.state = state
    silencing.silence(host)
    silencing.resume_after_stop(host, result)
    assert bool(host.dropped) is stays_silent
