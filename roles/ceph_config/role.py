"""Write Ceph's configuration and keys, and create the monitor stores.

This role works before the network between the hosts is up.
"""

import asyncio
import base64
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import ClassVar

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.errors import ParseError, RefusedError
from meshctl.host.base import File, Files, Host, text
from meshctl.services import slow_hosts
from meshctl.services.ceph import ASK, CONF, key_types
from meshctl.services.ceph.fsid import fsid
from meshctl.services.systemd.units import reload_if_stale, units
from meshctl.services.templates import environment, program
from meshctl.services.voters import refuse_unsafe_change
from meshctl.topology import Node, Topology, endpoint
from meshctl.topology.duties import has_non_voters
from meshctl.topology.shared_network import encrypts_ceph

from . import parse
from .identity import HostIdentity, Identity, entities, identify

ADMIN = "/etc/ceph/ceph.client.admin.keyring"
INCUS = "/etc/ceph/ceph.client.incus.keyring"
INTERIM_KEYRING = f"/etc/ceph/ceph.client.{key_types.INTERIM}.keyring"
BOOTSTRAP_OSD = "/var/lib/ceph/bootstrap-osd/ceph.keyring"
FOUNDING = "/var/lib/ceph/meshctl"
FOUNDING_KEYRING = f"{FOUNDING}/founding.keyring"
FOUNDING_MONMAP = f"{FOUNDING}/founding.monmap"
JOINING_MONMAP = f"{FOUNDING}/joining.monmap"
SHIMS = "/usr/local/lib/meshctl/ceph-mgr"
MODULES = "/usr/share/ceph/mgr"
MGR_DROPIN = "/etc/systemd/system/ceph-mgr@.service.d/50-meshctl.conf"

_PROGRAMS = Path(__file__).with_name("programs")
_UNKNOWN_FSID = "<made up by the first bootstrap>"

_STORE = """
[ -e "$1" ] || { echo absent; exit; }
[ -n "$(ls -A "$1")" ] || { echo empty; exit; }
[ -s "$1/store.db/CURRENT" ] && [ -s "$1/keyring" ] && echo complete || echo partial
"""

# mkfs always stores the initial monmap as epoch 0. The monitors then commit epoch 1 in their first quorum, hold a new
# election, and wait 5 to 10 s for any monitor that missed the commit. With epoch 1 injected, they agree within 0.2 s.
# The monmap must be byte-identical on all hosts. The store is built in a temporary directory and renamed, so it is
# never incomplete. The lock is needed because the command keeps running if meshctl is killed.
_MKFS = """
set -eu
id=$1 data=$2 keyring=$3 monmap=$4 draft=/var/lib/ceph/mon/.$1.new
exec 9>/run/lock/meshctl-ceph-mon
flock -w $((30 * ${MESHCTL_SLOW:-1})) 9
[ ! -s "$data/store.db/CURRENT" ] || exit 0
rm -rf -- "$draft"
install -d -o ceph -g ceph -m 0755 -- "$draft"
ceph-mon --mkfs -i "$id" --mon-data "$draft" --monmap "$monmap" --keyring "$keyring" --setuser ceph --setgroup ceph
ceph-mon -i "$id" --mon-data "$draft" --inject-monmap "$monmap" --setuser ceph --setgroup ceph
mv -T -- "$draft" "$data"
"""

_MONMAP = """
set -eu
map=$(mktemp)
trap 'rm -f "$map"' EXIT
trap 'exit 143' HUP INT TERM
monmaptool --clobber "$@" "$map" >&2
base64 -w0 "$map"
"""

# The directory that `apply` checks is compiled last, so that the next run completes an interrupted run.
_COMPILE = 'exec python3 -W ignore -m compileall -q "$1"/*/ "$1"'


@dataclass(frozen=True, slots=True)
class _HostState:
    """The state of a host before `apply` changes it."""

    store: str
    stale_units: bool
    directories: frozenset[str]
    compiled: bool


