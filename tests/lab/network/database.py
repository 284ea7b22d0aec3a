"""A container with PostgreSQL, and a client that commits rows and reads them back."""

import socket
import struct
import uuid

from meshctl.lab.names import lab_namespace
from meshctl.lab.network.netns import call_in
from tests.lab.guest_images import cached_image
from tests.lab.lan_client import TIMEOUT

PORT = 5432

_INIT = """#!/bin/sh
export PATH="$(echo /usr/lib/postgresql/*/bin):/usr/sbin:/usr/bin"
cd / && busybox ip link set lo up && busybox ip link set eth0 up
busybox udhcpc -f -T 1 -A 1 -s /sbin/lease &
install -d -m 700 -o postgres /srv/data /run/postgresql
as_postgres() { setpriv --reuid postgres --regid postgres --clear-groups "$@"; }
if [ ! -e /srv/data/PG_VERSION ]; then
    as_postgres initdb --no-sync --no-locale -D /srv/data
    echo 'host all all all trust' >>/srv/data/pg_hba.conf
    echo 'CREATE TABLE commits (id text)' | as_postgres postgres --single -D /srv/data postgres
    sync
fi
rm -f /srv/data/postmaster.pid /run/postgresql/.s.*
trap 'as_postgres pg_ctl -D /srv/data stop; exit' PWR
as_postgres postgres -D /srv/data -h '*' -c shared_buffers=16MB -c dynamic_shared_memory_type=mmap &
while :; do sleep 3600 & wait $!; done
"""
_LEASE = """#!/bin/sh
[ "$1" = bound ] || exit 0
busybox ip address add "$ip/$mask" dev eth0
busybox ip route add default via "$router"
"""
_ASSEMBLE = """set -eu
rm -rf rootfs/dev/* rootfs/usr/share/locale rootfs/usr/share/doc rootfs/usr/share/man rootfs/var/lib/postgresql/*
rm -f rootfs/usr/lib/*/libLLVM* rootfs/usr/lib/*/libz3* rootfs/usr/lib/postgresql/*/lib/llvmjit*
install init lease rootfs/usr/sbin/
tar -cf image.tar metadata.yaml rootfs
"""


def image():
    """Return the path of the image. Its database is created at the first boot."""
    files = {"init": _INIT, "lease": _LEASE, "metadata.yaml": "architecture: x86_64\ncreation_date: 1\n"}
    return cached_image("postgres", ("postgresql", "busybox-static"), "true", _ASSEMBLE, files)


def _messages(stream):
    """Yield the type and the body of each message until the server is ready for a query."""
    while (header := stream.read(5))[:1] not in {b"Z", b"E", b""}:
        yield header[:1], stream.read(int.from_bytes(header[1:], "big") - 4)
    if header[:1] != b"Z":
        raise ConnectionError("PostgreSQL has reported an error, or has hung up")
    stream.read(1)


def _query(address, statement, seconds):
    """Return the first column of each row. The server is ready again only after it has committed the statement."""
    with socket.create_connection((address, PORT), seconds) as link, link.makefile("rb") as stream:
        login = struct.pack("!I", 3 << 16) + b"user\0postgres\0\0"
        link.sendall(struct.pack("!I", len(login) + 4) + login)
        list(_messages(stream))
        link.sendall(b"Q" + struct.pack("!I", len(statement) + 5) + statement.encode() + b"\0")
        return [body[6:].decode() for kind, body in _messages(stream) if kind == b"D"]


def commit(address):
    """Insert a row, and return its ID, or "" if the database has not acknowledged it."""
    row = uuid.uuid4().hex
    try:
        _query(address, f"INSERT INTO commits VALUES ('{row}')", TIMEOUT)  # noqa: S608  (the value is hexadecimal)
    except OSError:
        return ""
    return row


def rows(lab, address):
    return set(call_in(lab_namespace(lab.name), lambda: _query(address, "SELECT id FROM commits", 60)))
