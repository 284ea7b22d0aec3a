"""Parse the output of OVN and Open vSwitch commands. The parsers raise ValueError for unrecognised output."""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from meshctl.services.parsing import parser

_FIELD = re.compile(r"^(Cluster ID|Address|Status|Role|Leader): (.+)$", re.MULTILINE)
_SERVER = re.compile(r"^ +(\S+) \(\S+ at (\S+)\)( \(self\))?", re.MULTILINE)
_LONG_ID = re.compile(r"\(([0-9a-f-]{36})\)")


@dataclass(frozen=True, slots=True)
class Store:
    """The state of a database file on a host."""

    kind: str
    """The type of file: "absent", "standalone", "damaged" (standalone but unreadable) or "clustered"."""
    address: str = ""
    """The local Raft address that is stored in a clustered file."""
    cluster: str = ""
    """The cluster's id; "" for a server that never joined."""
    rows: int = 0
    """The number of logical switches and routers in a standalone northbound database.

    For a damaged file, this is the number of transactions that created or changed a logical switch or router.
    """

    @property
    def member(self) -> bool:
        """Whether the file belongs to a cluster that exists."""
        return self.kind == "clustered" and bool(self.cluster)


@dataclass(frozen=True, slots=True)
class ClusterStatus:
    """The state of a Raft cluster as one member reports it with `cluster/status`."""

    cluster: str
    status: str
    role: str
    leader: str
    servers: frozenset[str]
    doubled: frozenset[str] = frozenset()
    """The addresses that have more than one member. The extra members are stale but still count for quorum."""
    former: frozenset[str] = frozenset()
    """The ids of stale members at this server's own address."""

    @property
    def member(self) -> bool:
        """Whether the server is a cluster member and knows the leader, which requires contact with a majority."""
        return self.status == "cluster member" and self.leader != "unknown"


@dataclass(frozen=True, slots=True)
class OpenVSwitch:
    """A host's Open vSwitch settings: `external_ids` and the TLS files (key, certificate, CA)."""

    external_ids: Mapping[str, str]
    ssl: tuple[str, str, str] | None


@dataclass(frozen=True, slots=True)
class Chassis:
    """A chassis in the southbound database, with its tunnel endpoints."""

    name: str
    encapsulations: frozenset[tuple[str, str]]
    """The tunnel endpoints, as (encapsulation type, address) pairs."""


@parser
def store(text: str) -> Store:
    """Parse the output of the `central.STORE` script, which inspects a database file."""
    kind, _, rest = text.strip().partition("\n")
    if kind == "standalone":
        return Store(kind, rows=sum(len(result["rows"]) for result in json.loads(rest or "[]")))
    if kind == "damaged":
        return Store(kind, rows=int(rest))
    if kind == "clustered":
        address, _, cluster = rest.strip().partition("\n")
        return Store(kind, address.strip(), cluster.strip())
    if kind == "absent":
        return Store(kind)
    raise ValueError(f"expected absent, standalone, damaged or clustered; found {text[:80]!r}")


@parser
def processes(text: str) -> tuple[frozenset[str], ...]:
    """Parse the output of `ps -o args=` into the arguments of each process."""
    return tuple(frozenset(line.split()) for line in text.splitlines())


@parser
def cluster_status(text: str) -> ClusterStatus:
    """Parse the output of `ovs-appctl cluster/status`."""
    fields: dict[str, str] = dict(_FIELD.findall(text))
    if "Status" not in fields:
        raise ValueError(f"no cluster status: {text[:80]!r}")
    listed = _SERVER.findall(text)
    servers = [address for _, address, _ in listed]
    own = {address for _, address, myself in listed if myself}
    if fields["Status"] == "cluster member" and not servers:
        raise ValueError("the status of a cluster member lists no servers")
    long_id = _LONG_ID.search(fields.get("Cluster ID", ""))
    return ClusterStatus(
        cluster=long_id[1] if long_id else "",
        status=fields["Status"],
        role=fields.get("Role", ""),
        leader=fields.get("Leader", "unknown"),
        servers=frozenset(servers),
        doubled=frozenset(address for address in servers if servers.count(address) > 1),
        former=frozenset(one for one, address, myself in listed if address in own and not myself),
    )


@parser
def open_vswitch(text: str) -> OpenVSwitch:
    """Parse the JSON output of `ovs-vsctl list` for the Open_vSwitch and SSL tables."""
    lines = [json.loads(line) for line in text.splitlines() if line.strip()]
    if not lines or not lines[0]["data"]:
        raise ValueError("no Open_vSwitch row")
    ids = dict(lines[0]["data"][0][0][1])
    ssl = next((row for table in lines[1:] for row in table["data"]), None)
    return OpenVSwitch(ids, (str(ssl[0]), str(ssl[1]), str(ssl[2])) if ssl else None)


@parser
def targets(text: str) -> frozenset[str]:
    """Parse a query of the Connection table into the addresses on which the database listens."""
    return frozenset(str(row["target"]) for row in rows(text)[0])


@parser
def chassis(text: str) -> tuple[Chassis, ...]:
    """Parse a query of the Chassis and Encap tables, in that order."""
    hosts, encaps = rows(text)
    return tuple(
        Chassis(
            str(host["name"]),
            frozenset((str(e["type"]), str(e["ip"])) for e in encaps if e["chassis_name"] == host["name"]),
        )
        for host in hosts
    )


@parser
def rows(text: str) -> list[list[dict[str, Any]]]:
    """Return the rows of each select operation in the output of `ovsdb-client query`."""
    return [result["rows"] for result in json.loads(text)]


@parser
def schema_version(output: str) -> tuple[int, ...]:
    """Parse the version of a schema, such as `20.41.0`. Raise ValueError if it is invalid."""
    return tuple(int(number) for number in output.split("."))