class CephConfigRole(Role):
    """The role that manages ceph.conf, the keyrings, the manager's environment and the monitor's store."""

    name: ClassVar[str] = "ceph_config"
    summary: ClassVar[str] = "Ceph's fsid, keys and ceph.conf on every host; each monitor's initial store"
    needs: ClassVar[frozenset[str]] = frozenset({"ceph_packages"})
    of_release: ClassVar[bool] = True

    def __init__(self, topology: Topology) -> None:
        super().__init__(topology)
        self._identity: Identity | None = None
        self._first_monmap = asyncio.Lock()
        self._current_monmap = b""
        self._has_ciphers = False

    def render(self, node: Node) -> Files:
        """Return the role's files, except for files that contain secrets."""
        known = self._identity.fsid if self._identity else _UNKNOWN_FSID
        return {**_programs(self.topology), CONF: text(self._conf(node, known))}

    async def prepare(self, cluster: Cluster) -> None:
        """Read the cluster's identity from the hosts, or generate a new identity.

        Raises RefusedError if the hosts belong to different clusters, or to a cluster that meshctl did not create. An
        unsafe change of `voters` is also refused.
        """
        found = await cluster.each(_read_identity)
        self._identity = identify(self.topology, found)
        self._has_ciphers = all(one.daemon_type == key_types.NEW for one in found.values())
        monitors = {name for name, one in found.items() if "mon." in one.live}
        refuse_unsafe_change(self.topology, monitors)
        joining = {node.name for node in self.topology.voters} - monitors
        if monitors and joining and any(map(has_non_voters, (self.topology, *cluster.earlier))):
            self._current_monmap = await _read_monmap(cluster.hosts[min(monitors)])

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Write the files, then create a voter's monitor store if it is missing.

        Raises RefusedError if the store's directory is neither empty nor a complete store.
        """
        identity = self._require_identity()
        seen = await _read_state(node, host)
        if node.voter and seen.store == "partial":
            raise RefusedError(
                host.name,
                f"{_store(node)} is neither empty nor a complete monitor store",
                advice=f"If this is a new cluster, or the other monitors have a quorum, move the directory aside: "
                f"`mv -T {_store(node)} /var/lib/ceph/partial-{node.name}`. Then run bootstrap.",
            )
        await self._create_directories(node, host, seen)
        founding = {FOUNDING_KEYRING: keyring_file(self._keyring(identity, *entities(self.topology)))}
        if seen.store != "complete":
            # This keyring comes first: a ceph.conf without it would appear to belong to a different cluster.
            await host.put(founding)
        written = await host.put({**founding, **self._files(node, identity)})
        if not seen.compiled:
            # The package ships no bytecode, and /usr is read-only for the daemon. Without this step, every start of a
            # manager would spend 0.6 s of CPU time on compiling.
            await host.run(
                ["sh", "-c", _COMPILE, "sh", MODULES], reason="the manager's modules are not compiled", ok=None
            )
        if MGR_DROPIN in written or seen.stale_units:
            await reload_if_stale(host, _manager_unit(node), reason="the manager's unit file changed")
        if node.voter and seen.store != "complete":
            await self._create_store(node, host)

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that every voter has a complete monitor store, and that every host belongs to the same cluster."""
        states = await cluster.each(_read_store_and_fsid)
        fsids = {conf for _, conf in states.values()}
        problems = []
        for name, (store, conf) in states.items():
            if store != "complete" and self.topology.node(name).voter:
                what = "the monitor has no store"
                advice = bootstrap_first(
                    "Run bootstrap again to create the store. The monitor then fetches the map from its peers."
                )
                problems.append(Problem(name, what, "a complete store", store, "ls /var/lib/ceph/mon", advice))
            if conf is None or len(fsids) > 1:
                seen = conf or "no fsid"
                advice = (
                    f"Find out which host has the correct {CONF} by comparing it with the output of ceph fsid. "
                    "Move the wrong file away and run bootstrap again."
                )
                problems.append(Problem(name, "the hosts' fsids differ", "one fsid", seen, f"grep fsid {CONF}", advice))
        return problems

    def _require_identity(self) -> Identity:
        if self._identity is None:
            raise RuntimeError("prepare must be called before apply")
        return self._identity

    async def _create_directories(self, node: Node, host: Host, seen: _HostState) -> None:
        missing = [path for path in _ceph_directories(node) if path not in seen.directories]
        if missing:
            argv = ["install", "-d", "-o", "ceph", "-g", "ceph", "-m", "0750", "--", *missing]
            await host.run(argv, reason="directories for Ceph's daemons are missing")

    def _files(self, node: Node, identity: Identity) -> Files:
        mgr, interim = f"mgr.{node.name}", f"client.{key_types.INTERIM}"
        return {
            **({INTERIM_KEYRING: keyring_file(self._keyring(identity, interim))} if interim in identity.keys else {}),
            **_programs(self.topology),
            CONF: text(self._conf(node, identity.fsid)),
            ADMIN: keyring_file(self._keyring(identity, "client.admin")),
            INCUS: keyring_file(self._keyring(identity, "client.incus")),
            BOOTSTRAP_OSD: keyring_file(self._keyring(identity, "client.bootstrap-osd")),
            f"/var/lib/ceph/mgr/ceph-{node.name}/keyring": keyring_file(self._keyring(identity, mgr)),
        }

    def _conf(self, node: Node, fsid: str) -> str:
        template = environment(__package__).get_template("ceph.conf.j2")
        return template.render(
            node=node,
            nodes=self.topology.voters,
            fsid=fsid,
            timers=slow_hosts.timers(self.topology),
            local_reads=self.topology.ceph.local_reads,
            map_options=_map_options(self.topology, node),
        )

    def _keyring(self, identity: Identity, *wanted: str) -> str:
        return parse.render_keyring({entity: identity.keys[entity] for entity in wanted}, entities(self.topology))

    async def _create_store(self, node: Node, host: Host) -> None:
        monmap = await self._monmap(host)
        await host.put({FOUNDING_MONMAP: File(monmap, 0o600, "ceph", "ceph")})
        if self._current_monmap:
            await host.put({JOINING_MONMAP: File(self._current_monmap, 0o600, "ceph", "ceph")})
        path = JOINING_MONMAP if self._current_monmap else FOUNDING_MONMAP
        argv = ["sh", "-c", _MKFS, "sh", node.name, _store(node), FOUNDING_KEYRING, path]
        await host.run(argv, reason="the monitor has no store")

    async def _monmap(self, host: Host) -> bytes:
        """Return the initial monmap, creating it on the first call.

        A monmap contains timestamps, so it is created only once to give all hosts an identical copy.
        """
        async with self._first_monmap:
            identity = self._require_identity()
            if not identity.monmap:
                version = ["ceph-mon", "--version"]
                output = (await host.query(version)).stdout
                try:
                    release = parse.release(output)
                except ValueError:
                    raise ParseError(host.name, version, "a release name", output) from None
                argv = ["sh", "-c", _MONMAP, "sh", *self._monmap_options(identity, release)]
                result = await host.run(argv, reason="the cluster has no initial monmap")
                self._identity = identity.with_monmap(base64.b64decode(result.stdout))
            return self._require_identity().monmap

    def _monmap_options(self, identity: Identity, release: str) -> list[str]:
        options = ["--create", "--fsid", identity.fsid, "--enable-all-features", "--set-min-mon-release", release]
        if self._has_ciphers:  # A new map would allow only the new type.
            kinds = {key_types.NEW, *map(key_types.type_of, identity.keys.values())}
            options += ["--auth-allowed-ciphers", ",".join(sorted(kinds))]
        for node in self.topology.voters:
            options += ["--addv", node.name, f"[v2:{endpoint(node.loopback, 3300)}]"]
        return options


