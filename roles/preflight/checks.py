"""Check the facts collected from a host against the system requirements for a node."""

from collections.abc import Iterator, Mapping

from meshctl.contract.role import Problem
from meshctl.services.apt import distributions
from meshctl.topology import Node, Topology
from meshctl.topology.duties import manager_hosts
from meshctl.topology.shared_network import shares_network, signs_ospf

from .parse import HostFacts, Space

MIB = 1 << 20
GIB = 1 << 30

# The idle memory usage on three-node clusters, rounded up. A monitor uses 67 MB, and a manager uses 350 MB.
DAEMONS = {"system, FRR, OVS and OVN": 400 * MIB, "ceph-mon": 100 * MIB, "ceph-mgr": 400 * MIB, "Incus": 250 * MIB}
OSD = 896 * MIB
"""The smallest osd_memory_target that Ceph accepts (939524096 bytes)."""

SPACE = 4 * GIB
"""The minimum free disk space, in bytes.

The packages take 1.1 GB, a monitor's store grows to a few hundred MB, and the rest is for logs and images.
"""

MON_CRITICAL = 0.05
"""The fraction of free space below which a Ceph monitor shuts down (mon_data_avail_crit)."""
MON_WARNING = 0.30
"""The fraction of free space below which Ceph reports a health warning (mon_data_avail_warn)."""


CPU = frozenset({"ssse3", "sse4_1", "sse4_2"})
"""The x86 instruction sets that the erasure code libraries in every Ceph daemon use unconditionally.

The emulated CPU models "qemu64" and "kvm64" lack them.
"""


def system_problems(topology: Topology, node: Node, facts: HostFacts) -> Iterator[Problem]:
    """Yield the problems with a host's privileges, operating system, CPU, hostname, memory and free space."""
    yield from _account(node, facts)
    yield from _distribution(topology, node, facts)
    yield from _cpu(node, facts)
    yield from _name(topology, node, facts)
    yield from _rename_problems(node, facts)
    yield from _proxmox(node, facts)
    yield from _memory(topology, node, facts)
    for space in facts.spaces:
        yield from _space(node, space)


def system_notes(facts: HostFacts) -> Iterator[str]:
    """Yield warnings about an untested system, low disk space and a disabled SSH server. None stops a run."""
    if (found := distributions.find(facts.os_id, facts.os_version)) and found.caveat:
        yield f"{found.title} {found.caveat}; {distributions.RECOMMENDATION}"
    for space in facts.spaces:
        if space.size and MON_CRITICAL <= space.free / space.size < MON_WARNING:
            yield (
                f"{space.free / space.size:.0%} of {space.mount} is free; "
                f"Ceph reports a health warning below {MON_WARNING:.0%}"
            )
    if not facts.ssh_enabled:
        yield "sshd is not enabled in systemd, so the host may be unreachable after a reboot"


def cross_host_problems(facts: Mapping[str, HostFacts]) -> Iterator[Problem]:
    """Compare the hosts, and yield a problem for each duplicate machine ID or differing CPU architecture."""
    yield from _same_machine(facts)
    majority = [f.architecture for f in facts.values()]
    expected = max(majority, key=majority.count)
    for name, host in facts.items():
        if host.architecture != expected:
            yield Problem(
                name, "the host has a different CPU architecture", f"{expected}, like the other hosts",
                host.architecture, "uname -m",
                "Use hosts of the same architecture, because Incus moves instances between all hosts.", final=True,
            )  # fmt: skip


def _account(node: Node, facts: HostFacts) -> Iterator[Problem]:
    if facts.uid != 0:
        yield Problem(
            node.name, "meshctl does not have root privileges", "uid 0", f"uid {facts.uid}", "id -u",
            "Log in as root, or allow the `ssh.user` account to run any command with passwordless sudo.", final=True,
        )  # fmt: skip
    if not facts.systemd:
        yield Problem(
            node.name, "the host does not run systemd", "systemd as process 1", "a different init system",
            "ls -l /proc/1/exe", "Use a standard installation: meshctl runs all daemons as systemd units.", final=True,
        )  # fmt: skip


def _distribution(topology: Topology, node: Node, facts: HostFacts) -> Iterator[Problem]:
    found = distributions.find(facts.os_id, facts.os_version)
    if found is None:
        yield Problem(
            node.name, "the operating system is not supported", distributions.titles(), facts.os_title,
            "cat /etc/os-release", "Install one of the supported operating systems.", final=True,
        )  # fmt: skip
    # An existing node's FRR version is already known, so only new hosts are checked by distribution.
    elif signs_ospf(topology) and found.frr < distributions.SIGNED_OSPF and not facts.ours:
        accept = " and `accept: [unsigned-ospf]`" if shares_network(topology) else ""
        yield Problem(
            node.name, "this FRR version cannot sign OSPF packets", "FRR 9.1 or later, as in Debian 13",
            f"FRR {found.frr[0]}.{found.frr[1]} in {found.title}", "apt-cache policy frr",
            f"Install Debian 13, or write `ospf: {{authentication: none}}`{accept} in the topology.", final=True,
        )  # fmt: skip


