"""Fake Incus projects, profiles and certificates, which reject the same changes and requests as Incus."""

import base64
import hashlib
import json
import ssl
from dataclasses import dataclass, field
from types import SimpleNamespace
from typing import Any
from urllib.parse import SplitResult, parse_qs, urlsplit

from meshctl.errors import CommandError
from meshctl.host.base import Result
from meshctl.host.fake import FakeHost

Json = Any
_AUTHORIZATION_EXTENSIONS = ["authorization_client_routing"]


@dataclass
class Tenancy(FakeHost):
    """A fake host that serves the API for projects, profiles and certificates."""

    pools: list[str] = field(default_factory=lambda: ["local", "remote"])
    projects: dict[str, Json] = field(default_factory=lambda: {"default": {"config": {}, "description": ""}})
    profiles: dict[tuple[str, str], Json] = field(
        default_factory=lambda: {("default", "default"): {"config": {}, "devices": {}, "description": ""}}
    )
    certificates: dict[str, Json] = field(default_factory=dict)
    networks: dict[tuple[str, str], Json] = field(default_factory=dict)
    """The projects' own networks, by project and name."""
    uplinks: dict[str, Json] = field(default_factory=dict)
    """The settings of the project default's networks."""
    groups: dict[str, Json] = field(default_factory=dict)
    config: dict[str, str] = field(default_factory=dict)
    instances: list[Json] = field(default_factory=list)
    guarded: list[list[str]] = field(default_factory=list)
    locked_out: bool = False
    """Whether every request is rejected, regardless of the scriptlet."""
    version: str = "7.0.2"

    def allows(self, protocol: str, client: str, thing: str, entitlement: str = "can_view") -> bool:
        """Authorize a request. Incus 7 asks the scriptlet only for the classes of clients that are routed to it."""
        trusted, scriptlet = self.certificates.get(client), self.config.get("authorization.scriptlet")
        kind = "tls-restricted" if protocol == "tls" and trusted and trusted["restricted"] else protocol
        details = SimpleNamespace(Protocol=protocol, Username=client)
        if self.version == "6.0.4":
            is_asked = bool(scriptlet)
        else:
            is_asked = self.config.get(f"authorization.client.{kind}") == "scriptlet"
        if not is_asked:
            project = thing.partition(":")[2].partition("/")[0]
            return kind != "tls-restricted" or thing.startswith("certificate:") or project in trusted["projects"]
        scope = {}
        exec(scriptlet or "def authorize(*request): return False", scope)  # noqa: S102
        return scope["authorize"](details, thing, entitlement)

    def _status(self, protocol: str, client: str, path: str) -> int:
        collection, name = path.split("/")[2:]
        return 200 if not self.locked_out and self.allows(protocol, client, f"{collection[:-1]}:{name}") else 403

    async def query(self, argv, **more):
        if argv[0] == "python3":
            return Result(tuple(argv), 0, json.dumps([self._status(*one) for one in json.loads(argv[-1])]), "")
        if list(argv[:2]) != ["incus", "query"]:
            return await super().query(argv, **more)
        self.queried.append(" ".join(argv))
        if argv[-1] == "/internal/sql":
            return Result(tuple(argv), 0, json.dumps({"Results": [{"rows": None}]}), "")
        return Result(tuple(argv), 0, json.dumps(self._get(urlsplit(argv[2])), sort_keys=True), "")

    async def safeguard(self, argv, **more):
        """Run a command that makes a temporary change."""
        if argv[0] == "incus":
            await self.run(argv, reason="for a moment")
            self.ran.pop()
        self.guarded.append(argv)
        return Result(tuple(argv), 0, "", "")

    async def run(self, argv, *, reason, **more):
        assert reason
        if list(argv[:3]) == ["incus", "network", "set"]:
            self.uplinks.setdefault(argv[3], {}).update(one.split("=") for one in argv[4:])
            return Result(tuple(argv), 0, "", "")
        if argv[0] == "perl":  # The body of a confidential request follows the script on standard input.
            method, path, body = argv[2], argv[3], json.loads(more["stdin"].splitlines()[-1])
        else:
            method, path, body = argv[4], argv[-1], json.loads(argv[6]) if "-d" in argv else {}
        url = urlsplit(path)
        self.ran.append(f"{method} {path}")
        try:
            self._change(method, url.path.split("/")[2:], parse_qs(url.query).get("project", ["default"])[0], body)
        except ValueError as no:
            raise CommandError(self.name, argv, 1, f"Error: {no}") from no
        return Result(tuple(argv), 0, "", "")

    def _get(self, url: SplitResult) -> Json:  # noqa: PLR0911  (one per collection)
        path = url.path
        if path == "/1.0/networks":
            (own,) = parse_qs(url.query)["project"]
            assert own in self.projects
            if own == "default":
                return [{"name": name, "config": config} for name, config in self.uplinks.items()]
            known = {"managed": True, "status": "Created", "locations": [], "used_by": []}
            return [{**known, "name": name, **one} for (project, name), one in self.networks.items() if project == own]
        if path == "/1.0":
            extensions = [] if self.version == "6.0.4" else _AUTHORIZATION_EXTENSIONS
            return {
                "config": self.config,
                "environment": {"server_version": self.version},
                "api_extensions": extensions,
            }
        if path == "/1.0/storage-pools":
            return [
                {"name": name, "driver": "dir", "status": "Created", "locations": [], "config": {}, "used_by": []}
                for name in self.pools
            ]
        if path in (named := {"/1.0/projects": self.projects, "/1.0/cluster/groups": self.groups}):
            return [{"name": name, **one} for name, one in named[path].items()]
        if path.startswith("/1.0/projects/"):
            return self.projects[path.removeprefix("/1.0/projects/")]
        if path == "/1.0/instances":
            return self.instances
        if path.startswith("/1.0/profiles/"):
            return self.profiles[parse_qs(url.query)["project"][0], path.removeprefix("/1.0/profiles/")]
        if path == "/1.0/profiles":
            return [{"project": project, "name": name, **one} for (project, name), one in self.profiles.items()]
        return [
            {
                "fingerprint": name,
                **one,
                "projects": [each for each in self.projects if each in (one["projects"] or ())],
            }
            for name, one in self.certificates.items()
        ]

    def _change(self, method: str, path: list[str], project: str, body: Json) -> None:  # noqa: C901, PLR0912  (one per request)
        match method, path:
            case "POST" | "PUT", ["cluster", "groups", *name]:
                self.groups[name[0] if name else body["name"]] = {**body, "members": body["members"][::-1]}
            case "POST", ["projects"]:
                assert all(body["config"].values())
                self.projects[body["name"]] = {"config": body["config"], "description": ""}
                self.profiles[body["name"], "default"] = {"config": {}, "devices": {}, "description": ""}
            case "PUT", ["projects", name]:
                assert all(body["config"].values()), "an empty restriction is none"
                self._check_restrictions(body["config"], self.profiles[name, "default"]["devices"])
                self.projects[name] = body
            case "PUT", ["profiles", name]:
                self._check_restrictions(self.projects[project]["config"], body["devices"])
                self.profiles[project, name] = body
            case "PATCH", ["profiles", name]:
                for part in ("config", "devices"):
                    self.profiles[project, name][part] |= body.get(part, {})
            case "POST", ["profiles"]:
                self.profiles[project, body["name"]] = {"description": "", **body}
            case "PATCH", []:
                if self.version == "6.0.4" and any(key.startswith("authorization.client.") for key in body["config"]):
                    raise ValueError("unknown key")
                self.config |= body["config"]
            case "POST", ["networks"]:
                config = self.projects[project]["config"]
                if body["config"]["network"] not in config["restricted.networks.uplinks"].split(","):
                    raise ValueError("Uplink network not allowed in project")
                self.networks[project, body["name"]] = body
            case "PATCH", ["networks", name]:
                self.networks[project, name]["config"] |= body["config"]
            case "POST", ["certificates"]:
                der = base64.b64decode(body["certificate"])
                self.certificates[hashlib.sha256(der).hexdigest()] = {
                    **body,
                    "certificate": ssl.DER_cert_to_PEM_cert(der),
                }
            case "PATCH", ["certificates", name]:
                self.certificates[name] |= body
            case "DELETE", ["certificates", name]:
                del self.certificates[name]
            case _:
                raise AssertionError(method, path)

    def _check_restrictions(self, config: Json, devices: Json) -> None:
        """Check the project's restrictions, as checkRestrictions in Incus does."""
        allowed = config.get("restricted.networks.access", "")
        for one in devices.values():
            if one["type"] == "nic" and (
                config.get("restricted.devices.nic") == "block"
                or (allowed and one["network"] not in allowed.split(","))
            ):
                raise ValueError("Network not allowed in project")
            if one["type"] == "disk" and "pool" not in one and not allows_host_path(config, one["source"]):
                raise ValueError("Disk source path not allowed")


def allows_host_path(config: Json, source: str) -> bool:
    """Return whether a project with these settings may attach a path of the host. An empty list allows every path."""
    if config.get("restricted") != "true":
        return True
    parents = config.get("restricted.devices.disk.paths", "").split(",")
    return config.get("restricted.devices.disk") == "allow" and any(
        f"{source}/".startswith(f"{one}/") for one in parents
    )
