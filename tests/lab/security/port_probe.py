"""Listen on ports, or send probes to them. This program runs on the lab's hosts, with the standard library only.

    port_probe.py listen LOG TARGET...
    port_probe.py probe NAME TARGET...

A target is written `tcp/172.31.0.11/22`. `listen` opens each port that no daemon has opened. It writes a line
`NAME TARGET SOURCE` to the log for each UDP probe that passes the packet filter, also if a daemon has the port. `probe`
prints the TCP targets that accept a connection.
"""

import errno
import socket
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

KINDS = {"tcp": socket.SOCK_STREAM, "udp": socket.SOCK_DGRAM}
MARK = b"port probe: "
SECONDS = 4
HIGHEST_TTL = 255


def listen(log, targets):
    # The kernel gives a raw socket its copy of a packet after the input hook of nftables.
    recorder = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_UDP)
    listeners = [stand_in(target) for target in targets]
    with Path(log).open("w", buffering=1) as lines:
        while listeners:
            packet, (source, _) = recorder.recvfrom(2048)
            if MARK in packet:
                print(packet.partition(MARK)[2].decode(), source, file=lines)


def stand_in(target):
    """Return a socket that listens at the target, or None if a daemon already does."""
    protocol, address, port = target.split("/")
    listener = socket.socket(type=KINDS[protocol])
    try:
        listener.bind((address, int(port)))
    except OSError as error:
        if error.errno != errno.EADDRINUSE:
            raise
        return None
    if protocol == "tcp":
        listener.listen(128)
    return listener


def probe(name, target):
    """Send a probe, and return whether a TCP connection was accepted."""
    protocol, address, port = target.split("/")
    with socket.socket(type=KINDS[protocol]) as sender:
        sender.settimeout(SECONDS)
        if protocol == "tcp":
            return sender.connect_ex((address, int(port))) == 0
        sender.setsockopt(socket.IPPROTO_IP, socket.IP_TTL, HIGHEST_TTL)  # BFD sends with this TTL.
        for _ in range(3):  # An OVN router can drop a packet while it resolves the next hop.
            sender.sendto(MARK + f"{name} {target}".encode(), (address, int(port)))
            time.sleep(0.5)
        return False


def main(command, name, *targets):
    if command == "listen":
        listen(name, targets)
        return
    with ThreadPoolExecutor(len(targets)) as pool:
        accepted = pool.map(lambda target: probe(name, target), targets)
        print(*(target for target, is_open in zip(targets, accepted, strict=True) if is_open))


if __name__ == "__main__":
    main(*sys.argv[1:])
