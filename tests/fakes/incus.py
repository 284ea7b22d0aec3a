"""A fake Incus cluster for role tests, which responds to client commands as Incus 6.0.4 does.

It supports only the commands that the roles use. Any other command raises UnknownCommandError.
"""

import json
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, urlsplit

from meshctl.agent import rescue
from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandError, CommandTimeout
from meshctl.host.base import QUERY_TIMEOUT, RUN_TIMEOUT, Result
from meshctl.host.fake import Answer, FakeHost
from meshctl.roles.incus import api_service
from meshctl.roles.incus.role import IncusRole
from meshctl.services import ceph
from meshctl.topology import Topology
from tests.clusters import cluster_of
from tests.fakes.incus_daemons import IncusDaemons

Json = Any
FINGERPRINT = "5f29"
UNITS = "\n".join(
    f"Id={unit}\nActiveState=active\nUnitFileState=enabled\nNeedDaemonReload=no\n"
    for unit in ("incus.service", "incus.socket", "incus-startup.service")
)
DECLARED = ("/1.0/network-acls", "/1.0/network-zones")
INSIDE = ("/forwards", "/load-balancers", "/peers")
NO_PROXY = "sh -c *HTTPS_PROXY*"
QEMU_CHECK = "sh -c *QEMU failed to run feature checks*"


class Refused(Exception):  # noqa: N818
    """An error from the daemon, which the client reports with exit status 1."""


@dataclass
class Daemon:
    """One host's Incus."""

    clustered: str = ""
    """The name of the daemon's cluster."""
    answers: bool = True
    half: bool = False
    """Whether the daemon is stuck in a join and blocks on requests that need the cluster database."""
    unaware: bool = False
    """Whether the daemon is a member but claims to be standalone."""
    config: dict[str, str] = field(default_factory=dict)
    owned: dict[str, list[Json]] = field(default_factory=dict)
    """Standalone only: `/1.0/instances` and so on."""
    folder: str = ""
    """The leftover directory of a pool that the daemon does not know."""
    sockets: set[str] = field(default_factory=set)
    """The addresses on which the daemon listens."""
    loses_socket: bool = False
    """Whether the daemon closes its cluster address while it joins."""
    version: str = "6.0.4"

    def move(self, clients: str) -> str:
        """Change the client address, which also closes the cluster address if both shared a socket."""
        self.sockets.discard(_socket(self.config.get("core.https_address", "")))
        self.config["core.https_address"] = clients
        self.sockets |= {_socket(clients)} - {""}
        return ""

    def start(self) -> None:
        """Open all configured addresses."""
        keys = self.config.keys() & {"core.https_address", "cluster.https_address"}
        self.sockets = {_socket(self.config[key]) for key in keys}


def _socket(address: str) -> str:
    return f"*{address}" if address.startswith(":") else address


