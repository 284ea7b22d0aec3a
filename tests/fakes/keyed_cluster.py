"""The keys, the sessions and the storage pools of a cluster, as the rotation of Ceph's keys reads and changes them."""

import errno
import json
import re
from dataclasses import dataclass, field

from meshctl.agent.ceph_keys import STAGED
from meshctl.errors import WaitError
from meshctl.host.fake import Answer, FakeHost
from meshctl.operations.key_rotation.state import RECORD, Keys
from meshctl.services.ceph import ASK, key_types

_ATTEMPTS = 5
_CIPHERS = ("auth_allowed_ciphers", "auth_preferred_cipher", "auth_service_cipher")
ENTITIES = ("client.admin", "client.incus", "client.bootstrap-osd", "mgr.node1", "mgr.node2", "osd.1", "osd.2")


@dataclass
class KeyedCeph:
    """Ceph with the new type of key available. `changes` has what was done on all hosts, in order."""

    secrets: dict = field(default_factory=lambda: {entity: key_types.new_key() for entity in ENTITIES})
    monmap: dict = field(default_factory=lambda: {"min_mon_release": 19, **dict.fromkeys(_CIPHERS, key_types.OLD)})
    versions: tuple = ("19.2.4",)
    record: dict = field(default_factory=dict)
    sessions: list = field(default_factory=list)
    """The entity, the address and the number of remaining listings of each session."""
    quorum: tuple = ("node1", "node2", "node3")
    pools: dict = field(default_factory=dict)
    """The driver and the configuration of each storage pool of Incus."""
    devices: dict = field(default_factory=dict)
    """The devices of the instance `web`."""
    changes: list = field(default_factory=list)

    def keys(self):
        return Keys(self.secrets, {}, self.monmap, self.versions, self.record)

    def mark_due(self, *entities):
        self.record |= {entity: self.keys().checksum(entity) for entity in entities}

    def connect(self, entity, address, listings=1000):
        self.sessions.append([entity, address, listings])

    def import_keyring(self, file):
        self.secrets |= dict(re.findall(r"\[(\S+)\]\s+key = (\S+)", file.content.decode()))

    def answer(self, command, stdin):
        """Return the status and the output of a command."""
        prefix, entity = command["prefix"], command.get("entity")
        if prefix == "config-key get":
            return (0, json.dumps(self.record)) if self.record else (-errno.ENOENT, "")
        if prefix == "auth get":
            return (0 if entity in self.secrets else -errno.ENOENT), ""
        if prefix == "config-key set":
            assert command["key"] == RECORD
            self.record = json.loads(stdin)
        elif prefix == "auth del":
            del self.secrets[entity]
        elif prefix != "auth commit-pending":
            return 0, json.dumps(self._listing(command))
        self.changes.append(f"{prefix} {entity or command['key']}")
        return 0, ""

    def _listing(self, command):
        if command["prefix"] == "sessions":
            return self._list_sessions() if "node2" in command["to"] else []
        entries = [{"entity": name, "key": key, "caps": {"mon": f"for {name}"}} for name, key in self.secrets.items()]
        versions = {"overall": dict.fromkeys(self.versions, 1)}
        return {"auth ls": {"auth_dump": entries}, "mon dump": self.monmap, "versions": versions}[command["prefix"]]

    def _list_sessions(self):
        listed = []
        for number, session in enumerate(self.sessions):
            entity, address, listings = session
            if listings > 0:
                listed.append({"entity_name": entity, "global_id": number, "socket_addr": {"addr": f"{address}:0"}})
            session[2] -= 1
        return listed

    def incus_listing(self, path):
        if "instances" in path:
            return [{"name": "web", "expanded_devices": self.devices}]
        common = {"status": "Created", "locations": [], "used_by": []}
        return [
            {"name": name, "driver": kind, "config": config, **common} for name, (kind, config) in self.pools.items()
        ]


@dataclass
class KeyedHost(FakeHost):
    """A host whose waits take no time. `kernel_users` are the users with which its kernel has mapped an image."""

    ceph: KeyedCeph = field(default_factory=KeyedCeph)
    address: str = ""
    has_new_kernel: bool = True
    kernel_users: set = field(default_factory=set)
    timeouts: dict = field(default_factory=dict)

    async def until(self, what, probe, **timing):
        self.timeouts[what] = timing["timeout"]
        for _ in range(_ATTEMPTS):
            if not (seen := await probe()):
                return
        raise WaitError(what, 0, seen)

    def _lookup(self, argv):
        if argv[0] == ASK:
            return self._ask(argv[2:])
        if argv[0] in {"ceph", "incus"}:
            return self._run_client(argv)
        if argv[0] == "ip":
            return Answer(f"lo UNKNOWN {self.address}/32")
        if tuple(argv) == key_types.KERNEL_SUPPORT:
            return Answer(status=0 if self.has_new_kernel else 1)
        if argv[0] == "sh" and "/sys/bus/rbd" in argv[2]:
            return Answer(status=0 if argv[-1] in self.kernel_users else 1)
        return super()._lookup(argv)

    def _ask(self, rounds):
        answers = []
        for batch in map(json.loads, rounds):
            for command in batch if isinstance(batch, list) else [batch]:
                status, output = self.ceph.answer(command, self.stdins[-1] if self.stdins else b"")
                answers.append({"status": status, "output": output, "error": ""})
        return Answer(json.dumps(answers))

    def _run_client(self, argv):
        if argv[:2] == ["incus", "query"]:
            return Answer(json.dumps(self.ceph.incus_listing(argv[-1])))
        if argv[:2] == ["ceph", "quorum_status"]:
            return Answer(json.dumps({"quorum_names": self.ceph.quorum}))
        if argv[:3] == ["ceph", "auth", "import"]:
            self.ceph.import_keyring(self.files[argv[-1]])
        self.ceph.changes.append(" ".join(argv).replace(STAGED, "STAGED"))
        return Answer()
