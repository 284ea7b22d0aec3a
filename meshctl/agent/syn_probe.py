"""Check on a host whether a guest accepts TCP connections on a port.

The hosts have no route into OVN networks, and a guest need not run an agent. This program therefore writes a SYN to the
guest's tap or veth device and watches that device for the answer. It changes nothing on the host.

Arguments: the device, the guest's MAC address, the source address, the guest's address and the port.
"""

import secrets
import select
import socket
import struct
import sys
import time
from collections.abc import Sequence
from ipaddress import ip_address

SYN, RST, ACK = 0x02, 0x04, 0x10
_ALL_PROTOCOLS = 3
_SOURCE_MAC = bytes.fromhex("02006d657368")
_TCP_LENGTH, _IPV4_LENGTH = 20, 4
_WAITS = (0.7, 0.7, 0.7)


def with_checksum(data: bytes, offset: int, pseudo_header: bytes = b"") -> bytes:
    """Insert the Internet checksum (RFC 1071) into a header."""
    checksum = -int.from_bytes(pseudo_header + data, "big") % 0xFFFF
    return data[:offset] + checksum.to_bytes(2, "big") + data[offset + 2 :]


def frame(mac: bytes, source: bytes, target: bytes, ports: bytes, flags: int) -> bytes:
    """Return an Ethernet frame with a SYN, or with the RST that follows it."""
    segment = ports + struct.pack("!IIBBHI", 1 if flags == SYN else 2, 0, 5 << 4, flags, 1024, 0)
    segment = with_checksum(segment, 16, source + target + struct.pack("!HH", socket.IPPROTO_TCP, _TCP_LENGTH))
    if len(target) == _IPV4_LENGTH:
        header = struct.pack("!BBHIBBH", 0x45, 0, 20 + _TCP_LENGTH, 0, 64, socket.IPPROTO_TCP, 0)
        packet = b"\x08\x00" + with_checksum(header + source + target, 10)
    else:
        packet = b"\x86\xdd" + struct.pack("!IHBB", 6 << 28, _TCP_LENGTH, socket.IPPROTO_TCP, 64) + source + target
    return mac + _SOURCE_MAC + packet + segment


def reply_flags(link: socket.socket, signature: bytes, seconds: float) -> int:
    """Wait for a segment with these addresses and ports, and return its flags, or 0 if none arrives."""
    deadline = time.monotonic() + seconds
    while (left := deadline - time.monotonic()) > 0 and select.select([link], [], [], left)[0]:
        if flags := link.recv(128).partition(signature)[2][9:10]:
            return flags[0]
    return 0


def probe(device: str, mac: str, source: str, target: str, port: str, *, waits: Sequence[float] = _WAITS) -> str:
    """Return why the port is closed, or "" if the guest accepts the connection. `waits` has each attempt's seconds."""
    guest, ours, theirs = bytes.fromhex(mac.replace(":", "")), ip_address(source).packed, ip_address(target).packed
    ports = struct.pack("!HH", 61000 + secrets.randbelow(4000), int(port))
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as link:
        link.bind((device, _ALL_PROTOCOLS))
        for seconds in waits:
            link.send(frame(guest, ours, theirs, ports, SYN))
            if flags := reply_flags(link, theirs + ours + ports[2:] + ports[:2], seconds):
                link.send(frame(guest, ours, theirs, ports, RST))
                return "" if flags & SYN and flags & ACK else "Connection refused"
    return "no reply"


if __name__ == "__main__":
    sys.exit(probe(*sys.argv[1:]) or 0)
