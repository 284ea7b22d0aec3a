"""The Incus client that all roles share, with typed queries and requests.

Requests use `incus query`, because a host has no other client for the Incus socket. That command accepts a request body
only on the command line, where other users can see it. The script `request.pl` therefore sends bodies that contain
secrets.

Each client process costs about 30 ms of CPU time, so queries fetch whole collections (`recursion=1`). All queries have
timeouts, because they would hang while the Incus database has no quorum.
"""

import asyncio
import json
import re
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Literal, TypeVar
from urllib.parse import quote

from tenacity import AsyncRetrying, retry_if_exception, stop_after_attempt

from meshctl.agent.instances import marks
from meshctl.errors import CommandError, ParseError
from meshctl.host.base import Host, Result
from meshctl.services.incus.secret_keys import holds_private
from meshctl.services.incus.uplink_routes import without_added
from meshctl.services.parsing import parser

T = TypeVar("T")

READ = 15.0
"""The timeout for a query, in seconds.

A query may first have to start the Incus daemon, which takes up to 5 s on a busy host.
"""

CHANGE = 60.0
"""The timeout for creating or deleting a storage pool or network, in seconds."""

MEMBERS = "/1.0/cluster/members?recursion=1"
POOLS = "/1.0/storage-pools?recursion=1"
NETWORKS = "/1.0/networks?recursion=1"
DEFAULT_PROFILE = "/1.0/profiles/default"
BOOT_PRIORITY = "boot.autostart.priority"

CREATED = "Created"
"""The status of a storage pool or network that is completely created."""

RBD_TIMED_OUT = re.compile(r"signal: killed|Failed to run: rbd .*: context deadline exceeded")
"""Matches the two errors that Incus reports when `rbd info` exceeds its 10 s limit (`hasVolume`) on a busy host."""

NO_LEADER = re.compile(
    "no available cowsql leader server found|RAFT cluster is unavailable|begin transaction: context deadline exceeded"
)
"""Matches the errors of a member that has not found the database leader in time. That time cannot be configured."""

MARK = marks.MANAGED
"""The configuration key that meshctl sets on every Incus resource that it creates.

meshctl uses the key to find resources that still exist but were removed from the topology.
"""

SOCKET = "/var/lib/incus/unix.socket"

_SEND = Path(__file__).with_name("request.pl").read_bytes()

Kind = Literal["storage-pools", "networks"]


@dataclass(frozen=True, slots=True)
class Member:
    """A member of the Incus cluster. `roles` contains `database` if the member is a database voter."""

    name: str
    status: str
    roles: frozenset[str]
    url: str


@dataclass(frozen=True, slots=True)
class Resource:
    """A storage pool or a network. `kind` is the pool's driver or the network's type."""

    name: str
    kind: str
    status: str
    locations: frozenset[str]
    config: Mapping[str, str] = field(repr=False)
    used_by: tuple[str, ...] = ()
    description: str = ""

    def created_on(self, members: Iterable[str]) -> bool:
        """Return whether the storage pool or network has been created on all the given members.

        The member list (`locations`) of an OVN network is ignored, because the network exists only once, in the OVN
        database. Incus fills that list when it creates the network. It does not add members that join later, although
        it starts the network on them (`clusterInitMember` in api_cluster.go).
        """
        return self.status == CREATED and (self.kind == "ovn" or self.locations >= frozenset(members))


def query(path: str) -> list[str]:
    """Return the command that reads a path of the Incus API."""
    return ["incus", "query", path]


async def read(host: Host, path: str, parse: Callable[[Any], T], *, timeout: float = READ) -> T:  # noqa: ASYNC109
    """Read a path of the Incus API and parse the response.

    The request is retried if the Incus database has no leader. The topology setting `timeouts.slow` is the maximum
    number of attempts. Raises CommandError, CommandTimeout or ParseError.
    """
    argv = query(path)
    during_elections = AsyncRetrying(
        retry=retry_if_exception(lambda one: isinstance(one, CommandError) and bool(NO_LEADER.search(one.stderr))),
        stop=stop_after_attempt(int(host.patience(1))),
        reraise=True,
    )
    answer: Result = await during_elections(host.query, argv, timeout=timeout)
    output = answer.stdout
    try:
        return parse(json.loads(output.strip() or "[]"))  # The client prints nothing for an empty collection.
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError) as error:
        raise ParseError(host.name, argv, f"a JSON response from Incus for {path} ({error!r})", output) from error


