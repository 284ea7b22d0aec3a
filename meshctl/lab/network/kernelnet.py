"""Direct network calls to the kernel, for cases in which running a program would be slow or impossible."""

import array
import fcntl
import socket
import struct
from collections.abc import Iterator
from typing import NamedTuple

_SIOCETHTOOL = 0x8946
_ETHTOOL_SET_TX_CHECKSUM = 0x17

_RTMGRP_LINK = 0x1
_RTMGRP_IPV4_IFADDR = 0x10
_RTMGRP_IPV6_IFADDR = 0x100

_NETLINK_GENERIC = 16
_GENL_ID_CTRL = 0x10
_CTRL_CMD_GETFAMILY = 3
_CTRL_ATTR_FAMILY_NAME = 2
_NLM_F_REQUEST = 1
_NLMSG_ERROR = 2

_RTM_NEWLINK = 16
_RTM_GETLINK = 18
_NLM_F_DUMP = 0x300
_IFLA_MTU = 4
_IFF_UP = 0x1
_HEADER = struct.Struct("IHHII")  # struct nlmsghdr: length, type, flags, sequence number, port
_LINK = struct.Struct("BxHiII")  # struct ifinfomsg: family, type, index, flags, changed flags
_ATTRIBUTE = struct.Struct("HH")  # struct rtattr: length, type


class LinkState(NamedTuple):
    """The index and MTU of a link, and whether it is administratively up."""

    interface: int
    up: bool
    mtu: int


def stop_tx_offload(nic: str) -> None:
    """Turn off transmit checksum offload (`ethtool -K NIC tx off`) in the calling thread's namespace.

    Userspace OVS forwards packets unchanged, so a checksum that was left to the hardware would never be computed.
    """
    value = array.array("B", struct.pack("II", _ETHTOOL_SET_TX_CHECKSUM, 0))
    request = struct.pack("16sP16x", nic.encode(), value.buffer_info()[0])
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as control:
        fcntl.ioctl(control, _SIOCETHTOOL, request)


def change_socket() -> socket.socket:
    """Return a socket that becomes readable when a link or address changes in the calling thread's namespace."""
    sock = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.NETLINK_ROUTE)
    sock.bind((0, _RTMGRP_LINK | _RTMGRP_IPV4_IFADDR | _RTMGRP_IPV6_IFADDR))
    return sock


def request_link_states(sock: socket.socket) -> None:
    """Ask the kernel to report every link on a socket from `change_socket`."""
    header = _HEADER.pack(_HEADER.size + _LINK.size, _RTM_GETLINK, _NLM_F_REQUEST | _NLM_F_DUMP, 1, 0)
    sock.send(header + _LINK.pack(socket.AF_UNSPEC, 0, 0, 0, 0))


def link_states(datagram: bytes) -> Iterator[LinkState]:
    """Yield the state of each link that a datagram from `change_socket` reports (rtnetlink(7))."""
    for kind, message in _records(datagram, _HEADER):
        if kind == _RTM_NEWLINK:
            _, _, index, flags, _ = _LINK.unpack_from(message)
            attributes = dict(_records(message[_LINK.size :], _ATTRIBUTE))
            if _IFLA_MTU in attributes:
                yield LinkState(index, bool(flags & _IFF_UP), struct.unpack("I", attributes[_IFLA_MTU])[0])


def _records(data: bytes, header: struct.Struct) -> Iterator[tuple[int, bytes]]:
    """Yield the type and payload of each netlink message or attribute. Both are aligned to four bytes."""
    offset = 0
    while offset < len(data):
        length, kind, *_ = header.unpack_from(data, offset)
        yield kind, data[offset + header.size : offset + length]
        offset += length + -length % 4


def has_generic_netlink(family: str) -> bool:
    """Return whether the kernel has a generic netlink family, such as `ovs_datapath` for Open vSwitch."""
    name = family.encode() + b"\0"
    attribute = struct.pack("HH", 4 + len(name), _CTRL_ATTR_FAMILY_NAME) + name
    attribute += b"\0" * (-len(attribute) % 4)
    body = struct.pack("BBH", _CTRL_CMD_GETFAMILY, 1, 0) + attribute
    header = struct.pack("IHHII", 16 + len(body), _GENL_ID_CTRL, _NLM_F_REQUEST, 1, 0)
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_GENERIC) as sock:
        sock.bind((0, 0))
        sock.send(header + body)
        answer = sock.recv(65536)
    kind: int = struct.unpack_from("IHHII", answer)[1]
    return kind != _NLMSG_ERROR
