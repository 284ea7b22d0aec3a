"""A port scan in namespaces of its own: who gets through to what on node1 with the rules that are given.

    unshare -mn python3 scan.py eth3 <rules

The argument is node1's NIC on the uplink. node1 has the addresses of topologies/triangle.yaml, and something listens on
each of `SERVICES`. Around it are a machine of the management LAN, two on the uplink, one behind a bridge of instances,
and node2 over a cable. Prints a line for each service that somebody reaches: `lan 172.31.0.11 tcp 80`.
"""

import ctypes
import os
import socket
import subprocess
import sys
from pathlib import Path

ALL, LOOPBACK, MANAGEMENT, UPLINK, BRIDGE = "0.0.0.0", "10.50.1.1", "172.31.0.11", "203.0.113.9", "10.9.0.1"  # noqa: S104
SERVICES = {
    "tcp": [(ALL, 22), (ALL, 80), (ALL, 179), (ALL, 6641), (ALL, 6900), (ALL, 7480), (LOOPBACK, 3300), (LOOPBACK, 6800),
            (LOOPBACK, 8443), (MANAGEMENT, 8443), (UPLINK, 53), (BRIDGE, 53)],
    "udp": [(ALL, 67), (ALL, 514), (ALL, 3784), (ALL, 6081), (LOOPBACK, 123)],
}  # fmt: skip
# Who: their NIC at node1, its address there, their own, and which of node1's addresses they try.
PLACES = {
    "lan": ("eth0", f"{MANAGEMENT}/24", "172.31.0.99", (MANAGEMENT, LOOPBACK)),
    "node2": ("eth1", "192.168.11.1/30", "192.168.11.2", (LOOPBACK,)),
    "uplink": (sys.argv[1], f"{UPLINK}/24", "203.0.113.50", (UPLINK, LOOPBACK, MANAGEMENT)),
    "provider": (sys.argv[1], "", "203.0.113.2", (UPLINK,)),
    "instance": ("lan0", f"{BRIDGE}/24", "10.9.0.5", (BRIDGE, LOOPBACK)),
}
SIX = "fd00:50::1"
"""node1's loopback where the mesh has IPv6; there are the monitor's port and OVN's."""
BY_SIX = {
    "lan": ("eth0", "fd00:98::1", "fd00:98::2", "fd00:98::2"),
    "node2": ("eth1", "fd00:99::1", "fd00:99::2", "fd00:50::2"),
}
"""The NIC, node1's and their address there, and the one that they ask with."""
SECONDS = 0.05


def run(command):
    subprocess.run(command.split(), check=True)


def enter(name):
    """Sockets are in the namespace that their maker is in."""
    with Path(f"/run/netns/{name}").open() as namespace:
        if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), 0):
            raise OSError(ctypes.get_errno(), name)


def wire():
    """node1 with its NICs, and everybody else at the other ends."""
    run("mount --make-rprivate /")
    run("mount -t tmpfs none /run")
    run("ip netns add node1")
    run("ip -n node1 link set lo up")
    run(f"ip -n node1 addr add {LOOPBACK}/32 dev lo")
    for name, (nic, address, own, _) in PLACES.items():
        if not address:
            run(f"ip -n uplink addr add {own}/24 dev eth0")
            continue
        run(f"ip netns add {name}")
        run(f"ip -n node1 link add {nic} type veth peer name eth0 netns {name}")
        run(f"ip -n node1 addr add {address} dev {nic}")
        run(f"ip -n node1 link set {nic} up")
        run(f"ip -n {name} addr add {own}/{address.partition('/')[2]} dev eth0")
        run(f"ip -n {name} link set eth0 up")
        run(f"ip -n {name} route add default via {address.partition('/')[0]}")
    run("ip -n node1 route add 10.50.1.2 via 192.168.11.2")
    run("ip -n node2 addr add 10.50.1.2/32 dev eth0")


def wire_by_six():
    run(f"ip -n node1 addr add {SIX}/128 dev lo")
    for name, (nic, there, here, own) in BY_SIX.items():
        run(f"ip -n node1 addr add {there}/64 dev {nic} nodad")
        run(f"ip -n {name} addr add {here}/64 dev eth0 nodad")
        run(f"ip -n {name} route add {SIX} via {there}")
        if own != here:
            run(f"ip -n {name} addr add {own}/128 dev lo")
            run(f"ip -n {name} link set lo up")
            run(f"ip -n node1 route add {own} via {here}")


def family(address):
    return socket.AF_INET6 if ":" in address else socket.AF_INET


def listen(kind, address, port):
    listening = socket.socket(family(address), socket.SOCK_STREAM if kind == "tcp" else socket.SOCK_DGRAM)
    listening.bind((address, port))
    listening.settimeout(SECONDS)
    if kind == "tcp":
        listening.listen(50)
    return listening


def gets_through(kind, own, address, port, listening):
    asking = socket.socket(family(address), socket.SOCK_STREAM if kind == "tcp" else socket.SOCK_DGRAM)
    asking.settimeout(SECONDS)
    asking.bind((own, 0))
    try:
        asking.connect((address, port))
        if kind == "udp":
            asking.send(b"?")
            listening.recv(1)
    except OSError:
        return False
    finally:
        asking.close()
    return True


def scan():
    wire()
    wire_by_six()
    enter("node1")
    Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
    subprocess.run(["nft", "-f", "-"], check=True)
    sockets = {(kind, *one): listen(kind, *one) for kind, some in SERVICES.items() for one in some}
    by_six = [listen("tcp", SIX, port) for port in (3300, 6641)]
    enter("node2")
    far = listen("tcp", "10.50.1.2", 3300)
    for name, (_, address, own, tried) in PLACES.items():
        enter(name if address else "uplink")
        for target in tried:
            for (kind, where, port), listening in sockets.items():
                if where in {ALL, target} and gets_through(kind, own, target, port, listening):
                    print(name, target, kind, port)
        if name != "node2" and gets_through("tcp", own, "10.50.1.2", 3300, far):
            print(name, "10.50.1.2 tcp 3300")
    for name, (_, _, _, own) in BY_SIX.items():
        enter(name)
        for listening in by_six:
            port = listening.getsockname()[1]
            if gets_through("tcp", own, SIX, port, listening):
                print(name, SIX, "tcp", port)


if __name__ == "__main__":
    sys.stdout.reconfigure(line_buffering=True)
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    scan()
