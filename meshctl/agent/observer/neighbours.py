"""Ask for addresses by ARP or IPv6 neighbour discovery, on a NIC that may have no address itself."""

import struct
from collections.abc import Iterable, Iterator
from ipaddress import ip_address

from meshctl.agent.system import System

_ARP, _IPV6, _ICMPV6 = b"\x08\x06", b"\x86\xdd", 58
_REPLY, _SOLICITATION, _ADVERTISEMENT = b"\x00\x02", 135, 136
_ANSWERS = (
    (0x28, 0, 0, 12),  # Load the EtherType,
    (0x15, 5, 0, 0x0806),  # and accept ARP.
    (0x15, 0, 5, 0x86DD),
    (0x30, 0, 0, 20),  # Load IPv6's next header,
    (0x15, 0, 3, _ICMPV6),
    (0x30, 0, 0, 54),  # and the type of the message.
    (0x15, 0, 1, _ADVERTISEMENT),
    (0x06, 0, 0, 128),  # Accept.
    (0x06, 0, 0, 0),  # Drop.
)
"""The classic BPF program that keeps the instances' traffic from reaching Python."""


def ask(
    system: System, nic: str, addresses: Iterable[str], seconds: float, *, to: str = "", probe: bool = True
) -> Iterator[tuple[str, str]]:
    """Yield the address and the MAC address of each answer. `to` is a MAC address that replaces the broadcast.

    Every system answers an ARP `probe`, which has no source address, but one that is just claiming the address takes
    it for a conflict (RFC 5227). Other requests have a link-local source, which some routers ignore.
    """
    own = _packed(system.path(f"/sys/class/net/{nic}/address").read_text())
    wanted = {ip_address(one).packed: one for one in addresses}
    frames = [
        _solicitation(own, packed) if ":" in text else _arp_request(own, packed, probe=probe)
        for packed, text in wanted.items()
    ]
    frames = [_packed(to) + frame[6:] for frame in frames] if to else frames
    for frame in system.exchange_frames(nic, frames, _ANSWERS, seconds):
        if address := wanted.get(_answered_address(frame)):
            yield address, frame[6:12].hex(":")


def _answered_address(frame: bytes) -> bytes:
    """Ignore ARP requests. They show only that the NIC receives, which a hung NIC often still does."""
    if frame[12:14] == _ARP:
        return frame[28:32] if frame[20:22] == _REPLY else b""
    return frame[62:78]


def _packed(mac: str) -> bytes:
    return bytes.fromhex(mac.replace(":", ""))


def _arp_request(own: bytes, target: bytes, *, probe: bool) -> bytes:
    source = bytes(4) if probe else bytes((169, 254, own[4] % 254 + 1, own[5]))
    return b"\xff" * 6 + own + _ARP + struct.pack("!HHBBH", 1, 0x0800, 6, 4, 1) + own + source + bytes(6) + target


def _solicitation(own: bytes, target: bytes) -> bytes:
    source = b"\xfe\x80" + bytes(6) + bytes((own[0] ^ 2,)) + own[1:3] + b"\xff\xfe" + own[3:]
    group = ip_address("ff02::1:ff00:0").packed[:13] + target[13:]
    body = bytes(4) + target + b"\x01\x01" + own
    summed = source + group + struct.pack("!IIBxxx", 32, _ICMPV6, _SOLICITATION) + body
    checksum = -int.from_bytes(summed, "big") % 0xFFFF
    header = b"\x33\x33" + group[12:] + own + _IPV6 + struct.pack("!IHBB", 6 << 28, 32, _ICMPV6, 255)
    return header + source + group + struct.pack("!BxH", _SOLICITATION, checksum) + body