def _cpu(node: Node, facts: HostFacts) -> Iterator[Problem]:
    missing = CPU - facts.cpu
    if facts.architecture == "x86_64" and missing:
        yield Problem(
            node.name, "Ceph would crash on this CPU (illegal instruction)", "ssse3, sse4_1 and sse4_2 (x86-64-v2)",
            f"no {', '.join(sorted(missing))}", "lscpu",
            "If the host is a virtual machine, pass the physical CPU through to it, or use at least the CPU model "
            "x86-64-v2 (Westmere).", final=True,
        )  # fmt: skip


def _name(topology: Topology, node: Node, facts: HostFacts) -> Iterator[Problem]:
    others = {other.name for other in topology.nodes} - {node.name}
    if facts.hostname in others:
        yield Problem(
            node.name, f"{node.management} is another node's address", node.name, facts.hostname, "hostname",
            f"Check whether the addresses of {node.name} and {facts.hostname} are swapped in {topology.source}.",
            final=True,
        )  # fmt: skip


def _rename_problems(node: Node, facts: HostFacts) -> Iterator[Problem]:
    """Yield a problem if renaming the host would break other software that stores data under the hostname.

    There is one exception. If the hostname of an existing node was changed after its last boot, meshctl simply changes
    it back, and no problem is reported. The exception does not apply if the topology gives the node a new name.
    """
    paths = [path for path in facts.hostname_paths if not facts.ours or facts.hostname in path]
    keep = "" if "." in facts.hostname else f"Name the node {facts.hostname} in the topology. Or, i"
    if facts.hostname != node.name and paths:
        yield Problem(
            node.name, f"the host is called {facts.hostname}, and would be renamed to {node.name}",
            f"no other software with data under the name {facts.hostname}", ", ".join(paths), "hostname",
            f"{keep or 'I'}f that data is no longer needed, rename the host yourself: "
            f"hostnamectl set-hostname {node.name}",
            final=True, refused=True,
        )  # fmt: skip


def _proxmox(node: Node, facts: HostFacts) -> Iterator[Problem]:
    if facts.proxmox:
        yield Problem(
            node.name, "the host runs Proxmox VE", "a host dedicated to the cluster", "Proxmox VE",
            "ls -d /etc/pve /usr/share/pve-manager",
            "Proxmox's packages conflict with Debian's Ceph and QEMU, so installing the cluster would "
            "break the Proxmox guests. Move the guests "
            "elsewhere and install Debian, or use a different machine.", final=True, refused=True,
        )  # fmt: skip


def _same_machine(facts: Mapping[str, HostFacts]) -> Iterator[Problem]:
    first: dict[str, str] = {}
    for name, host in facts.items():
        other = first.setdefault(host.machine_id, name)
        if other == name:
            continue
        same = host.boot_id == facts[other].boot_id
        advice = (
            "Both addresses belong to the same machine. Correct the topology."
            if same
            else "The system disk was cloned. On one of the two hosts, run "
            "`rm -f /etc/machine-id /var/lib/dbus/machine-id && systemd-machine-id-setup`, and reboot."
        )
        yield Problem(
            name, f"the host has the same machine-id as {other}", "a unique machine-id", host.machine_id,
            "cat /etc/machine-id", advice, final=True,
        )  # fmt: skip


def _daemons(topology: Topology, node: Node) -> dict[str, int]:
    runs = {"ceph-mon": node.voter, "ceph-mgr": any(one.name == node.name for one in manager_hosts(topology))}
    return {name: size for name, size in DAEMONS.items() if runs.get(name, True)}


def memory_needed(topology: Topology, node: Node) -> int:
    """Return the memory in bytes that a node's daemons need, not counting any instances."""
    return sum(_daemons(topology, node).values()) + node.osd_count * (topology.ceph.osd_memory_target or OSD)


def _memory(topology: Topology, node: Node, facts: HostFacts) -> Iterator[Problem]:
    needed = memory_needed(topology, node)
    if facts.memory < needed:
        daemons = _daemons(topology, node)
        parts = [f"{name} {size // MIB}" for name, size in daemons.items()]
        parts += [f"{node.osd_count} OSDs {(needed - sum(daemons.values())) // MIB}"] if node.disks else []
        yield Problem(
            node.name, "too little memory for the daemons", f"{needed // MIB} MiB ({', '.join(parts)})",
            f"{facts.memory // MIB} MiB", "grep MemTotal /proc/meminfo",
            "Add memory, or configure fewer disks for this node.", final=True,
        )  # fmt: skip


def _space(node: Node, space: Space) -> Iterator[Problem]:
    needed = max(SPACE, int(space.size * MON_CRITICAL))
    if space.free < needed:
        yield Problem(
            node.name, f"too little free space on {space.mount}", f"{needed // MIB} MiB",
            f"{space.free // MIB} MiB", f"df -h {space.mount}",
            "Free up space; a Ceph monitor shuts down if less than 5 % is free. To find the largest directories: "
            f"du -xh --max-depth=3 {space.mount} | sort -rh | head", final=True,
        )  # fmt: skip
