"""Probe the ports of a lab's hosts and of its NAS from instances, from a machine in the LAN and from a host."""

import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from meshctl.lab.names import lab_namespace
from meshctl.lab.running import existing_plan
from meshctl.topology import load
from tests.lab.guests import launch_containers, process_id, until, wait_for
from tests.ports_page import Port, host_ports

MANAGEMENT, MESH, NAS = "management", "mesh", "NAS"
LAN_DEVICE, HOST = "LAN-device", "host"
FIRST_HOST = "node1"
"""The host that runs the instances and sends the probes of a host."""
SHARE_PORTS = (Port("tcp", 111), Port("tcp", 445), Port("tcp", 2049), Port("udp", 2049))
NAME_SERVER_PORTS = (Port("tcp", 53), Port("udp", 53))

_PROGRAM = Path(__file__).with_name("port_probe.py")
_ON_HOSTS, _LOG = "/root/port_probe", "/root/port_probe.log"
_SHEBANG = "#!/usr/bin/python3\n"
"""The first line of the program on the hosts, with which `ss` shows its name instead of the interpreter's."""
_ROUNDS = 3


@dataclass(frozen=True, order=True)
class Row:
    """A port at one kind of address."""

    place: str
    port: Port


@dataclass(frozen=True)
class Listener:
    """A listening socket. Its `program` is empty if the kernel owns it."""

    protocol: str
    address: str
    port: int
    program: str


def parse_listener(line):
    """Parse a line of `ss -Hlntup`."""
    protocol, _state, _received, _sent, local = line.split()[:5]
    address, _, port = local.rpartition(":")
    address = address.partition("%")[0].strip("[]").removeprefix("::ffff:")
    return Listener(protocol, address, int(port), line.partition('(("')[2].partition('"')[0])


def all_rows():
    rows = [Row(place, port) for place in (MANAGEMENT, MESH) for port in host_ports(optional=False)]
    # The lab's stand-in for the datapath of Open vSwitch takes these packets before the firewall sees them.
    rows.remove(Row(MESH, Port("udp", 6081)))
    return [*rows, *(Row(NAS, port) for port in (*SHARE_PORTS, *NAME_SERVER_PORTS))]


class Survey:
    """The listeners and senders in one lab. The lab's own namespace is the LAN device, the router and the NAS."""

    def __init__(self, lab, directory):
        self.lab = lab
        self.nodes = load(Path(lab.topology)).nodes
        self.nas = existing_plan(lab.name).controller.partition("/")[0]
        self._nas_log = directory / "nas.log"
        self._in_lan = ["ip", "netns", "exec", lab_namespace(lab.name)]
        self._instances = {}
        self._runs = 0

    @contextmanager
    def listening(self):
        """Open every probed port that no daemon has opened, and give the LAN device a route into the mesh."""
        for node in self.nodes:
            own = [one for one in self._targets(HOST, all_rows(), [node]) if one.split("/")[1] != self.nas]
            self.lab.ssh(node.name, f"cat >{_ON_HOSTS} && chmod +x {_ON_HOSTS}", given=_SHEBANG + _PROGRAM.read_text())
            self.lab.ssh(node.name, "systemd-run -q", _ON_HOSTS, "listen", _LOG, *own)
            until(self.lab, node.name, f"test -e {_LOG}", 60)
            route = ["ip", "route", "replace", str(node.loopback), "via", self.nodes[0].management]
            subprocess.run([*self._in_lan, *route], check=True)
        argv = [*self._in_lan, sys.executable, _PROGRAM, "listen", self._nas_log, *self._targets(HOST, all_rows(), [])]
        with subprocess.Popen(argv) as listener:
            try:
                wait_for("the NAS", self._nas_log.exists, 60)
                yield
            finally:
                listener.kill()

    def launch(self, name, network, address=None):
        """Start a container on a network with a /24 subnet. On an OVN network, it takes the address that OVN chose."""
        launch_containers(self.lab, **{name: f"--network {network} --storage local --target {FIRST_HOST}"})
        chosen = f"incus config get {name} volatile.eth0.last_state.ip_addresses"
        address = address or self.lab.ssh(FIRST_HOST, chosen).strip()
        inside = self._instances[name] = f"nsenter -n -t {process_id(self.lab, FIRST_HOST, name)}"
        commands = f"link set eth0 up\naddress add {address}/24 dev eth0\n"
        commands += f"route add default via {address.rpartition('.')[0]}.1\n"
        self.lab.ssh(FIRST_HOST, f"{inside} ip -batch -", given=commands)
        until(self.lab, FIRST_HOST, f"{inside} ping -c1 -W2 {self.nas}", 120)

    def hold_connection(self, instance, port):
        """Let an instance connect to the NAS and stay connected, as a mounted share does."""
        program = f'import socket, signal; held = socket.create_connection(("{self.nas}", {port})); signal.pause()'
        self.lab.ssh(FIRST_HOST, f"systemd-run -q {self._instances[instance]} python3 -c '{program}'")
        until(self.lab, FIRST_HOST, f"{self._instances[instance]} ss -Htn state established | grep :{port}", 60)

    def measure(self, expected):
        """Return the number of machines that each sender reaches in each row of `expected`.

        A busy machine can lose a probe, so the probes are repeated while a sender has reached fewer than expected.
        """
        self._runs += 1
        reached = {sender: set() for sender in expected}
        for _ in range(_ROUNDS):
            with ThreadPoolExecutor() as pool:
                accepted = list(pool.map(self._probe, expected, expected.values()))
            recorded = self._recorded()
            for sender, targets in zip(expected, accepted, strict=True):
                reached[sender] |= {*targets, *(target for name, target, _ in recorded if name == self._name(sender))}
            counts = {sender: self._count(sender, rows, reached[sender]) for sender, rows in expected.items()}
            if all(counts[sender][row] >= count for sender, rows in expected.items() for row, count in rows.items()):
                break
        return counts

    def listeners(self, host):
        return [parse_listener(line) for line in self.lab.ssh(host, "ss -Hlntup").splitlines()]

    def sources_at_nas(self, sender):
        """Return the addresses with which a sender's datagrams arrived at the NAS in the last measurement."""
        lines = (line.split() for line in self._nas_log.read_text().splitlines())
        return {source for name, _, source in lines if name == self._name(sender)}

    def _name(self, sender):
        return f"{sender}-{self._runs}"

    def _count(self, sender, rows, reached):
        return {row: len(reached.intersection(self._targets(sender, [row]))) for row in rows}

    def _targets(self, sender, rows, nodes=None):
        if nodes is None:
            nodes = self.nodes[1:] if sender == HOST else self.nodes
        addresses = {
            MANAGEMENT: [node.management for node in nodes],
            MESH: [node.loopback for node in nodes],
            NAS: [self.nas],
        }
        return [f"{row.port.protocol}/{address}/{row.port.number}" for row in rows for address in addresses[row.place]]

    def _probe(self, sender, rows):
        arguments = ["probe", self._name(sender), *self._targets(sender, rows)]
        if sender == LAN_DEVICE:
            return subprocess.check_output([*self._in_lan, sys.executable, _PROGRAM, *arguments], text=True).split()
        inside = "" if sender == HOST else self._instances[sender]
        return self.lab.ssh(FIRST_HOST, inside, "python3", _ON_HOSTS, *arguments).split()

    def _recorded(self):
        logs = [self._nas_log.read_text(), *(self.lab.ssh(node.name, "cat", _LOG) for node in self.nodes)]
        return [line.split() for log in logs for line in log.splitlines()]