def _map_options(topology: Topology, node: Node) -> Iterator[str]:
    """Yield the options of the kernel's RBD client."""
    yield "ms_mode=secure" if encrypts_ceph(topology) else "ms_mode=prefer-crc"
    if topology.fails_over_fast:
        yield "osdkeepalive=1"  # The client asks for a new OSD map only when a request is this old.
    if topology.ceph.local_reads:
        yield f"read_from_replica=localize,crush_location=host:{node.name}"


def _store(node: Node) -> str:
    return f"/var/lib/ceph/mon/ceph-{node.name}"


def _ceph_directories(node: Node) -> tuple[str, ...]:
    return (FOUNDING, f"/var/lib/ceph/mgr/ceph-{node.name}")


def keyring_file(content: str) -> File:
    return text(content, mode=0o600, owner="ceph", group="ceph", secret=True)


def ask_program(monitors: Mapping[str, tuple[str, int]]) -> str:
    """Return the text of `ceph-ask` for monitors at these addresses and ports."""
    return "#!/usr/bin/python3\n" + program(_PROGRAMS / "ceph_ask.py").replace("int]] = {}", f"int]] = {monitors!r}", 1)


def _programs(topology: Topology) -> dict[str, File]:
    env = environment(__package__)
    files = {ASK: text(ask_program({node.name: (str(node.loopback), 3300) for node in topology.voters}), mode=0o755)}
    files[MGR_DROPIN] = text(env.get_template("mgr.conf.j2").render(shims=SHIMS))
    for name in ("bcrypt.py", "sitecustomize.py"):  # They do no harm where the manager does not need them.
        files[f"{SHIMS}/{name}"] = text(program(_PROGRAMS / name))
    return files


