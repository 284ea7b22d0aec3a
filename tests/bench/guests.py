"""Measure the disks and the network of guests in one lab of the triangle, in alternating runs.

python -m tests.bench.guests [disk] [encryption] [network] [mtu]

The lab's disks are files, all hosts share the machine's cores, and Open vSwitch may run in user space. The ratios
therefore show what a setting costs in CPU time. They do not show the speed of a disk, a cable or the kernel's datapath.
"""

import contextlib
import json
import re
import sys
import time
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

from meshctl.certify.measure import IPERF_PORT
from meshctl.roles.ceph_mon.settings import MODES
from meshctl.services.incus.storagepools import locks
from meshctl.topology import load
from meshctl.topology.lint.cabling import GENEVE_OVERHEAD
from tests.bench import fio
from tests.bench.bench import alternating, busy, fresh_lab, row
from tests.bench.ceph_settings import ceph_settings
from tests.lab.conftest import ROOT, TRIANGLE
from tests.lab.guests import IMAGE, process_id, until, wait_for
from tests.lab.steps import NODES, TRIANGLE_TEXT, edit
from tests.lab.uplink_server import UPLINK_ROUTER, server_on_uplink

SECONDS = 2
SETTLE = 2
"""The seconds that the OSDs get to finish deleting the previous image."""
ETHERNET, JUMBO = 1500, 9000
SENDER, RECEIVER = "node1", "node2"
TOPOLOGY = load(ROOT / TRIANGLE)
SERVER = f"iperf3 --server --daemon --port {IPERF_PORT}"


def write_topology(directory):
    """Write the triangle with jumbo frames. Because of `incus.domain`, the lab uses the image that offers fio."""
    text = TRIANGLE_TEXT.replace("\nmesh:\n", f"\nmesh:\n  mtu: {JUMBO}\n")
    path = Path(directory, "triangle.yaml")
    path.write_text(text + "incus: {virtual_machines: false, domain: bench.internal}\n")
    return str(path)


def prepare(lab):
    """Build the cluster without the domain, and start a container and the iperf3 servers on two hosts."""
    edit(lab, ", domain: bench.internal", "")
    lab.bootstrap()
    fio.install(lab, SENDER)
    lab.ssh(SENDER, "sh -s default busybox benchmark", given=IMAGE)
    for node in (SENDER, RECEIVER):
        lab.ssh(node, f"incus launch -q busybox on-{node} --target {node} --storage local </dev/null")
        until(lab, node, f"{in_guest(lab, node)} ip route | grep -q default", 60)
    lab.ssh(RECEIVER, f"{SERVER} && {in_guest(lab, RECEIVER)} {SERVER}")


def in_guest(lab, node):
    """Return the prefix that runs a program of a host in the network namespace of its container."""
    return f"nsenter --net --target {process_id(lab, node, f'on-{node}')}"


def use_mtu(lab, mtu):
    """Give the cables an MTU, one at a time so that the hosts stay connected, and give the containers what fits."""
    for cable in TOPOLOGY.cables:
        for end in (cable.a, cable.b):
            lab.ssh(end.node, f"ip link set {end.nic} mtu {mtu}")
        for end, far in ((cable.a, cable.b), (cable.b, cable.a)):
            full = f"vtysh -c 'show ip ospf neighbor {end.nic}' | grep -q Full"
            direct = f"ip route get {TOPOLOGY.node(far.node).loopback} | grep -q 'dev {end.nic} '"
            until(lab, end.node, f"{full} && {direct}", 60)
    for node in (SENDER, RECEIVER):
        lab.ssh(node, f"{in_guest(lab, node)} ip link set eth0 mtu {mtu - GENEVE_OVERHEAD[4]}")


def use_offload(lab, state):
    """Switch the cables' segmentation offload "on" or "off". With it, veth passes 64 KiB at once whatever the MTU."""
    for node in TOPOLOGY.nodes:
        lab.ssh(node.name, " && ".join(f"ethtool -K {port.nic} tx {state} tso {state}" for port in node.ports))


def use_default_cables(lab):
    use_mtu(lab, ETHERNET)
    use_offload(lab, "on")


def restart_osds(lab):
    """Restart all OSDs, and wait until every placement group answers. Debian limits how often an OSD may start."""
    for node in NODES:
        lab.ssh(node, "systemctl reset-failed 'ceph-osd@*' && systemctl restart 'ceph-osd@*'")
    up = partial(lab.ssh, SENDER, "ceph osd stat --format json")
    wait_for("the OSDs", up, 120, accept=lambda text: json.loads(text)["num_up_osds"] == len(NODES))
    lab.ssh(SENDER, "timeout 120 rados --pool incus ls")


def use_encryption(lab, mode):
    """Give all of Ceph's connections the mode "secure", or the default "crc secure"."""
    if lab.ssh(SENDER, f"ceph config get osd {MODES[0]}").strip() != mode:
        lab.ssh(SENDER, " && ".join(f"ceph config set global {name} '{mode}'" for name in MODES))
        restart_osds(lab)


