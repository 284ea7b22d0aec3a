"""Send probes through a NAT bridge in private network namespaces, and print those that arrive.

    unshare -mn python3 nat_scan.py <request.json

The addresses are those of topologies/one-port.yaml. A guest is on node1's bridge `nat0`, which masquerades as Incus
does. One namespace at the other end of node1's LAN port stands for node2, the NAS and all other machines. The request
has the `rules` of both hosts, and `probes` as lists of source address, protocol, address and port. The output is a JSON
list with the source address that the receiver saw for each probe, or null if the probe did not arrive.
"""

import ctypes
import json
import os
import select
import socket
import subprocess
import sys
import time
from pathlib import Path

GUEST, OTHER_GUEST, GUEST6, FORGED_LOOPBACK = "172.20.20.10", "172.20.20.11", "fd00:20::10", "10.50.21.3"
NODE1, NODE1_LOOPBACK, NODE1_6, LAN_DEVICE = "172.31.21.11", "10.50.21.1", "fd00:21::11", "172.31.21.77"
NODE2, NODE2_LOOPBACK, FLOATING, NODE2_UNLISTED = "172.31.21.12", "10.50.21.2", "172.31.21.50", "172.31.21.99"
NAS, NAS6, SERVER, SERVER6 = "172.31.21.5", "fd00:21::5", "172.31.21.6", "fd00:21::6"
BMC, LINK_LOCAL, INTERNET, OVN_ROUTER = "172.31.21.7", "169.254.77.7", "198.51.100.7", "172.31.21.200"
FORWARDED_PORT = 8080
"""The port of node1's address that is forwarded to the same port of the guest."""
OSPF = 89
SECONDS = 1
"""The time in which the probes must arrive. The kernel usually delivers them before the sender's call returns."""

LINKS = {
    "node1": [
        "link add eth0 type veth peer name eth0 netns node2",
        "link add nat0 type veth peer name eth0 netns guest",
        "link set nat0 up",
        "address add 172.20.20.1/24 dev nat0",
        "address add fd00:20::1/64 dev nat0",
    ],
    "node2": [],
    "guest": [],
}
ADDRESSES = {
    "node1": [f"{NODE1}/24", f"{LAN_DEVICE}/24", f"{OVN_ROUTER}/24", f"{NODE1_LOOPBACK}/32", f"{NODE1_6}/64"],
    "node2": [
        *(f"{address}/24" for address in (NODE2, FLOATING, NODE2_UNLISTED, NAS, SERVER, BMC)),
        *(f"{LINK_LOCAL}/32", f"{INTERNET}/32"),
        *(f"{NODE2_LOOPBACK}/32", f"{NAS6}/64", f"{SERVER6}/64"),
    ],
    "guest": [f"{GUEST}/24", f"{OTHER_GUEST}/24", f"{FORGED_LOOPBACK}/32", f"{GUEST6}/64"],
}
ROUTES = {
    "node1": [f"{prefix} via {NODE2}" for prefix in ("10.50.21.0/24", LINK_LOCAL, INTERNET)],
    "node2": [f"default via {NODE1}", f"default via {NODE1_6}"],
    "guest": ["default via 172.20.20.1", "default via fd00:20::1"],
}
SYSCTLS = {
    "ipv4/ip_forward": "1",
    "ipv4/conf/all/rp_filter": "2",
    "ipv6/conf/all/forwarding": "1",
    "ipv6/conf/default/accept_dad": "0",
}
MASQUERADE = """
table inet incus {
    chain fwdprert.nat0 {
        type nat hook prerouting priority -100
        ip daddr 172.31.21.11 tcp dport 8080 dnat to 172.20.20.10
    }
    chain pstrt.nat0 {
        type nat hook postrouting priority 100
        ip saddr 172.20.20.0/24 ip daddr != 172.20.20.0/24 masquerade
        ip6 saddr fd00:20::/64 ip6 daddr != fd00:20::/64 masquerade
    }
}
"""


def enter(name):
    """Move this process into a namespace. A socket stays in the namespace in which it was created."""
    with Path(f"/run/netns/{name}").open() as namespace:
        if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), 0):
            raise OSError(ctypes.get_errno(), name)


def wire():
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)
    subprocess.run(["mount", "-t", "tmpfs", "none", "/run"], check=True)
    for name in LINKS:
        subprocess.run(["ip", "netns", "add", name], check=True)
        enter(name)
        for key, value in SYSCTLS.items():
            Path("/proc/sys/net", key).write_text(value)
    for name, links in LINKS.items():
        enter(name)
        commands = [*links, "link set lo up", "link set eth0 up"]
        commands += [f"address add {address} dev eth0" for address in ADDRESSES[name]]
        commands += [f"route add {route}" for route in ROUTES[name]]
        subprocess.run(["ip", "-batch", "-"], input="\n".join(commands), text=True, check=True)


def load(rules):
    for name, text in {"node1": rules["node1"] + MASQUERADE, "node2": rules["node2"]}.items():
        enter(name)
        subprocess.run(["nft", "-f", "-"], input=text, text=True, check=True)


def wait_for_routes():
    """Wait until the guest reaches the servers. IPv6 starts a moment after a link has got its carrier."""
    enter("guest")
    for address in (NAS, NAS6, SERVER6):
        subprocess.run(["ping", "-q", "-c1", "-i0.1", "-w30", address], stdout=subprocess.DEVNULL, check=True)


def open_socket(protocol, address, port):
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    kind = {"tcp": (socket.SOCK_STREAM, 0), "udp": (socket.SOCK_DGRAM, 0), "ospf": (socket.SOCK_RAW, OSPF)}[protocol]
    opened = socket.socket(family, *kind)
    opened.bind((address, port))
    opened.setblocking(False)
    return opened


def enter_owner(address):
    """Move this process into the namespace that has an address."""
    enter(next(name for name, own in ADDRESSES.items() if any(one.startswith(f"{address}/") for one in own)))


def listen(protocol, address, port):
    address = GUEST if (address, port) == (NODE1, FORWARDED_PORT) else address
    enter_owner(address)
    listener = open_socket(protocol, address, port)
    if protocol == "tcp":
        listener.listen()
    return listener


def send(source, protocol, address, port):
    enter_owner(source)
    sender = open_socket(protocol, source, 0)
    sender.connect_ex((address, port))
    if protocol != "tcp":
        sender.send(b"probe")
    return sender


def source_seen(listener):
    if not select.select([listener], [], [], 0)[0]:
        return None
    _, (source, *_) = listener.accept() if listener.type == socket.SOCK_STREAM else listener.recvfrom(100)
    return source


def scan(rules, probes):
    """Send the probes, of which each needs a target of its own."""
    wire()
    wait_for_routes()
    load(rules)
    listeners = [listen(*target) for _source, *target in probes]
    senders = [send(*probe) for probe in probes]
    time.sleep(SECONDS)
    seen = [source_seen(listener) for listener in listeners]
    for one in (*senders, *listeners):
        one.close()
    return seen


if __name__ == "__main__":
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    print(json.dumps(scan(**json.load(sys.stdin))))
