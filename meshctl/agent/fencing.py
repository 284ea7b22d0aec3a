"""Fence a host, so that it cannot write to Ceph after other hosts have taken over its instances.

A host that appears to have failed may only be disconnected, hung or slow. A client that breaks the exclusive lock of an
RBD image blocklists the previous owner, but that does not protect images that were mapped before locking was enabled.
A host that responds again during the takeover would also release the lock and then request it back. The host's address
is therefore blocklisted first, which covers all its clients.

That entry is removed when the host has closed its disks (`release.py`), or a new machine gets its address. Its old RBD
clients stay blocked because of their broken locks. Ceph does not do this for CephFS clients, which could then write
buffered data, so each of them gets an entry of its own.
"""

import json
import logging
from collections.abc import Callable, Iterator
from typing import Any

from . import database
from .instances.inventory import Instance
from .system import System

KEYS = "meshctl/healing/"
"""The prefix of the Ceph config-keys with the healing records. Only a host with a record lifts its own fence."""
FENCED_FOR = 365 * 86400.0
"""The lifetime of a blocklist entry, in seconds. After it expires, even a long-absent client can write again."""
ELECTION = 60
"""The seconds for which the monitors may not respond, because the fenced host's monitor leaves or joins the quorum."""
_LISTING = 8
"""The timeout for a metadata server to list its clients, in seconds."""
_STATUS = 30
"""The timeout for an OSD to list the clients of an image, in seconds."""

_log = logging.getLogger(__name__)


def whole_host(address: str) -> str:
    """Return the blocklist entry that covers all clients and daemons at an address. IPv6 addresses have brackets."""
    return f"{address}:0/0"


def blocklist(operation: str, entry: str) -> dict[str, Any]:
    """Return the Ceph command that adds ("add") or removes ("rm") a blocklist entry."""
    return {"prefix": "osd blocklist", "blocklistop": operation, "addr": entry, "expire": FENCED_FOR}


def record(verb: str, name: str) -> dict[str, Any]:
    """Return the config-key command for a host's healing record."""
    return {"prefix": f"config-key {verb}", "key": f"{KEYS}{name}"}


def fence(system: System, address: str, confirm: Callable[[], None] = lambda: None) -> None:
    """Blocklist a host's CephFS clients, and then its address, unless `confirm` raises OSError in between."""
    for client in _cephfs_clients(system, address):
        system.ceph(blocklist("add", client))
    confirm()
    system.ceph(blocklist("add", whole_host(address)))


def fence_for_good(system: System, name: str, address: str) -> None:
    """Fence a host that an operator removes. Its healing record is deleted first, or it would lift the fence itself."""
    system.retry(lambda: system.ceph(record("rm", name)), ELECTION)
    system.retry(lambda: fence(system, address), ELECTION)


def require_closed(system: System, machine: Instance, address: str) -> None:
    """Raise OSError while a virtual machine's volume is open on another host than the fenced one at `address`.

    The target of a live migration may already run the guest, and is not fenced. The locks of the images do not help,
    because two live clients pass a lock back and forth. The target closes the volume by itself (`strays.py`).
    """
    pool = dict(system.sql(database.pool_settings(machine.root_pool))[0])
    client = ("--cluster", pool.get("ceph.cluster_name", "ceph"), "--id", pool["ceph.user.name"])
    image = f"{pool['ceph.osd.pool_name']}/virtual-machine_{machine.directory}"
    watchers = json.loads(system.run("rbd", "status", "--format=json", *client, image, seconds=_STATUS))["watchers"]
    if others := sorted({one["address"].rpartition(":")[0] for one in watchers} - {address}):
        raise OSError(f"its volume {image} is still open on the host with the address {others[0]}")


def _cephfs_clients(system: System, address: str) -> Iterator[str]:
    """Yield the blocklist entries for the CephFS clients at an address.

    A metadata server that does not respond is skipped, because a cluster that has lost hosts may have no active one,
    and the fenced host checks its own clients when it returns.
    """
    (dump,) = system.ceph({"prefix": "fs dump", "format": "json"})
    servers = (server for each in dump["filesystems"] for server in each["mdsmap"]["info"].values())
    for name in (server["name"] for server in servers if f"{address}:" not in server["addr"]):
        try:
            sessions = json.loads(system.run("ceph", "tell", f"mds.{name}", "session", "ls", seconds=_LISTING))
        except (OSError, ValueError) as error:
            _log.warning("the CephFS clients at %s could not be blocklisted individually: %s", address, error)
            continue
        clients = (session["entity"]["addr"] for session in sessions)
        yield from sorted(f"{one['addr']}/{one['nonce']}" for one in clients if one["addr"].startswith(f"{address}:"))
