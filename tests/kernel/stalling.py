"""The stage that measures how long the kernel's RBD client waits when another host is lost."""

import json
import time
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from pathlib import Path

from meshctl.roles.ceph_config.role import CONF, CephConfigRole
from meshctl.roles.ceph_failover.role import SETTINGS, UNIT, CephFailoverRole
from meshctl.topology import load
from meshctl.topology.settings import Bfd, Timeouts
from tests.kernel.cluster import CONTAINERS, KERNEL

_ROUNDS = 3
_OBSERVED_SECONDS = 20
"""The time for which nothing else uses the CPU after the loss."""
_CLIENTS = (KERNEL, "node1")
"""The hosts that write. On a container, the lab's `rbd map` uses librbd."""
_DURATIONS = "/run/stall-durations"
_ONLY_NODE2 = """for _ in $(seq 20); do
    ss -HKtn dport = 3300 and not dst 10.50.1.2; sleep 2
    [ "$(ss -Htnp state established dport = 3300 | awk '!/users:/ {print $4}' | sort -u)" != 10.50.1.2:3300 ] || exit 0
done; exit 1"""
"""Close the sessions with other monitors until every client in the kernel has chosen that of node2."""


def stall(cluster):
    """The host of the kernel's monitor loses power. With the default timers, the stall is compared with librbd's."""
    with _default_timers(cluster), _writing(cluster, _CLIENTS[0]), _writing(cluster, _CLIENTS[1]):
        rounds = [_lose_node2(cluster) for _ in range(_ROUNDS)]
    cluster.check()
    kernel, librbd = (", ".join(f"{seconds:.1f}" for seconds in client) for client in zip(*rounds, strict=True))
    return f"the kernel's client stalled for {kernel} s, and librbd for {librbd} s"


def _lose_node2(cluster):
    """Switch node2 off and on, and return the longest write of each client after the loss."""
    _set_bfd(cluster, "node2", Bfd())  # A boot restores the timers in frr.conf.
    cluster.on_container("ceph config-key rm meshctl/failover/node2")  # The third marking would count as flapping.
    cluster.wait_for(KERNEL, "sessions with the monitor of node2", _ONLY_NODE2)
    for host in _CLIENTS:
        cluster.say(f"before the loss, the longest write on {host} took {_longest_write(cluster, host):.1f} s")
    cluster.hardware("power-off", "node2")
    time.sleep(_OBSERVED_SECONDS)
    kernel, librbd = (_longest_write(cluster, host) for host in _CLIENTS)
    cluster.say(f"the kernel's client stalled for {kernel:.1f} s, and librbd for {librbd:.1f} s")
    cluster.hardware("power-on", "node2")
    cluster.wait_until_healthy()
    return kernel, librbd


@contextmanager
def _default_timers(cluster):
    """Give BFD, Ceph and the route watch on the containers the timers of a topology that stretches nothing.

    The emulated host keeps its timers, and BFD negotiates its longer interval on its two cables.
    """
    stretched = load(Path(cluster.lab.topology))
    default = replace(stretched, timeouts=Timeouts(), bfd=Bfd())
    with ExitStack() as undo:
        for host in CONTAINERS:
            files = _default_files(cluster, default, host)
            before = {path: cluster.lab.ssh(host, f"cat {path}") for path in files}
            undo.callback(_configure, cluster, host, before, stretched.bfd)
            _configure(cluster, host, files, default.bfd)
        cluster.wait_until_healthy()
        yield


def _default_files(cluster, topology, host):
    """Render a container's files. Its route watch does not wait for the late vote of the emulated host."""
    node = topology.node(host)
    rendered = {CONF: CephConfigRole(topology).render(node)[CONF], **CephFailoverRole(topology).render(node)}
    files = {path: file.content.decode() for path, file in rendered.items()}
    fsid = cluster.lab.ssh(host, f"grep ^fsid {CONF}")
    files[CONF] = "".join(fsid if line.startswith("fsid") else line for line in files[CONF].splitlines(keepends=True))
    settings = json.loads(files[SETTINGS])
    settings["peers"] = [peer for peer in settings["peers"] if peer["name"] != KERNEL]
    return files | {SETTINGS: json.dumps(settings)}


def _configure(cluster, host, files, bfd):
    for path, content in files.items():
        cluster.lab.ssh(host, f"cat >{path}", given=content)
    _set_bfd(cluster, host, bfd)
    restart = f"systemctl restart ceph-mon@{host} 'ceph-osd@*' {UNIT}"
    cluster.lab.ssh(host, f"systemctl daemon-reload && systemctl reset-failed && {restart}")


def _set_bfd(cluster, host, bfd):
    timers = (f"transmit-interval {bfd.every}", f"receive-interval {bfd.every}", f"detect-multiplier {bfd.misses}")
    commands = ("configure", "bfd", "profile meshctl", *timers)
    cluster.lab.ssh(host, "vtysh", *(f"-c '{command}'" for command in commands))


@contextmanager
def _writing(cluster, host):
    """Map a new image on the host, and write to it ten times a second."""
    pool = cluster.on_container("incus storage get remote ceph.osd.pool_name").strip()
    image, program = f"{pool}/stall-{host}", Path(__file__).with_name("write_blocks.py").read_text()
    cluster.on_container(f"rbd create --size 64M --image-feature layering,exclusive-lock {image}")
    with ExitStack() as undo:
        undo.callback(cluster.on_container, f"rbd rm {image}")
        mapping = f"rbd --id admin --cluster ceph --pool {pool} map stall-{host}"
        device = cluster.lab.ssh(host, f"cat >/run/stall.py && {mapping}", given=program).strip()
        undo.callback(cluster.lab.ssh, host, f"systemctl stop stall; rbd unmap {device}")
        unit = f"systemd-run --collect --unit=stall -p StandardOutput=append:{_DURATIONS}"
        cluster.lab.ssh(host, f"{unit} python3 -S /run/stall.py {device}")
        yield


def _longest_write(cluster, host):
    """Wait for the pending write, and return the longest one since the previous call, in seconds."""
    wait = f'timeout 120 sh -c "while [ \\$(wc -l <{_DURATIONS}) = $(wc -l <{_DURATIONS}) ]; do sleep 0.5; done"'
    return max(map(float, cluster.lab.ssh(host, f"{wait} && cat {_DURATIONS} && : >{_DURATIONS}").split()))
