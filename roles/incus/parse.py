"""Parse the output of Incus and of host commands about cluster membership."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from meshctl.contract.trust import Client
from meshctl.services.parsing import parser

from . import sql


@dataclass(frozen=True, slots=True)
class Server:
    """The server information of one daemon (`/1.0`).

    All members of a cluster share one certificate, so `fingerprint` identifies the cluster.
    """

    name: str
    clustered: bool
    fingerprint: str
    config: Mapping[str, str] = field(repr=False)
    version: str = ""
    extensions: int = 0
    """The number of API extensions, which must be the same on all members."""
    runs_vms: bool = False
    routes_clients: bool = False
    """Whether the server chooses the authorization method by the class of the client, as Incus 7.0.2 does."""

    @property
    def joined_before(self) -> bool:
        """Whether the server has ever begun to create or join a cluster.

        Only these steps set `cluster.https_address`.
        """
        return "cluster.https_address" in self.config


@dataclass(frozen=True, slots=True)
class Key:
    """A member-specific pool or network setting, for which a joining member must supply a value."""

    entity: str
    name: str
    key: str


@parser
def server(data: Any) -> Server:
    """Parse the server information from `/1.0`."""
    environment = data["environment"]
    return Server(
        name=environment["server_name"],
        clustered=environment["server_clustered"],
        fingerprint=environment.get("certificate_fingerprint", ""),
        config=dict(data["config"]),
        version=environment["server_version"],
        extensions=len(data["api_extensions"]),
        runs_vms="qemu" in environment.get("driver", ""),
        routes_clients="authorization_client_routing" in data["api_extensions"],
    )


@parser
def member_keys(data: Any) -> tuple[Key, ...]:
    """Parse `/1.0/cluster` into the settings that a joining member must supply."""
    return tuple(Key(entry["entity"], entry["name"], entry["key"]) for entry in data["member_config"] or ())


@parser
def names(data: Any) -> tuple[str, ...]:
    """Return the object names in a list of API paths, except the built-in `default`."""
    paths = [str(path).split("?")[0] for path in data]
    return tuple(path.rsplit("/", 1)[1] for path in paths if not path.endswith("/default"))


@parser
def client_certificates(data: Any) -> tuple[str, ...]:
    """Parse `/1.0/certificates?recursion=1` into certificate names, without the members' server certificates."""
    return tuple(entry["name"] for entry in data if entry["type"] != "server")


@dataclass(frozen=True, slots=True)
class Token:
    """A pending trust token, which a client can use to become trusted."""

    client: Client
    operation: str
    member: str
    """The member that issued the token."""


@parser
def clients(data: Any) -> list[Client]:
    """Parse `/1.0/certificates?recursion=1` into trusted clients, without the members' server certificates."""
    return [Client(one["name"], _projects(one), one["fingerprint"]) for one in data if one["type"] != "server"]


@parser
def tokens(data: Any) -> list[Token]:
    """Parse the pending client tokens from `/1.0/operations?recursion=1`. Only client tokens have a `request`."""
    running = data["running"] if data and "running" in data else ()
    pending = [(one, one["metadata"]["request"]) for one in running if "request" in (one["metadata"] or ())]
    return [Token(Client(request["name"], _projects(request)), one["id"], one["location"]) for one, request in pending]


def _projects(entry: Any) -> tuple[str, ...] | None:
    return tuple(sorted(entry["projects"] or ())) if entry["restricted"] else None


@parser
def sockets(output: str) -> frozenset[str]:
    """Return the local addresses in the output of `ss -Hltn`."""
    return frozenset(line.split()[3] for line in output.splitlines())


@parser
def raft(output: str) -> dict[str, str]:
    """Parse the role of each Raft node by address. Role 0 is a voter, and a standalone daemon has no nodes."""
    return {address: str(role) for address, role in sql.rows(output)}


@parser
def instances(output: str) -> dict[str, int]:
    """Parse the number of instances on each member. Members without instances are omitted."""
    return {name: int(count) for name, count in sql.rows(output)}


@dataclass(frozen=True, slots=True)
class Remains:
    """The Incus data found on the disk of a host whose daemon does not respond."""

    certificate: str
    """The SHA-256 checksum of the cluster certificate, or "" if there is no certificate."""
    instances: tuple[str, ...]
    """The instances, custom volumes and buckets found on the disk."""


@parser
def remains(output: str) -> Remains:
    """Parse the output of `evidence.sh`."""
    lines = output.split()
    sums = [line.removeprefix("sum:") for line in lines if line.startswith("sum:")]
    return Remains(sums[0] if sums else "", tuple(line for line in lines if not line.startswith("sum:")))