async def change(
    host: Host,
    method: str,
    path: str,
    body: object,
    *,
    reason: str,
    timeout: float = CHANGE,  # noqa: ASYNC109  (as Host.run has it)
    ok: Collection[int] | None = (0,),
) -> Result:
    """Send a modifying request to Incus and wait for it to finish. Raises the same errors as `Host.run`.

    The body is normally passed on the command line, so that `meshctl plan` shows it. A body that may contain a secret
    is sent on standard input instead.
    """
    if holds_private(body):
        argv, stdin = ["perl", "-", method, path, SOCKET], _SEND + json.dumps(body).encode()
        return await host.run(argv, stdin=stdin, reason=reason, timeout=timeout, ok=ok)
    data = ["-d", json.dumps(body)] if body is not None else []
    argv = ["incus", "query", "--wait", "-X", method, *data, path]
    return await host.run(argv, reason=reason, timeout=timeout, ok=ok)


async def configure_members(host: Host, wanted: Mapping[str, Mapping[str, str]], what: str) -> None:
    """Apply member-specific server settings, one member at a time, as Incus requires."""
    found = await asyncio.gather(*(read(host, f"/1.0?target={name}", config) for name in wanted))
    for (name, settings), seen in zip(wanted.items(), found, strict=True):
        if differing := [f"{key}={value}" for key, value in settings.items() if seen.get(key) != value]:
            argv = ["incus", "config", "set", "--target", name, *differing]
            await host.run(argv, reason=f"{what} on {name} is not set up", timeout=CHANGE)


async def pool_here(host: Host, pool: str) -> str:
    """Return the status of a storage pool on this member. `Resource.status` is the cluster-wide status."""
    return await status_on(host, "storage-pools", pool, host.name)


async def status_on(host: Host, collection: Kind, name: str, member: str) -> str:
    """Return the status of a storage pool or network on one member."""
    return await read(host, f"/1.0/{collection}/{quote(name)}?target={quote(member)}", _status)


@parser
def _status(data: Any) -> str:
    return str(data["status"])


@parser
def config(data: Any) -> dict[str, str]:
    """Parse the server configuration in `/1.0`, or the configuration of one member in `/1.0?target=NAME`."""
    return {str(key): str(value) for key, value in data["config"].items()}


@parser
def members(data: Any) -> dict[str, Member]:
    """Parse the list of cluster members, keyed by name.

    Raises ValueError if the list is empty, because a clustered server is always a member itself.
    """
    if not data:
        raise ValueError("the list of cluster members is empty")
    return {
        entry["server_name"]: Member(entry["server_name"], entry["status"], frozenset(entry["roles"]), entry["url"])
        for entry in data
    }


@parser
def pools(data: Any) -> dict[str, Resource]:
    """Parse the list of storage pools, keyed by name."""
    return {entry["name"]: _resource(entry, entry["driver"]) for entry in data}


@parser
def networks(data: Any) -> dict[str, Resource]:
    """Parse the list of networks, keyed by name. Unmanaged networks, such as the host's NICs, are omitted."""
    return {entry["name"]: _resource(entry, entry["type"]) for entry in data if entry["managed"]}


@parser
def devices(data: Any) -> dict[str, dict[str, str]]:
    """Parse the devices of a profile, keyed by name."""
    return {name: dict(device) for name, device in data["devices"].items()}


def _resource(entry: Any, kind: str) -> Resource:
    return Resource(
        name=entry["name"],
        kind=kind,
        status=entry["status"],
        locations=frozenset(entry["locations"] or ()),
        config=without_added(entry["config"]),
        used_by=tuple(entry["used_by"] or ()),
        description=str(entry.get("description", "")),
    )