@dataclass
class World:
    """All daemons, and the one cluster they form."""

    daemons: dict[str, Daemon]
    members: dict[str, str] = field(default_factory=dict)
    """The URL of each member, in the order of joining."""
    raft: list[str] = field(default_factory=list)
    status: dict[str, str] = field(default_factory=dict)
    tokens: dict[str, str] = field(default_factory=dict)
    pools: dict[str, Json] = field(default_factory=dict)
    networks: dict[str, Json] = field(default_factory=dict)
    declared: dict[str, dict[str, Json]] = field(default_factory=dict)
    """ACLs, zones, forwards and the like: by the path of their collection, then by name or address."""
    config: dict[str, str] = field(default_factory=dict)
    devices: dict[str, dict[str, str]] = field(default_factory=dict)
    instances: list[Json] = field(default_factory=list)
    tables: IncusDaemons = field(default_factory=IncusDaemons)
    """The database, for code that reads it with SQL."""
    projects: dict[str, dict[str, str]] = field(default_factory=lambda: {"default": {}})
    failing: dict[str, str] = field(default_factory=dict)
    """The pools and networks whose first creation fails, with the error message."""
    half_made_on: set[str] = field(default_factory=set)
    """The members on which the pools are incomplete, regardless of the cluster-wide status."""
    unconnected: dict[str, int] = field(default_factory=dict)
    """For each member, the number of requests that the other members will still refuse to forward to it."""
    refusals_after_restart: int = 0
    unavailable: set[tuple[str, str]] = field(default_factory=set)
    """Pools and networks that a member could not start: name and member."""
    lists_warnings: bool = True
    sources: dict[str, str] = field(default_factory=dict)
    of_members: dict[tuple[str, str], Json] = field(default_factory=dict)
    """The member-specific settings given at creation, keyed by pool or network and member."""
    own: list[list[str]] = field(default_factory=list)
    """The database rows of member-specific settings: member, kind, name, key, value."""
    stated: dict[str, dict[str, str]] = field(default_factory=dict)
    """The values that each host supplied when it joined, by pool or network."""
    busy_for: dict[str, list[str]] = field(default_factory=dict)
    """The errors with which each host's first join attempts fail."""
    refused_tokens: int = 0
    """The number of token requests that fail because all members count as offline."""
    electing: set[str] = field(default_factory=set)
    """Members that don't know the leader when they are asked for the first time."""
    waits_for_itself: bool = False
    """Whether the daemon hangs after it has created the cluster."""
    leaderless: bool = False
    """Whether cluster creation reports a leaderless database and stops heartbeats until a restart."""
    fenced: set[str] = field(default_factory=set)
    """The addresses on Ceph's blocklist."""
    translated: set[str] = field(default_factory=set)
    """The NAT addresses, which are not assigned to any host."""
    unheard: set[str] = field(default_factory=set)
    """Members without a heartbeat; a status that isn't Offline may hide it."""
    drivers: dict[str, str] = field(default_factory=dict)
    """The instance drivers of hosts that have more than lxc."""
    operations: dict = field(default_factory=dict)
    killed_before: str = ""
    """A command that starts like this is never run: the controller is killed."""

    def command(self, host: str, argv: Sequence[str], stdin: bytes) -> str | None:  # noqa: C901, PLR0911, PLR0912  (one per command)
        """Return a command's output, or None if it is not an Incus command. Raises Refused or TimeoutError."""
        match list(argv):
            case [ceph.ASK, _, '{"format": "json", "prefix": "osd dump"}']:
                return _answer(json.dumps({"blocklist": dict.fromkeys(self.fenced, "later")}))
            case ["/usr/bin/python3", "-BS", _, "fence", _, _, address]:
                self.fenced.add(f"{address}:0/0")
                return ""
            case ["/usr/bin/python3", "-BS", _, "rescue", _, *arguments]:
                return self._rescue(*arguments)
            case [ceph.ASK, _, change] if '"blocklistop": "rm"' in change:
                self.fenced.remove(json.loads(change)[0]["addr"])
                return _answer("")
            case ["incus", "query", *rest]:
                return self._query(host, rest)
            case ["incus", "cluster", *words]:
                return self._membership(words)
            case ["incus", "admin", "init", "--preseed"] | ["env", "NO_PROXY=*", "incus", "admin", "init", "--preseed"]:
                return self._preseed(host, json.loads(stdin))
            case ["incus", "admin", "sql", "global", "--format", "json", query] if "storage_pools_config" in query:
                return json.dumps({"rows": self.own or None})
            case ["incus", "admin", "sql", "global", "--format", "json", query] if "heartbeat" in query:
                return json.dumps({"rows": [[name] for name in self.members if name not in self.unheard]})
            case ["incus", "admin", "sql", "local", "--format", "json", _]:
                return json.dumps({"rows": [[address] for address in self.raft] or None})
            case ["incus", "admin", "cluster", "remove-raft-node", "-q", address]:
                assert stdin == b"yes\n", "it asks"
                self.raft.remove(address)
                return ""
            case ["incus", "config", "unset", "--target", name, "core.https_address"]:
                return self.daemons[name].move("")
            case ["incus", "config", "set", "--target", name, setting]:
                assert self.daemons[host].clustered
                return self.daemons[name].move(setting.partition("=")[2])
            case ["incus", "config", "set", setting] if setting.startswith("core.https_address="):
                assert not self.daemons[host].clustered, "a member has that for itself"
                return self.daemons[host].move(setting.partition("=")[2])
            case ["incus", "config", verb, setting]:
                return self._configure(self.daemons[host], verb, setting)
            case ["ss", "-Hltn"]:
                return "".join(f"LISTEN 0 4096 {one} 0.0.0.0:*\n" for one in sorted(self.daemons[host].sockets))
            case ["ip", "-o", "addr", "show", "to", address]:
                return "" if address in self.translated else f"2: eth0    inet {address}/24 scope global eth0\n"
            case ["systemctl", "restart", "incus.service"]:
                self.daemons[host].start()
                self.unconnected[host] = self.refusals_after_restart
                return ""
            case ["incus", "profile", "device", "add", "default", name, kind, *options]:
                if name in self.devices:
                    raise Refused("The device already exists")
                self.devices[name] = {"type": kind, **dict(option.split("=", 1) for option in options)}
                return ""
        return None

    def _rescue(self, name, *arguments):
        assert self.fenced, "nothing may start elsewhere while the old host can write"
        try:
            return "\n".join(rescue.main(self.tables, name, *arguments))
        except OSError as error:
            raise Refused(error) from error

    def _configure(self, daemon: Daemon, verb: str, setting: str) -> str:
        if verb == "unset":
            del daemon.config[setting]
        else:
            assert daemon.clustered, "every later change would fail"
            key, value = setting.split("=")
            self.config[key] = value
        return ""

    def _membership(self, words: Sequence[str]) -> str:
        match words:
            case ["add", "-q", _] if self.refused_tokens:
                self.refused_tokens -= 1
                raise Refused("There are no online cluster members")
            case ["add", "-q", name]:
                self.tokens[name] = f"token-{name}-{len(self.tokens)}"
                return self.tokens[name] + "\n"
            case ["remove", name, "--force", "--yes"]:
                del self.members[name]  # the Raft node list is separate and may keep the member
                self.own = [row for row in self.own if row[0] != name]
                self.tables.database.execute("DELETE FROM instances WHERE node_id = ?", [name[-1]])
            case ["remove", "-q", name]:
                if self.tables.on(name):
                    raise Refused("Node still has instances")
                del self.members[name]
            case ["evacuate", "-q", "--force", "--action=stop", name]:
                self.status[name] = "Evacuated"
            case _:
                raise Refused(f"not in this world: {words}")
        return ""

    def found(self, *names: str) -> "World":
        """Make these hosts a cluster at once."""
        for name in names:
            number = [*self.daemons].index(name) + 1
            self.daemons[name].config["core.https_address"] = f"172.31.0.1{number}:8443"
            self._join(name, f"10.50.1.{number}:8443")
        return self

    def _query(self, host: str, words: list[str]) -> str:
        method = words[words.index("-X") + 1] if "-X" in words else "GET"
        body = json.loads(words[words.index("-d") + 1]) if "-d" in words else None
        url = urlsplit(words[-1])
        daemon = self.daemons[host]
        if not daemon.answers or (daemon.half and url.path != "/1.0"):
            raise TimeoutError
        folder = url.path if method in {"GET", "POST"} else url.path.rpartition("/")[0]
        if method != "GET" and (folder.startswith(DECLARED) or folder.endswith(INSIDE)):
            self._declare(method, folder, url.path, body)
            return ""
        target = parse_qs(url.query).get("target", [host])[0]
        if target != host and self.unconnected.get(target):
            self.unconnected[target] -= 1
            raise Refused("Server isn't ready yet")
        data = self._get(target, url.path) if method == "GET" else self._change(method, url.path, url.query, body)
        if method == "GET" and "target" in url.query and "config" in data:
            there = Path(url.path).name, parse_qs(url.query)["target"][0]
            data = {**data, "config": data["config"] | self.of_members.get(there, {})}
            data |= {"status": "Unavailable"} if there in self.unavailable else {}
        return json.dumps(data, sort_keys=True) if data else ""  # the client sorts keys and omits empty results

    def _get(self, host: str, path: str) -> Json:  # noqa: C901, PLR0911, PLR0912  (one per path)
        daemon = self.daemons[host]
        match path:
            case "/1.0":
                return self._server(host, daemon)
            case "/1.0/cluster/members":
                if not daemon.clustered:
                    raise Refused("This server is not clustered")
                if host in self.electing:
                    self.electing.remove(host)
                    raise Refused("RAFT cluster is unavailable")
                return [self._member(name) for name in self.members]
            case "/1.0/cluster":
                if host in self.electing:
                    raise Refused("no available cowsql leader server found")
                return {"member_config": self._member_config()}
            case "/1.0/storage-pools" if daemon.clustered:
                return list(self.pools.values())
            case one if Path(one).parent == Path("/1.0/storage-pools") and Path(one).name in self.pools:
                pool = self.pools[Path(path).name]
                pending = pool["status"] == "Pending" or host in self.half_made_on
                return {**pool, "status": "Pending" if pending else "Created"}
            case "/1.0/networks" if daemon.clustered:
                return [*self.networks.values(), {"name": "eth3", "managed": False}]
            case one if Path(one).parent == Path("/1.0/networks"):
                if Path(one).name not in self.networks:
                    raise Refused("Network not found")
                return self.networks[Path(path).name]
            case "/1.0/instances" if daemon.clustered:
                return [self._shown(one) for one in self.instances]
            case one if one.startswith(DECLARED) or one.endswith(INSIDE):
                return list(self.declared.get(one, {}).values())
            case "/1.0/warnings":
                if not self.lists_warnings:
                    raise Refused("Unknown entity ID")
                return [self._warning(name, member) for name, member in self.unavailable]
            case "/1.0/operations":
                return self.operations
            case "/1.0/profiles/default":
                return {"devices": self.devices}
            case "/1.0/projects/default":
                return {"used_by": [*(f"/1.0/networks/{name}" for name in self.networks), "/1.0/network-acls/web"]}
            case "/1.0/projects" if daemon.clustered:
                return [{"name": name, "config": config} for name, config in self.projects.items()]
        return daemon.owned.get(path.removeprefix("/1.0/"), [])

    def _warning(self, name: str, member: str) -> Json:
        kind = "Storage pool" if name in self.pools else "Network"
        return {"location": member, "type": f"{kind} unavailable", "status": "new"}

    def _server(self, host: str, daemon: Daemon) -> Json:
        environment = {
            "server_name": host if daemon.clustered else "localhost",
            "server_clustered": bool(daemon.clustered) and not daemon.unaware,
            "server_version": daemon.version,
            "driver": self.drivers.get(host, "lxc"),
            "certificate_fingerprint": FINGERPRINT if daemon.clustered == "ours" else f"other-{host}",
        }
        config = daemon.config | (self.config if daemon.clustered else {})
        extensions = ["storage", *(["cluster_evacuating_restoring"] if daemon.version > "6.0.4" else [])]
        if daemon.version >= "7.0.2":
            extensions.append("storage_cephobject_endpoint_cert")
        return {"config": config, "environment": environment, "api_extensions": extensions}

    def _member(self, name: str) -> Json:
        place = list(self.members).index(name)
        roles = ["database"] if place == 0 or (len(self.members) > 2 and place < 3) else []
        roles += ["database-leader"] if place == 0 else []
        status = self.status.get(name, "Online")
        return {"server_name": name, "status": status, "roles": roles, "url": f"https://{self.members[name]}"}

    def _member_config(self) -> Json:
        pools = [("storage-pool", name, "source") for name in self.pools]
        uplinks = [("network", name, "parent") for name, net in self.networks.items() if net["type"] == "physical"]
        return [{"entity": entity, "name": name, "key": key} for entity, name, key in (*pools, *uplinks)]

    def _change(self, method: str, path: str, query: str, body: Json) -> Json:
        match method, path.split("/")[2:]:
            case "POST", ["storage-pools" | "networks" as kind]:
                store = self.pools if kind == "storage-pools" else self.networks
                self._make(store, body, parse_qs(query).get("target", [""])[0])
            case "DELETE", ["storage-pools", name]:
                del self.pools[name]
                self.half_made_on.clear()
            case "DELETE", ["networks", name]:
                del self.networks[name]
            case "PATCH", ["networks", name]:
                self.networks[name]["config"].update(body["config"])
            case "PATCH", ["storage-pools", name]:
                self.pools[name]["config"].update(body["config"])
            case "PATCH", []:
                self.config.update(body["config"])
            case _:
                raise Refused(f"not in this world: {method} {path}")

    def _declare(self, method: str, folder: str, path: str, body: Json) -> None:
        if method == "POST":
            self.declared.setdefault(folder, {})[body.get("listen_address") or body["name"]] = body
            return
        entry = self.declared[folder][path.rpartition("/")[2]]
        merged = {**entry["config"], **body["config"]} if method == "PATCH" else body["config"]
        entry.update({**body, "config": merged})

    def _shown(self, one: Json) -> Json:
        """Return an instance as the API lists it, with only its name if its member is offline."""
        away = self.status.get(one.get("location", "")) == "Offline"
        return one | {"config": None, "expanded_devices": None, "status": "Error"} if away else one

    def _make(self, store: dict[str, Json], body: Json, target: str) -> None:
        name = body["name"]
        thing = store.setdefault(
            name, {**body, "status": "Pending", "locations": [], "managed": True, "used_by": [], "config": {}}
        )
        if target:
            if target in thing["locations"]:
                raise Refused(f'already defined on member "{target}"')
            thing["locations"].append(target)
            self.sources[name] = body["config"].get("source", "")
            self.of_members[name, target] = body["config"]
            return
        if thing["status"] == "Errored" and body["config"]:
            raise Refused("Already partially created. Please do not specify any global config")
        if body.get("type") != "ovn" and len(self.members) > 1 and set(thing["locations"]) < set(self.members):
            raise Refused("not defined on all members")
        thing["config"].update(body["config"])
        if name in self.failing:
            thing["status"] = "Errored"
            raise Refused(self.failing.pop(name))
        if body.get("driver") == "ceph":  # the source is a member's own; Incus shows it under this name
            thing["config"]["ceph.osd.pool_name"] = self.sources.get(name) or "incus"
        if body.get("driver") == "cephfs":
            thing["config"]["cephfs.path"] = self.sources[name]
        thing.update(status="Created", locations=list(self.members))

    def _preseed(self, host: str, preseed: Json) -> str:
        daemon = self.daemons[host]
        if "cluster.offline_threshold" in daemon.config and not daemon.clustered:
            raise Refused("EOF")
        cluster = preseed.get("cluster")
        if cluster is None:
            self.config.update(preseed["config"])
            return ""
        if daemon.clustered:
            raise Refused("This server is already clustered")
        daemon.config |= preseed.get("config", {})
        address = cluster.get("server_address") or preseed["config"]["cluster.https_address"]
        if "cluster_token" in cluster:
            if self.pools and f"{address.rpartition(':')[0]}:0/0" in self.fenced:
                raise Refused("rbd: Cannot send after transport endpoint shutdown")
            self._check_join(host, cluster, address)
        self._join(cluster["server_name"], address)
        if self.waits_for_itself:
            self.waits_for_itself = daemon.answers = False
            raise TimeoutError
        if self.leaderless:
            self.leaderless, self.status[host] = False, "Offline"
            raise Refused("Failed to configure cluster: Cluster database initialization failed: no leader server found")
        return ""

    def _check_join(self, host: str, cluster: Json, address: str) -> None:
        if said := self.busy_for.get(host):
            raise Refused(said.pop())
        if folder := self.daemons[host].folder:
            raise Refused(f'Storage pool directory "{folder}" already exists')
        if cluster["cluster_token"] != self.tokens.pop(host, ""):
            raise Refused("token is not valid")
        if address in self.raft:
            raise Refused("server address already in use (1)")
        stated = {(key["entity"], key["name"], key["key"]) for key in cluster["member_config"]}
        assert stated == {(k["entity"], k["name"], k["key"]) for k in self._member_config()}
        self.stated[host] = {key["name"]: key["value"] for key in cluster["member_config"]}

    def _join(self, name: str, address: str) -> None:
        self.daemons[name].clustered = "ours"
        daemon = self.daemons[name]
        daemon.config = {"core.https_address": address} | daemon.config | {"cluster.https_address": address}
        daemon.start()
        if daemon.loses_socket:
            daemon.sockets.remove(address)
        self.members[name] = address
        self.raft.append(address)
        for pool in self.pools.values():
            pool["locations"] = list(self.members)


