"""A Ceph cluster made of dictionaries, and hosts that are part of it: for tests of the Ceph roles."""

import fnmatch
import json
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from typing import Any

from meshctl.host.base import File, Result
from meshctl.host.fake import Answer, FakeHost
from meshctl.services.ceph import ASK

FSID = "25ba3556-bf5f-43b4-8b83-afb67ec1f63b"
UUID = "f4657645-ccbb-418d-84bf-c3b3c7a4{:04d}"


def rule(number: int, root: str, domain: str) -> dict[str, Any]:
    """A CRUSH rule as `ceph osd crush rule dump` shows it."""
    choose = {"op": "choose_firstn" if domain == "osd" else "chooseleaf_firstn", "num": 0, "type": domain}
    steps = [{"op": "take", "item": -1, "item_name": root}, choose, {"op": "emit"}]
    return {"rule_id": number, "type": 1, "steps": steps}


@dataclass
class World:
    """What the monitors know. `refused` makes a command (by its prefix) fail with that errno."""

    config: dict[tuple[str, str], str] = field(default_factory=dict)
    rules: dict[str, dict[str, Any]] = field(default_factory=lambda: {"replicated_rule": rule(0, "default", "host")})
    classes: dict[int, str] = field(default_factory=dict)
    """OSD → its device class, where that is not hdd."""
    affinities: dict[int, float] = field(default_factory=dict)
    caps: dict[str, dict[str, str]] = field(default_factory=dict)
    used: dict[int, int] = field(default_factory=dict)
    """OSD → bytes on it."""
    stored: dict[str, int] = field(default_factory=dict)
    """Pool → bytes in it."""
    keys: dict[str, str] = field(default_factory=dict)
    osds: dict[str, dict[str, Any]] = field(default_factory=dict)
    pools: dict[str, dict[str, Any]] = field(default_factory=dict)
    standbys: list[str] = field(default_factory=list)
    servers: list[str] = field(default_factory=list)
    """Hosts with a metadata server; the first ones are active."""
    filesystems: dict[str, dict[str, Any]] = field(default_factory=dict)
    status: dict[str, Any] = field(default_factory=dict)
    refused: dict[str, int] = field(default_factory=dict)
    told: list[dict[str, Any]] = field(default_factory=list)
    hosts: dict[int, str] = field(default_factory=dict)
    """OSD → its host."""
    started_as: dict[int, str] = field(default_factory=dict)
    """OSD → what its host called itself then, where that was another name."""
    serving: str = "active+undersized"
    """The state of all placement groups."""
    crush: dict[int, str] = field(default_factory=dict)
    """OSD → the host that it counts for, where that is another."""
    weights: dict[int, float] = field(default_factory=dict)
    """By OSD, where CRUSH has others than the disks' own."""
    may_stop: bool = True
    """What the manager says to `ok-to-stop`."""
    strangers: set[str] = field(default_factory=set)
    """Entities whose key the monitors don't know."""

    devices: dict[int, dict[str, str]] = field(default_factory=dict)
    """OSD → what its metadata say of its disk."""
    banned: set[str] = field(default_factory=set)
    """Addresses on the blocklist."""

    def answer(self, command: dict[str, Any]) -> tuple[int, str]:
        """Status and output of one command."""
        prefix = command["prefix"]
        if prefix in self.refused:
            return -self.refused[prefix], ""
        if "format" not in command:
            self.told.append(command)
        known = getattr(self, "on_" + prefix.replace(" ", "_").replace("-", "_"))
        result = known(command)
        return result if isinstance(result, tuple) else (0, result if isinstance(result, str) else json.dumps(result))

    def on_config_dump(self, _: dict[str, Any]) -> list[dict[str, str]]:
        split = [(*who.partition("/"), name, value) for (who, name), value in self.config.items()]
        return [{"section": s, "mask": mask, "name": name, "value": value} for s, _, mask, name, value in split]

    def on_config_set(self, command: dict[str, Any]) -> str:
        self.config[command["who"], command["name"]] = command["value"]
        return ""

    def on_config_rm(self, command: dict[str, Any]) -> str:
        del self.config[command["who"], command["name"]]
        return ""

    def on_auth_get(self, command: dict[str, Any]) -> tuple[int, str]:
        assert "key" not in command["keep"], "nobody needs to see the key"
        known = command["entity"] not in self.strangers
        entry = {"entity": command["entity"], "caps": self.caps.get(command["entity"], {})}
        return (0, json.dumps([{name: entry[name] for name in command["keep"]}])) if known else (-2, "")

    def on_auth_caps(self, command: dict[str, Any]) -> str:
        words = command["caps"]
        self.caps[command["entity"]] = dict(zip(words[::2], words[1::2], strict=True))
        return ""

    def on_config_key_set(self, command: dict[str, Any]) -> str:
        self.keys[command["key"]] = command["val"]
        return ""

    def on_config_key_get(self, command: dict[str, Any]) -> tuple[int, str]:
        return (0, self.keys[command["key"]]) if command["key"] in self.keys else (-2, "")

    def on_config_key_dump(self, command: dict[str, Any]) -> dict[str, str]:
        return {key: value for key, value in self.keys.items() if key.startswith(command["key"])}

    def on_config_key_rm(self, command: dict[str, Any]) -> str:
        del self.keys[command["key"]]
        return ""

    def on_osd_set(self, command: dict[str, Any]) -> str:
        assert command["key"] == "pglog_hardlimit", "only the flag that is always set is simulated"
        return ""

    def on_osd_dump(self, _: dict[str, Any]) -> dict[str, Any]:
        osds = [{"uuid": uuid, **osd, "public_addrs": self._address(osd["osd"])} for uuid, osd in self.osds.items()]
        ids = {name: rule["rule_id"] for name, rule in self.rules.items()}
        plain = {"type": 1, "pg_num": 0, "crush_rule": 0, "quota_max_bytes": 0, "flags_names": "hashpspool"}
        pools = [
            {
                "pool_name": name,
                "pool": number,
                **plain,
                **pool,
                "crush_rule": ids[pool.get("crush_rule", "replicated_rule")],
            }
            for number, (name, pool) in enumerate(self.pools.items(), 1)
        ]
        return {
            "fsid": FSID,
            "osds": osds,
            "pools": pools,
            "crush_node_flags": {},
            "blocklist": dict.fromkeys(self.banned, "later"),
        }

    def on_osd_blocklist(self, command: dict[str, Any]) -> str:
        change = self.banned.add if command["blocklistop"] == "add" else self.banned.discard
        change(command["addr"])
        return ""

    def _address(self, osd: int) -> dict[str, Any]:
        """As the topology of the triangle has it."""
        number = self.hosts.get(osd, "").removeprefix("node")
        return {"addrvec": [{"type": "v2", "addr": f"10.50.1.{number}:6800"}] if number else []}

    def on_osd_tree(self, _: dict[str, Any]) -> dict[str, Any]:
        places = {**self.hosts, **self.crush}
        hosts = [{"id": -2 - osd, "type": "host", "name": host, "children": [osd]} for osd, host in places.items()]
        osds = [
            {
                "id": osd["osd"],
                "type": "osd",
                "device_class": self.classes.get(osd["osd"], "hdd"),
                "crush_weight": self.weights.get(osd["osd"], 2**33 / 2**40),
                "primary_affinity": self.affinities.get(osd["osd"], 1),
            }
            for osd in self.osds.values()
        ]
        return {"nodes": [{"id": -1, "type": "root"}, *hosts, *osds]}

    def on_osd_metadata(self, command: dict[str, Any]) -> list[dict[str, Any]]:
        assert "id" in command["keep"], "there is much more"
        names = {**self.hosts, **self.started_as}
        return [{"id": osd, "hostname": name, **self.devices.get(osd, {})} for osd, name in names.items()]

    def on_osd_crush_move(self, command: dict[str, Any]) -> str:
        assert command["args"][1:] == ["root=default"]
        self.crush[int(command["name"].removeprefix("osd."))] = command["args"][0].removeprefix("host=")
        return ""

    def on_osd_crush_rm(self, command: dict[str, Any]) -> str:
        assert command["name"] not in self.crush.values()
        return ""

    def on_osd_purge_actual(self, command: dict[str, Any]) -> tuple[int, str]:
        if any(osd["up"] for osd in self.osds.values() if osd["osd"] == command["id"]):
            return -16, ""
        self.hosts.pop(command["id"])
        return 0, self.on_osd_purge_new(command)

    def on_osd_destroy_actual(self, command: dict[str, Any]) -> tuple[int, str]:
        (uuid,) = [uuid for uuid, osd in self.osds.items() if osd["osd"] == command["id"]]
        if uuid.startswith("destroyed"):
            return 0, ""
        if self.osds[uuid]["up"]:
            return -16, ""
        self.osds[f"destroyed {command['id']}"] = {**self.osds.pop(uuid), "state": ["destroyed", "exists"]}
        return 0, ""

    def on_osd_crush_rm_device_class(self, command: dict[str, Any]) -> str:
        self.classes |= {int(name.removeprefix("osd.")): "" for name in command["ids"]}
        return ""

    def on_osd_crush_reweight(self, command: dict[str, Any]) -> str:
        self.weights[int(command["name"].removeprefix("osd."))] = command["weight"]
        return ""

    def on_osd_ok_to_stop(self, _: dict[str, Any]) -> tuple[int, str]:
        return (0, "{}") if self.may_stop else (-16, "")

    def on_osd_safe_to_destroy(self, _: dict[str, Any]) -> tuple[int, str]:
        return -16, ""

    def on_osd_out(self, command: dict[str, Any]) -> str:
        for osd in self.osds.values():
            osd["in"] = int(osd["in"] and str(osd["osd"]) not in command["ids"])
        return ""

    def on_pg_dump(self, _: dict[str, Any]) -> dict[str, Any]:
        up = [osd["osd"] for osd in self.osds.values() if osd["up"] and osd["in"]]
        return {"pg_stats": [{"pgid": "1.0", "state": self.serving, "acting": up}]}

    def on_osd_purge_new(self, command: dict[str, Any]) -> str:
        self.osds = {uuid: osd for uuid, osd in self.osds.items() if osd["osd"] != command["id"]}
        return ""

    def on_osd_pool_create(self, command: dict[str, Any]) -> str:
        if command["pool"].startswith(".") and not command.get("yes_i_really_mean_it"):
            return ""
        size = command["size"]
        self.pools[command["pool"]] = {"size": size, "min_size": size - size // 2, "application_metadata": {}}
        if command.get("bulk"):
            self.pools[command["pool"]]["flags_names"] = "hashpspool,bulk"
        if "rule" in command:
            assert command["rule"] in self.rules
            self.pools[command["pool"]]["crush_rule"] = command["rule"]
        return ""

    def on_osd_pool_set(self, command: dict[str, Any]) -> str:
        pool, name, value = self.pools[command["pool"]], command["var"], command["val"]
        if name == "bulk":
            pool["flags_names"] = "hashpspool,bulk" if value == "true" else "hashpspool"
        else:
            assert name != "crush_rule" or value in self.rules
            pool[name] = value if name == "crush_rule" else int(value)
        return ""

    def on_osd_pool_set_quota(self, command: dict[str, Any]) -> str:
        assert command["field"] == "max_bytes"
        self.pools[command["pool"]]["quota_max_bytes"] = int(command["val"])
        return ""

    def on_osd_crush_rule_dump(self, _: dict[str, Any]) -> list[dict[str, Any]]:
        return [{"rule_name": name, **one} for name, one in self.rules.items()]

    def on_osd_crush_rule_create_replicated(self, command: dict[str, Any]) -> str:
        assert command.get("class", "hdd") in {self.classes.get(osd["osd"], "hdd") for osd in self.osds.values()}
        root = "~".join(filter(None, (command["root"], command.get("class"))))
        self.rules[command["name"]] = rule(len(self.rules), root, command["type"])
        return ""

    def on_osd_df(self, _: dict[str, Any]) -> dict[str, Any]:
        numbers = [osd["osd"] for osd in self.osds.values()]
        return {"nodes": [{"id": osd, "kb_used_data": self.used.get(osd, 0) // 1024} for osd in numbers]}

    def on_osd_crush_set_device_class(self, command: dict[str, Any]) -> tuple[int, str]:
        osds = [int(name.removeprefix("osd.")) for name in command["ids"]]
        if any(self.classes.get(osd, "hdd") for osd in osds):
            return -16, ""
        self.classes |= dict.fromkeys(osds, command["class"])
        return 0, ""

    def on_osd_primary_affinity(self, command: dict[str, Any]) -> str:
        self.affinities[command["id"]] = command["weight"]
        return ""

    def on_osd_pool_application_set(self, command: dict[str, Any]) -> str:
        self.pools[command["pool"]]["application_metadata"][command["app"]][command["key"]] = command["value"]
        return ""

    def on_fs_dump(self, command: dict[str, Any]) -> dict[str, Any]:
        assert command["keep"] == ["filesystems", "standbys"]
        numbers = {name: number for number, name in enumerate(self.pools, 1)}
        active = dict(zip(self.filesystems, self.servers, strict=False))
        maps = [
            {
                "fs_name": name,
                "info": {"gid_1": {"name": active[name], "state": "up:active"}} if name in active else {},
                "metadata_pool": numbers[one["pools"][0]],
                "data_pools": [numbers[one["pools"][1]]],
                "flags": 2 * one["snapshots"],
            }
            for name, one in self.filesystems.items()
        ]
        standbys = [{"name": name} for name in self.servers if name not in active.values()]
        return {"filesystems": [{"mdsmap": one} for one in maps], "standbys": standbys}

    def on_fs_new(self, command: dict[str, Any]) -> str:
        self.filesystems[command["fs_name"]] = {"pools": (command["metadata"], command["data"]), "snapshots": True}
        return ""

    def on_fs_set(self, command: dict[str, Any]) -> str:
        assert command["var"] == "allow_new_snaps"
        self.filesystems[command["fs_name"]]["snapshots"] = command["val"] == "true"
        return ""

    def on_df(self, _: dict[str, Any]) -> dict[str, Any]:
        return {"pools": [{"name": name, "stats": {"stored": self.stored.get(name, 0)}} for name in self.pools]}

    def on_osd_pool_application_enable(self, command: dict[str, Any]) -> str | tuple[int, str]:
        if command["pool"] not in self.pools:
            return -2, f"unrecognized pool '{command['pool']}'"
        self.pools[command["pool"]]["application_metadata"][command["app"]] = {}
        return ""

    def on_mgr_stat(self, _: dict[str, Any]) -> dict[str, Any]:
        return {"available": bool(self.standbys), "active_name": (self.standbys or [""])[0]}

    def on_mgr_dump(self, _: dict[str, Any]) -> dict[str, Any]:
        active, *others = self.standbys or [""]
        return {"active_name": active, "standbys": [{"name": name} for name in others]}

    def on_health(self, _: dict[str, Any]) -> dict[str, Any]:
        return dict(self.status.get("health") or {"status": "HEALTH_OK", "checks": {}})

    def on_status(self, _: dict[str, Any]) -> dict[str, Any]:
        return self.status

    def add_osd(self, osd: int, *, up: bool = True, new: bool = False) -> str:
        """Let the cluster know an OSD; its uuid."""
        uuid = UUID.format(osd)
        self.osds[uuid] = {"osd": osd, "up": int(up), "in": 1, "state": ["exists", *(["new"] if new else ["up"])]}
        return uuid


@dataclass
class CephHost(FakeHost):
    """A host with systemd units and monitors' sockets; every question about the cluster is answered by `world`."""

    world: World = field(default_factory=World)
    active: set[str] = field(default_factory=set)
    failed: set[str] = field(default_factory=set)
    enabled: set[str] = field(default_factory=lambda: {"ceph.target", "ceph-mon.target", "ceph-mgr.target"})
    journal: str = ""
    smart: str = ""
    """What smartctl says of all disks."""
    mon: dict[str, Any] | None = None
    """What the monitor's admin socket says; None when it doesn't run."""
    overrides: dict[str, str] = field(default_factory=dict)
    """The options that were set through the monitor's admin socket."""

    def __post_init__(self) -> None:
        self.enabled.add("ceph-osd.target")

    def _lookup(self, argv: Sequence[str]) -> Answer:
        if argv[0] == "sh" and argv[3:4] == ["smart"]:
            return Answer("".join(f"@@ smart {path}\n{self.smart}\n" for path in argv[4:]))
        if argv[0] == ASK:
            return Answer(json.dumps(list(self._told(argv[2:]))))
        if "journalctl" in argv[min(2, len(argv) - 1)]:
            state = "failed" if argv[-1] in self.failed else "active" if argv[-1] in self.active else "inactive"
            return Answer(f"ActiveState={state}\nSubState=x\nResult=exit-code\n\n{self.journal}")
        if argv[:2] == ["systemctl", "start"]:
            return self._systemctl(["start"], argv[2:])
        if argv[:2] == ["systemctl", "stop"] and argv[2].startswith("ceph-mds@"):
            self.active.discard(argv[2])
            self.world.servers.remove(self.name)
        if argv[0] == "systemctl" and "--" in argv:
            return self._systemctl(argv[1 : argv.index("--")], argv[argv.index("--") + 1 :])
        return super()._lookup(argv)

    async def safeguard(self, argv: Sequence[str], *, stdin: bytes | None = None, **more: Any) -> Result | None:
        if argv[0] != ASK:
            return await super().safeguard(argv, stdin=stdin, **more)
        self.stdins.append(stdin or b"")
        return Result(tuple(argv), 0, self._lookup(argv).stdout, "")

    def _told(self, rounds: Sequence[str]) -> Collection[dict[str, Any]]:
        answers = []
        for text in rounds:
            commands = json.loads(text)
            for command in commands if isinstance(commands, list) else [commands]:
                if command.get("data"):
                    command["val"] = self.stdins[-1].decode()
                if command.get("to", "mon").startswith("/"):
                    status, output = (0, json.dumps(self._by_socket(command))) if self.mon else (-2, "")
                else:
                    status, output = self.world.answer(command)
                answers.append({"status": status, "output": output, "error": "no such thing" if status else ""})
        return answers

    def _by_socket(self, command):
        if command["prefix"] == "config set":
            self.overrides[command["var"]] = command["val"][0]
        if command["prefix"] == "config diff":
            return {"diff": {name: {"override": value} for name, value in self.overrides.items()}}
        if (name := command.get("var")) in {"mon_lease", "mon_election_timeout"}:
            return {name: self.overrides.get(name) or self.world.config.get(("mon", name), "5.000000")}
        return self.mon

    def _systemctl(self, words: Sequence[str], units: Sequence[str]) -> Answer:
        if "show" in words:
            loaded = sorted(self.active | self.enabled)
            names = (name for unit in units for name in (fnmatch.filter(loaded, unit) if "*" in unit else [unit]))
            return Answer("\n\n".join(map(self._unit, names)) + "\n")
        if "enable" in words:
            self.enabled |= set(units)
        if "disable" in words:
            self.enabled -= set(units)
        if "stop" in words:
            self.active -= set(units)
            for osd in self.world.osds.values():
                osd["up"] = int(osd["up"] and f"ceph-osd@{osd['osd']}.service" not in units)
        if "start" in words or "--now" in words:
            self.active = (self.active - set(units)) | (set(units) if "disable" not in words else set())
            for unit in units:
                self.started(unit)
        return Answer()

    def _unit(self, unit: str) -> str:
        state = "active" if unit in self.active else "failed" if unit in self.failed else "inactive"
        return f"Id={unit}\nActiveState={state}\nUnitFileState={'enabled' if unit in self.enabled else 'disabled'}"

    def started(self, unit: str) -> None:
        """A unit was started: the daemon does its work at once."""
        kind, _, name = unit.removesuffix(".service").partition("@")
        if kind == "ceph-mgr":
            self.world.standbys.append(name)
        if kind == "ceph-mds":
            self.world.servers.append(name)
        if kind == "ceph-osd":
            for osd in self.world.osds.values():
                if osd["osd"] == int(name):
                    osd.update({"up": 1, "state": ["exists", "up"]})

    def forget(self) -> None:
        """Start counting changes again."""
        self.ran.clear()
        self.written.clear()
        self.world.told.clear()


def changes(hosts: Collection[FakeHost]) -> list[str]:
    """Everything that was run or written."""
    return [line for host in hosts for line in [*host.ran, *host.written]]


def plain(content: str) -> File:
    """A file as it may stand on a host before meshctl came."""
    return File(content.encode())
