"""A managed switch between the stock host's two NICs and the LAN: Open vSwitch, with its datapath in user space."""

import subprocess
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.stock.lan import IN_LAN, PORT, SECOND_PORT

# The namespace's own IP stack must not answer on the ports.
_TAKE_PORTS = f"""tuntap add {SECOND_PORT} mode tap
link set {PORT} nomaster arp off
link set {SECOND_PORT} arp off up
"""
_RETURN_PORTS = f"""link delete {SECOND_PORT}
link set {PORT} master lan arp on up
"""

_BRIDGE, _GROUP = "switch", "group"
_WITHOUT_PORTS = " ".join(f"-- --if-exists del-port {port}" for port in (PORT, SECOND_PORT, _GROUP))


@dataclass
class Switch:
    """The running switch. Its database, sockets and logs are in `folder`."""

    folder: Path

    def command(self, program, *arguments):
        """Return the command line for a program of Open vSwitch that belongs to this switch."""
        variables = [f"OVS_{name}DIR={self.folder}" for name in ("RUN", "DB", "LOG", "SYSCONF")]
        return [*IN_LAN, "env", *variables, program, *arguments]

    def configure(self, words):
        subprocess.run(self.command("ovs-vsctl", "--retry", "--timeout=60", *words.split()), check=True)

    def separate_ports(self):
        """Treat each port by itself, and ignore LACP."""
        self.configure(f"{_WITHOUT_PORTS} -- add-port {_BRIDGE} {PORT} -- add-port {_BRIDGE} {SECOND_PORT}")

    def group_ports(self):
        """Put both ports into an LACP group, which blocks them while the host sends no LACP packets."""
        self.configure(_WITHOUT_PORTS)
        self.configure(f"add-bond {_BRIDGE} {_GROUP} {PORT} {SECOND_PORT} lacp=active bond_mode=balance-tcp")

    def tag_lan(self, vlan):
        """Carry the router's network as a VLAN on both ports."""
        self.configure(f"set port {_BRIDGE} tag={vlan}")


@contextmanager
def switched(folder: Path):
    """Put a switch between the LAN and two ports for the machine, and remove it afterwards."""
    switch = Switch(folder)
    with ExitStack() as stack:
        _change_links(_TAKE_PORTS)
        stack.callback(_change_links, _RETURN_PORTS)
        subprocess.run(switch.command("ovsdb-tool", "create"), check=True)
        stack.enter_context(_daemon(switch, "ovsdb-server", f"--remote=punix:{folder}/db.sock"))
        switch.configure("--no-wait init")
        stack.enter_context(_daemon(switch, "ovs-vswitchd", "--disable-system"))
        switch.configure(f"add-br {_BRIDGE} -- set bridge {_BRIDGE} datapath_type=netdev")
        stack.callback(switch.configure, f"del-br {_BRIDGE}")
        _change_links(f"link set {_BRIDGE} master lan up\n")
        switch.separate_ports()
        yield switch


def _change_links(commands):
    subprocess.run([*IN_LAN, "ip", "-batch", "-"], input=commands, text=True, check=True)


@contextmanager
def _daemon(switch, program, *arguments):
    with subprocess.Popen(switch.command(program, "-vconsole:off", "--log-file", *arguments)) as process:
        try:
            yield
        finally:
            process.terminate()