def _answer(output: str) -> str:
    """Wrap the output of one Ceph query."""
    return json.dumps([{"status": 0, "output": output, "error": ""}])


class KilledError(Exception):
    """The simulated death of the controller."""


@dataclass
class IncusHost(FakeHost):
    """A FakeHost with an Incus."""

    world: World = field(default_factory=lambda: World({}))
    beside: str = "enabled"
    """The state of meshctl's helper units for Incus."""

    async def query(
        self,
        argv: Sequence[str],
        *,
        stdin: bytes | None = None,
        timeout: float = QUERY_TIMEOUT,  # noqa: ASYNC109
        ok: Collection[int] | None = (0,),
    ) -> Result:
        done = self._incus(argv, stdin or b"", timeout, ok)
        if done is None:
            return await super().query(argv, stdin=stdin, timeout=timeout, ok=ok)
        self.queried.append(" ".join(argv))
        return done

    async def run(
        self,
        argv: Sequence[str],
        *,
        reason: str,
        stdin: bytes | None = None,
        timeout: float = RUN_TIMEOUT,  # noqa: ASYNC109
        ok: Collection[int] | None = (0,),
    ) -> Result:
        if self.world.killed_before and " ".join(argv).startswith(self.world.killed_before):
            raise KilledError
        done = self._incus(argv, stdin or b"", timeout, ok)
        if done is None:
            return await super().run(argv, reason=reason, stdin=stdin, timeout=timeout, ok=ok)
        assert reason
        self.ran.append(" ".join(argv))
        self.stdins.append(stdin or b"")
        return done

    def _incus(self, argv: Sequence[str], stdin: bytes, seconds: float, ok: Collection[int] | None) -> Result | None:
        if tuple(argv[:2]) == ("systemctl", "show") and argv[-1] == api_service.UNIT:
            shown = (f"Id={unit}\nActiveState=active\nUnitFileState={self.beside}\n" for unit in argv[-2:])
            return Result(tuple(argv), 0, "\n".join(shown), "")
        if argv[-1] == "/internal/sql":
            return Result(tuple(argv), 0, self.world.tables.internal_sql(argv[-2]), "")
        try:
            output = self.world.command(self.name, argv, stdin)
        except TimeoutError:
            raise CommandTimeout(self.name, argv, seconds) from None
        except Refused as no:
            if ok is not None and 1 not in ok:
                raise CommandError(self.name, argv, 1, f"Error: {no}") from None
            return Result(tuple(argv), 1, "", f"Error: {no}")
        return None if output is None else Result(tuple(argv), 0, output, "")


