"""Ask a name server for the SOA record of a zone: `python3 - ADDRESS ZONE SECONDS`. This program runs on the hosts.

It prints the age of the server's copy in seconds, because Incus uses the time of each transfer as the serial number.
"""

import socket
import struct
import sys
import time

_SOA, _INTERNET = 6, 1
_AUTHORITATIVE, _RESPONSE_CODE = 0x0400, 0x000F
_POINTER = 0xC0
_HEADER = struct.Struct("!6H")
_RECORD = struct.Struct("!HHIH")


def soa_query(zone: str) -> bytes:
    name = b"".join(bytes([len(label)]) + label.encode() for label in zone.split(".")) + b"\0"
    return _HEADER.pack(1, 0, 1, 0, 0, 0) + name + struct.pack("!HH", _SOA, _INTERNET)


def _after_name(message: bytes, offset: int) -> int:
    """Return the offset behind a domain name, which ends with an empty label or a pointer (RFC 1035, 4.1.4)."""
    while 0 < message[offset] < _POINTER:
        offset += 1 + message[offset]
    return offset + (2 if message[offset] else 1)


def serial_number(query: bytes, response: bytes) -> int:
    """Return the serial number in a response. Raises ValueError unless the server is authoritative for the zone."""
    _, flags, _, answers, _, _ = _HEADER.unpack_from(response)
    if flags & _RESPONSE_CODE or not flags & _AUTHORITATIVE or not answers:
        raise ValueError(f"the server does not have the zone (response code {flags & _RESPONSE_CODE})")
    data = _after_name(response, len(query)) + _RECORD.size
    after_mailbox = _after_name(response, _after_name(response, data))
    return int.from_bytes(response[after_mailbox : after_mailbox + 4], "big")


def main(address: str, zone: str, seconds: str) -> None:
    query = soa_query(zone)
    try:
        family, kind, _, _, server = socket.getaddrinfo(address, 53, type=socket.SOCK_DGRAM)[0]
        with socket.socket(family, kind) as client:
            client.settimeout(float(seconds))
            client.connect(server)
            client.send(query)
            serial = serial_number(query, client.recv(4096))
    except (OSError, ValueError, IndexError, struct.error) as error:
        sys.exit(str(error))
    sys.stdout.write(f"{int(time.time()) - serial}\n")


if __name__ == "__main__":
    main(*sys.argv[1:])
