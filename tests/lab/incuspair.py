"""Two members of any version of Incus in namespaces of their own, with nothing below them: up in seconds."""

import asyncio
import json
import os
import subprocess
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial

from meshctl.errors import CommandError
from meshctl.host.base import Result
from meshctl.host.fake import FakeHost
from meshctl.lab.image.build import ensure
from tests.lab.guests import wait_for

# The image stays as it is: changes go to memory. $1: its root, $2: the member's name.
# Incus gets only the basic devices, or it would use this machine's KVM and vsock.
BOOT = """
set -e
mount -t tmpfs none /mnt && mkdir /mnt/new /mnt/work /mnt/root && cd /mnt/root
mount -t overlay overlay -o "lowerdir=$1,upperdir=/mnt/new,workdir=/mnt/work" /mnt/root && cd /mnt/root
mount --rbind /sys sys && mount -t tmpfs none dev
for name in null zero full random urandom tty; do touch "dev/$name" && mount --bind "/dev/$name" "dev/$name"; done
mount -t proc proc proc && mount -t tmpfs none run && mount -t tmpfs none tmp
hostname "$2" && echo "$2" >etc/hostname
mkdir -p run/incus var/log/incus
PATH=/usr/libexec/incus:$PATH exec chroot . incusd --group incus-admin
"""
ALONE = ("unshare", "--mount", "--uts", "--ipc", "--pid", "--fork", "--kill-child", "--mount-proc")
FIND = 'ip netns pids "$1" | while read -r pid; do ! grep -qsz "^--group" "/proc/$pid/cmdline" || echo "$pid"; done'
WIRE = ("link", "add", "eth0", "type", "veth", "peer", "name", "eth0", "netns")


def run(*argv: str) -> str:
    return subprocess.run(argv, capture_output=True, text=True, check=True, timeout=120).stdout


@dataclass
class Member(FakeHost):
    """A host that really runs what it is asked to, in the namespaces of its Incus."""

    space: str = ""

    @property
    def pid(self) -> str:
        """Its daemon's, whose helpers have the same name."""
        return run("sh", "-c", FIND, "sh", self.space).strip()

    def _answer(self, argv: Sequence[str], ok: Collection[int] | None) -> Result:
        return self.does(*argv, ok=ok)

    def does(self, *argv: str, given: str = "", ok: Collection[int] | None = (0,)) -> Result:
        inside = ("nsenter", "-t", self.pid, "-m", "-u", "-i", "-n", "-p", "-r", "-w", "env", "HOME=/root", *argv)
        done = subprocess.run(inside, input=given, capture_output=True, text=True, check=False, timeout=120)
        if ok is not None and done.returncode not in ok:
            raise CommandError(self.name, argv, done.returncode, done.stderr)
        return Result(argv, done.returncode, done.stdout, done.stderr)


@contextmanager
def pair(release: str) -> Iterator[tuple[Member, Member]]:
    """A cluster of two with that image of the lab; the first leads, the second has an instance that doesn't run."""
    root = asyncio.run(ensure("full", print, release)) / "rootfs"
    found = [Member(f"node{n}", space=f"incus{os.getpid()}-{n}") for n in (1, 2)]
    daemons = []
    try:
        for one in found:
            run("ip", "netns", "add", one.space)
        run("ip", "-n", found[0].space, *WIRE, found[1].space)
        for number, one in enumerate(found, 1):
            run("ip", "-n", one.space, "address", "add", f"10.50.1.{number}/24", "dev", "eth0")
            for nic in ("lo", "eth0"):
                run("ip", "-n", one.space, "link", "set", nic, "up")
            argv = ["ip", "netns", "exec", one.space, *ALONE, "sh", "-c", BOOT, "sh", str(root), one.name]
            daemons.append(subprocess.Popen(argv, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
        _cluster(*found)
        yield found[0], found[1]
    finally:
        for daemon in daemons:
            daemon.kill()
            daemon.wait()
        for one in found:
            subprocess.run(["ip", "netns", "del", one.space], check=False)


def _cluster(first: Member, second: Member) -> None:
    for one in (first, second):
        ask = partial(one.does, "incus", "admin", "waitready", "--timeout=5", ok=None)
        wait_for(f"Incus on {one.name}", ask, 60, accept=lambda result: not result.status)
    own = {"config": {"core.https_address": "10.50.1.1:8443"}, "cluster": {"server_name": "node1", "enabled": True}}
    first.does("incus", "admin", "init", "--preseed", given=json.dumps(own))
    token = first.does("incus", "cluster", "add", "-q", "node2").stdout.strip()
    joins = {"server_name": "node2", "enabled": True, "server_address": "10.50.1.2:8443", "cluster_token": token}
    second.does("incus", "admin", "init", "--preseed", given=json.dumps({"cluster": joins}))
    for target in ("?target=node1", "?target=node2", ""):
        body = json.dumps({"name": "local", "driver": "dir", "config": {}})
        first.does("incus", "query", "--wait", "-X", "POST", "-d", body, f"/1.0/storage-pools{target}")
    first.does("incus", "profile", "device", "add", "default", "root", "disk", "path=/", "pool=local")
    first.does("incus", "create", "-q", "--empty", "web", "--target", "node2")