@contextlib.contextmanager
def new_image(lab, features):
    """Yield fio's target for a new RBD image, and delete the image afterwards."""
    lab.ssh(SENDER, f"rbd create --size {fio.SIZE} --image-feature {features} incus/bench")
    try:
        time.sleep(SETTLE)
        yield fio.through_librbd("bench")
    finally:
        lab.ssh(SENDER, "rbd rm --no-progress incus/bench")


def disk_figures(lab, features):
    """Run all jobs on a new image, and return the figures by their names."""
    figures = {}
    with new_image(lab, features) as target:
        for job in fio.JOBS:
            result = fio.run(lab, SENDER, job, target, SECONDS)
            if "large" in job:
                figures[f"{job}, MB/s"] = result.bytes_per_second / 1e6
            else:
                figures[f"{job} per second"] = result.iops
            if "synced" in job:
                figures[f"{job}, 99th percentile in ms"] = 1000 * result.p99
    return figures


def per_cpu_second(lab, address, prefix=""):
    """Send over TCP from the first host, and return the MB for each CPU second of the whole machine."""
    before = busy()
    report = lab.ssh(SENDER, f"{prefix} iperf3 --client {address} --port {IPERF_PORT} --time {SECONDS} --json")
    return json.loads(report)["end"]["sum_received"]["bytes"] / 1e6 / (busy() - before)


def between_guests(lab):
    address = re.search(r"inet ([\d.]+)", lab.ssh(RECEIVER, f"{in_guest(lab, RECEIVER)} ip address show eth0"))[1]
    return per_cpu_second(lab, address, in_guest(lab, SENDER))


def between_hosts(lab):
    return per_cpu_second(lab, TOPOLOGY.node(RECEIVER).loopback)


@contextlib.contextmanager
def without_firewall(lab):
    """Suspend meshctl's nftables rules. Its stateless ACLs in OVN stay, because the observer would restore them."""
    try:
        for node in NODES:
            lab.ssh(node, "nft 'add table inet meshctl { flags dormant; }'")
        yield
    finally:
        for node in NODES:
            lab.ssh(node, "nft add table inet meshctl")


def compare(title, measure, first, second):
    """Alternate between two variants, and return a row for each figure that `measure` returns."""
    measured, reference = alternating(measure, (first,), (second,))
    return [
        row(f"{title}: {name}", [run[name] for run in measured], [run[name] for run in reference])
        for name in measured[0]
    ]


def disk(lab):
    def measure(settings):
        with ceph_settings(lab, SENDER, stock=settings == "stock") as features:
            return disk_figures(lab, features)

    use_default_cables(lab)
    return compare("meshctl / stock", measure, "meshctl", "stock")


def encryption(lab):
    def measure(mode):
        use_encryption(lab, mode)
        return disk_figures(lab, locks.NEW)

    use_default_cables(lab)
    rows = compare("encrypted / not", measure, "secure", "crc secure")
    use_encryption(lab, "crc secure")
    return rows


def network(lab):
    def measure(settings):
        with (
            without_firewall(lab) if settings == "stock" else contextlib.nullcontext(),
            server_on_uplink(lab, IPERF_PORT),
        ):
            return {
                "guest to guest, MB per CPU second": between_guests(lab),
                "guest to uplink, MB per CPU second": per_cpu_second(lab, UPLINK_ROUTER, in_guest(lab, SENDER)),
                "host to host, MB per CPU second": between_hosts(lab),
            }

    use_default_cables(lab)
    return compare("meshctl / stock", measure, "meshctl", "stock")


def mtu(lab):
    """Compare the MTUs with and without offload. A real NIC offloads too, but its receiver still handles each frame."""

    def measure(size):
        use_mtu(lab, size)
        figures = {"guest to guest, MB per CPU second": between_guests(lab)}
        for state in ("off", "on"):
            use_offload(lab, state)
            figures[f"host to host, offload {state}, MB per CPU second"] = between_hosts(lab)
            written = fio.run(lab, SENDER, "large writes", target, SECONDS)
            figures[f"large writes, offload {state}, MB/s"] = written.bytes_per_second / 1e6
        return figures

    use_mtu(lab, JUMBO)
    use_offload(lab, "on")
    restart_osds(lab)  # A TCP connection never uses larger segments than those that it began with.
    with new_image(lab, locks.NEW) as target:
        fio.run(lab, SENDER, fio.FILL, target)
        return compare(f"MTU {JUMBO} / {ETHERNET}", measure, JUMBO, ETHERNET)


PARTS = {"disk": disk, "encryption": encryption, "network": network, "mtu": mtu}


def main(parts):
    if not set(parts) <= PARTS.keys():
        sys.exit(f"The parts are: {', '.join(PARTS)}")
    with TemporaryDirectory() as directory, fresh_lab("guests", topology=write_topology(directory)) as lab:
        prepare(lab)
        print("| ratio | median | range | medians |\n|---|---|---|---|")
        for part in parts:
            print(*PARTS[part](lab), sep="\n", flush=True)


if __name__ == "__main__":
    main(sys.argv[1:] or PARTS)
