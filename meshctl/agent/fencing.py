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

from .system import System

KEYS = "meshctl/healing/"
"""The prefix of the Ceph config-keys with the healing records. Only a host with a record lifts its own fence."""
FENCED_FOR = 365 * 86400.0
"""The lifetime of a blocklist entry, in seconds. After it expires, even a long-absent client can write again."""
ELECTION = 60
"""The seconds for which the monitors may not respond, because the fenced host's monitor leaves or joins the quorum."""
_LISTING = 8
"""The timeout for a metadata server to list its clients, in seconds."""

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
