"""The identity of a Ceph cluster: its fsid, keys and initial monmap.

The identity is read from the hosts. It is generated only if no host has it.
"""

import uuid
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import TypeVar

from meshctl.errors import HostsError, RefusedError
from meshctl.services.ceph.key_types import INTERIM, NEW, OLD, new_key, type_of
from meshctl.topology import Topology

Caps = Mapping[str, str]
T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class HostIdentity:
    """The parts of the cluster's identity that were found on one host.

    `live` holds the keys that daemons and clients use now. `founding` holds the keys that the monitor was created with.
    """

    fsid: str | None = None
    live: Mapping[str, str] = field(default_factory=dict, repr=False)
    founding: Mapping[str, str] = field(default_factory=dict, repr=False)
    monmap: bytes = b""
    daemon_type: str = OLD
    kernel_type: str = OLD
    """The best types of key that the host's Ceph and its kernel support."""


@dataclass(frozen=True, slots=True)
class Identity:
    """The identity of a Ceph cluster. `monmap` is empty until the initial monmap has been created."""

    fsid: str
    keys: Mapping[str, str] = field(repr=False)
    monmap: bytes = b""

    def with_monmap(self, monmap: bytes) -> "Identity":
        """Return a copy of this identity with the initial monmap set."""
        return replace(self, monmap=monmap)


def entities(topology: Topology) -> dict[str, Caps]:
    """Return the capabilities of every Ceph entity that gets a key when the cluster is created.

    Creating the keys in advance saves calls of `auth get-or-create` later.
    """
    pool = topology.ceph.pool
    caps: dict[str, Caps] = {
        "mon.": {"mon": "allow *"},
        "client.admin": {"mds": "allow *", "mgr": "allow *", "mon": "allow *", "osd": "allow *"},
        "client.bootstrap-osd": {"mgr": "allow r", "mon": "profile bootstrap-osd"},
        "client.incus": {"mgr": f"profile rbd pool={pool}", "mon": "profile rbd", "osd": f"profile rbd pool={pool}"},
    }
    for node in topology.nodes:
        caps[f"mgr.{node.name}"] = {"mds": "allow *", "mon": "allow profile mgr", "osd": "allow *"}
    return caps


def identify(topology: Topology, found: Mapping[str, HostIdentity]) -> Identity:
    """Return the cluster identity found on the hosts, and generate the parts that no host has yet.

    Raises RefusedError if the hosts disagree, or belong to a cluster that meshctl did not create.
    """
    fsid = _common_value("the fsid", {host: f.fsid for host, f in found.items() if f.fsid}, show=True)
    if fsid and not any(f.founding for f in found.values()):
        errors = [_unknown_cluster_error(host, fsid) for host, f in found.items() if f.fsid]
        raise errors[0] if len(errors) == 1 else HostsError(errors)
    keys = _keys(topology, found)
    _refuse_unsupported_types(keys, found)
    monmap = _common_value("the initial monmap", {host: f.monmap for host, f in found.items() if f.monmap})
    return Identity(fsid or str(uuid.uuid4()), keys, monmap or b"")


def _unknown_cluster_error(host: str, fsid: str) -> RefusedError:
    return RefusedError(
        host,
        f"/etc/ceph/ceph.conf names the Ceph cluster {fsid}, which meshctl did not create",
        advice="If that cluster is no longer needed, run `mkdir /root/ceph-before && mv /etc/ceph/ceph.conf "
        "/var/lib/ceph/mon /root/ceph-before`, then try again.",
    )


def _keys(topology: Topology, found: Mapping[str, HostIdentity]) -> dict[str, str]:
    """Return the existing keys, and new ones of the best type that all their users support."""
    keys = {entity: _key(entity, found) for entity in entities(topology)}
    admin = keys["client.admin"]
    kind = type_of(admin) if admin else _common_type(one.daemon_type for one in found.values())
    kinds = {"client.incus": _common_type((kind, *(one.kernel_type for one in found.values())))}
    interim = {name: key for one in found.values() for name, key in one.live.items() if name == f"client.{INTERIM}"}
    return {entity: key or new_key(kinds.get(entity, kind)) for entity, key in keys.items()} | interim


def _common_type(kinds: Iterable[str]) -> str:
    return NEW if set(kinds) == {NEW} else OLD


def _refuse_unsupported_types(keys: Mapping[str, str], found: Mapping[str, HostIdentity]) -> None:
    for host, one in found.items():
        if type_of(keys["client.incus"]) == NEW != one.kernel_type:
            what = f"this host's kernel cannot use the cluster's keys of the type {NEW}"
            raise RefusedError(host, what, advice="Boot the host with Linux 7.0 or later.")


def _key(entity: str, found: Mapping[str, HostIdentity]) -> str | None:
    """Return the key that an entity uses, or else the one with which the monitors were created."""
    what = f"the key of {entity}"
    live = _common_value(what, {host: f.live[entity] for host, f in found.items() if entity in f.live})
    return live or _common_value(what, {host: f.founding[entity] for host, f in found.items() if entity in f.founding})


def _common_value(what: str, values: Mapping[str, T], *, show: bool = False) -> T | None:
    """Return the value that all hosts share, and raise RefusedError if they disagree.

    `show` includes the values in the error message. It must not be set for keys.
    """
    if not values:
        return None
    first, value = next(iter(values.items()))
    for host, other in values.items():
        if other != value:
            seen = f": {value} and {other}" if show else ""
            raise RefusedError(
                host,
                f"{first} and {host} disagree about {what} of the Ceph cluster{seen}",
                advice="The hosts belong to different clusters. Decide which cluster you need, "
                "and reset the other host.",
            )
    return value
