"""What Incus and a host say about membership, as typed facts. Pure."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from meshctl.contract.trust import Client
from meshctl.services.parsing import parser

from . import sql


@dataclass(frozen=True, slots=True)
class Server:
    """One daemon's `/1.0`. All members of a cluster have the same certificate, so `fingerprint` names the cluster."""

    name: str
    clustered: bool
    fingerprint: str
    config: Mapping[str, str] = field(repr=False)
    version: str = ""
    extensions: int = 0
    """How many extensions its API has: members must have the same number."""
    runs_vms: bool = False

    @property
    def joined_before(self) -> bool:
        """Whether it began to create or join a cluster: nothing else sets this key on a standalone server."""
        return "cluster.https_address" in self.config


@dataclass(frozen=True, slots=True)
class Key:
    """A setting that every member has a value of its own for, as a joining one must state it."""

    entity: str
    name: str
    key: str


@parser
def server(data: Any) -> Server:
    """`/1.0`."""
    environment = data["environment"]
    return Server(
        name=environment["server_name"],
        clustered=environment["server_clustered"],
        fingerprint=environment.get("certificate_fingerprint", ""),
        config=dict(data["config"]),
        version=environment["server_version"],
        extensions=len(data["api_extensions"]),
        runs_vms="qemu" in environment.get("driver", ""),
    )


@parser
def member_keys(data: Any) -> tuple[Key, ...]:
    """`/1.0/cluster`: what a joining member must state."""
    return tuple(Key(entry["entity"], entry["name"], entry["key"]) for entry in data["member_config"] or ())


@parser
def names(data: Any) -> tuple[str, ...]:
    """The last parts of a list of API paths, without what Incus has by itself."""
    paths = [str(path).split("?")[0] for path in data]
    return tuple(path.rsplit("/", 1)[1] for path in paths if not path.endswith("/default"))


@parser
def client_certificates(data: Any) -> tuple[str, ...]:
    """`/1.0/certificates?recursion=1`: names of the trusted ones that a user added; members' own are of type server."""
    return tuple(entry["name"] for entry in data if entry["type"] != "server")


@dataclass(frozen=True, slots=True)
class Token:
    """One with which somebody becomes a client."""

    client: Client
    operation: str
    member: str
    """Who knows it."""


@parser
def clients(data: Any) -> list[Client]:
    """`/1.0/certificates?recursion=1`, without the members' own certificates."""
    return [Client(one["name"], _projects(one), one["fingerprint"]) for one in data if one["type"] != "server"]


@parser
def tokens(data: Any) -> list[Token]:
    """`/1.0/operations?recursion=1`: those of clients. Other tokens have no `request`."""
    running = data["running"] if data and "running" in data else ()
    asked = [(one, one["metadata"]["request"]) for one in running if "request" in (one["metadata"] or ())]
    return [Token(Client(wish["name"], _projects(wish)), one["id"], one["location"]) for one, wish in asked]


def _projects(entry: Any) -> tuple[str, ...] | None:
    return tuple(sorted(entry["projects"] or ())) if entry["restricted"] else None


@parser
def sockets(output: str) -> frozenset[str]:
    """The local addresses in the output of `ss -Hltn`."""
    return frozenset(line.split()[3] for line in output.splitlines())


@parser
def raft(output: str) -> dict[str, str]:
    """Address and role of the database's nodes; a role of 0 votes. A daemon that was never in a cluster has none."""
    return {address: str(role) for address, role in sql.rows(output)}


@parser
def instances(output: str) -> dict[str, int]:
    """How many instances each member has; members without any are left out."""
    return {name: int(count) for name, count in sql.rows(output)}


@dataclass(frozen=True, slots=True)
class Remains:
    """What an unreachable daemon has on disk."""

    certificate: str
    """SHA-256 of the cluster's certificate; empty when there is none."""
    instances: tuple[str, ...]
    """Instances, custom volumes and buckets."""


@parser
def remains(output: str) -> Remains:
    """The output of `evidence.sh`."""
    lines = output.split()
    sums = [line.removeprefix("sum:") for line in lines if line.startswith("sum:")]
    return Remains(sums[0] if sums else "", tuple(line for line in lines if not line.startswith("sum:")))