async def _read_identity(node: Node, host: Host) -> HostIdentity:
    live = [ADMIN, INCUS, BOOTSTRAP_OSD, f"/var/lib/ceph/mgr/ceph-{node.name}/keyring", f"{_store(node)}/keyring"]
    live.append(INTERIM_KEYRING)
    types = asyncio.gather(key_types.best_for_daemons(host), key_types.best_for_kernel(host))
    monmap = host.query(["base64", "-w0", "--", FOUNDING_MONMAP], ok=(0, 1))
    files = asyncio.gather(*(host.read(path) for path in (CONF, FOUNDING_KEYRING, *live)))
    (conf, founding, *others), encoded, (daemon_type, kernel_type) = await asyncio.gather(files, monmap, types)
    keys: dict[str, str] = {}
    for path, content in zip(live, others, strict=True):
        keys |= _keys(host, path, content)
    return HostIdentity(
        fsid=fsid(conf or ""),
        live=keys,
        founding=_keys(host, FOUNDING_KEYRING, founding),
        monmap=base64.b64decode(encoded.stdout),
        daemon_type=daemon_type,
        kernel_type=kernel_type,
    )


async def _read_monmap(host: Host) -> bytes:
    """Return the current monmap, or b"" if the monitors have no quorum.

    After a change of `voters`, the hosts in the initial monmap may no longer run monitors.
    """
    script = 'ceph --connect-timeout "$1" mon getmap -o /dev/stdout | base64 -w0'
    return base64.b64decode((await host.query(["sh", "-c", script, "sh", host.patience(10)])).stdout)


def _keys(host: Host, path: str, content: str | None) -> Mapping[str, str]:
    try:
        return parse.keyring(content or "")
    except ValueError:
        raise ParseError(
            host.name, ["cat", path], "a keyring", "something else (not shown: it may hold a key)"
        ) from None


async def _read_state(node: Node, host: Host) -> _HostState:
    store, manager, directories, compiled = await asyncio.gather(
        host.query(["sh", "-c", _STORE, "sh", _store(node)]),
        units(host, _manager_unit(node)),
        host.query(["stat", "-c", "%U:%G %a %n", "--", *_ceph_directories(node)], ok=(0, 1)),
        host.query(["test", "-d", f"{MODULES}/__pycache__"], ok=(0, 1)),
    )
    return _HostState(
        store=store.stdout.strip(),
        stale_units=manager[_manager_unit(node)].stale,
        directories=frozenset(line.removeprefix("ceph:ceph 750 ") for line in directories.stdout.splitlines()),
        compiled=compiled.ok,
    )


def _manager_unit(node: Node) -> str:
    return f"ceph-mgr@{node.name}.service"


async def _read_store_and_fsid(node: Node, host: Host) -> tuple[str, str | None]:
    store, conf = await asyncio.gather(host.query(["sh", "-c", _STORE, "sh", _store(node)]), host.read(CONF))
    return store.stdout.strip(), fsid(conf or "")
