"""One OVN network with a gateway group and a load balancer, as the gateway watches of three hosts see it."""

import json
from itertools import groupby

from meshctl.agent.gateway import neighbours
from meshctl.agent.gateway.loop import GatewayWatch
from meshctl.agent.instances import leaving
from tests.fakes.system import SimulatedSystem

ADDRESSES = {"node1": "10.50.0.1", "node2": "10.50.0.2", "node3": "10.50.0.3"}
LISTEN = "192.0.2.240:80"
GUESTS = {"web1": "10.20.1.201", "web2": "10.20.1.202"}


def uuid_of(guest):
    return f"00000000-0000-0000-0000-00000000000{guest[-1]}"


def _port(guest):
    return f"incus-net2-instance-{uuid_of(guest)}-eth0"


def _map(pairs):
    return ["map", list(pairs.items())]


class Network:
    """The shared state. `running` has the host of each guest, and `listening` the guests whose port is open."""

    def __init__(self, directory):
        self.now, self.down, self.cut_off = 1e6, set(), set()
        self.dead_switches = set()
        """The hosts without ovs-vswitchd, whose own databases still show working tunnels."""
        self.dead_databases = set()
        """The hosts without the ovsdb-server of Open vSwitch, which systemd stops and starts with ovs-vswitchd."""
        self.running, self.listening = {"web1": "node1", "web2": "node2"}, set(GUESTS)
        priorities = {"node1": 100, "node2": 300, "node3": 200}
        self.chassis = {name: {"priority": number, "external_ids": {}} for name, number in priorities.items()}
        self.declare_balancer(*GUESTS.values())
        self.hosts = {name: Host(self, name, directory / name) for name in ADDRESSES}

    def declare_balancer(self, *addresses, protocol="tcp"):
        vips = {LISTEN: ",".join(f"{address}:80" for address in addresses)}
        self.balancer = {"name": f"incus-net2-lb-192.0.2.240-{protocol}", "vips": vips, "external_ids": {}}

    def run_for(self, seconds):
        for _ in range(seconds):
            self.now += 1
            for name, host in self.hosts.items():
                if name not in self.down:
                    host.watch.check()

    def boot(self, name):
        """Start a host again. Its Open vSwitch has the uplink's port, but Incus has not yet created the veth pair."""
        self.down.remove(name)
        self.running = {guest: host for guest, host in self.running.items() if host != name}
        self.hosts[name].watch = GatewayWatch(self.hosts[name], name, "eth0", ())
        self.hosts[name].connect_uplink(connected=False)

    def gateway(self):
        return max(self.chassis.keys() - self.down - self.cut_off, key=lambda name: self.chassis[name]["priority"])

    def backends(self):
        names = {f"{address}:80": name for name, address in GUESTS.items()}
        return [names.get(backend, backend) for backend in self.balancer["vips"][LISTEN].split(",")]

    def write(self, words):
        """Run the commands `set` and `remove` of ovn-nbctl."""
        commands = (list(group) for is_separator, group in groupby(words, "--".__eq__) if not is_separator)
        for verb, table, uuid, *changes in ([word for word in one if word != "--if-exists"] for one in commands):
            row = self.chassis[uuid] if table == "HA_Chassis" else self.balancer
            if verb == "remove":
                row[changes[0]].pop(changes[1].strip('"'), None)
                continue
            for target, value in (change.split("=") for change in changes):
                column, _, key = target.partition(":")
                if key:
                    row[column][key.strip('"')] = json.loads(value)
                else:
                    row[column] = int(value)


class Host(SimulatedSystem):
    """A host with its gateway watch. Sleeping lets the watches of all hosts run."""

    def __init__(self, network, name, root):
        super().__init__(root)
        self.network, self.name, self.commands = network, name, []
        for directory in (leaving.DIRECTORY, "/sys/class/net/eth0", "/sys/class/net/incusovn1a/master"):
            self.path(directory).mkdir(parents=True)
        self.path("/sys/class/net/eth0/operstate").write_text("up\n")
        self.connect_uplink()
        self.watch = GatewayWatch(self, name, "eth0", ())

    def connect_uplink(self, *, connected=True):
        self.uplink_ports = ["incusovn1", "patch-incus-net2-to-br-int", "incusovn1b"]
        self.path("/sys/class/net/incusovn1a/operstate").write_text("up\n" if connected else "")

    def monotonic(self):
        return self.network.now

    def sleep(self, _seconds):
        self.network.run_for(1)

    def guest_accepts(self, device, _mac, _source, address, port):
        assert (address, port) == (GUESTS[device], "80")
        return device in self.network.listening

    def greet(self, path, _request):
        assert "ovs-vswitchd" in path
        if self.name in self.network.dead_switches:
            raise ConnectionRefusedError

    def run(self, *argv, **_options):
        self.commands.append(argv[0])
        if argv[0] == "ovs-vsctl" and self.name in self.network.dead_databases:
            raise OSError("database connection failed")
        if argv[2] == "--":
            self.network.write(argv[2:])
            return ""
        return "\n".join(json.dumps({"data": rows}) for rows in self._tables(argv))

    def _tables(self, argv):
        network = self.network
        if argv[-1].startswith("chassis_name="):
            row = network.chassis[name := argv[-1].split('"')[1]]
            return [[[["uuid", name], row["priority"], _map(row["external_ids"])]]]
        if "Port_Binding" in argv and argv[-1] == "Chassis":
            bindings = [
                [_port(guest), f"02:00:00:00:00:01 {GUESTS[guest]} fd00::{guest[-1]}", ["uuid", host]]
                for guest, host in network.running.items()
            ]
            return [bindings, [[["uuid", name], name] for name in ADDRESSES]]
        balancer, ports = network.balancer, [[["uuid", name], name] for name in self.uplink_ports]
        return {
            "Interface": [[["incusovn1", ["set", [row[0] for row in ports]]]], ports, self._interfaces()],
            "Encap": [list(ADDRESSES.items())],
            "Load_Balancer": [
                [[["uuid", "lb"], balancer["name"], _map(balancer["vips"]), _map(balancer["external_ids"])]]
            ],
            neighbours.LIST[-1]: [[]],
            "HA_Chassis": [[], []],
            "MAC_Binding": [[], [], []],
        }[argv[-1]]

    def _interfaces(self):
        network, nothing = self.network, _map({})
        rows = [[name, nothing, nothing, nothing] for name in self.uplink_ports]
        for name in ADDRESSES.keys() - {self.name}:
            works = (network.down | network.cut_off).isdisjoint({name, self.name}) and name not in network.dead_switches
            rows.append([name, _map({"remote_ip": ADDRESSES[name]}), _map({"forwarding": json.dumps(works)}), nothing])
        own = (guest for guest, host in network.running.items() if host == self.name)
        return rows + [[guest, nothing, nothing, _map({"iface-id": _port(guest)})] for guest in own]