def world(topology: Topology) -> World:
    """Return unused standalone daemons for all nodes."""
    return World({node.name: Daemon() for node in topology.nodes})


def hosts(topology: Topology, incus: World) -> dict[str, IncusHost]:
    """Return a host for every node, with running units and no leftovers on disk."""
    answers = {"test *": Answer(status=1), "systemctl show *": Answer(UNITS), "sh -c *incus-restart": Answer()}
    answers |= {"sh -c *cpuinfo*": Answer("vendor=GenuineIntel\n"), "sh -c *ovmf.list*": Answer()}
    answers |= {QEMU_CHECK: Answer(), NO_PROXY: Answer()}
    answers |= {"ovs-vsctl * find Interface mtu>*": Answer('{"data": []}'), "sh -c *raft_start*": Answer()}
    answers |= {"sh -c *version is behind*": Answer(status=1)}
    answers |= {
        f"sh -c *{words}*": Answer() for words in ("6641:ovnnb", "--client-mount-timeout", "subuid", "is read-only")
    }
    role = IncusRole(topology)
    return {
        node.name: IncusHost(node.name, answers=dict(answers), files=dict(role.render(node)), world=incus)
        for node in topology.nodes
    }


def cluster(
    topology: Topology, hosts: dict[str, IncusHost], notes: list[str], changed: Callable[[], frozenset[str]] = frozenset
) -> Cluster:
    """Return the cluster object that is passed to a role."""
    return cluster_of(topology, hosts, note=notes.append, changed=changed)


def changes(hosts: dict[str, IncusHost]) -> list[str]:
    """Return all commands that changed something, by host."""
    return [f"{name}: {line}" for name, host in hosts.items() for line in host.ran]
