"""A fake store of images."""

import hashlib
import json
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import parse_qs, unquote, urlsplit

from meshctl.errors import CommandError
from meshctl.host.base import Result
from meshctl.host.fake import FakeHost


@dataclass
class Store(FakeHost):
    """Incus' images, as 6.0.4 keeps them; whatever is asked of a server is there."""

    config: dict[str, str] = field(default_factory=dict)
    images: dict[tuple[str, str], dict[str, Any]] = field(default_factory=dict)
    """By project and fingerprint."""
    busy: bool = False
    """A member doesn't take its copy in time."""

    async def query(self, argv, **more):
        self.queried.append(" ".join(argv))
        answer = {"config": self.config} if argv[2] == "/1.0" else list(self.images.values())
        return Result(tuple(argv), 0, json.dumps(answer, sort_keys=True), "")

    async def run(self, argv, *, reason, stdin=None, **more):
        assert reason
        if argv[0] == "sh":
            self.ran.append("import")
            assert int(argv[5]) <= len(stdin)
            self.add(argv[4], hashlib.sha256(stdin).hexdigest())
            return Result(tuple(argv), 0, "", "")
        url, body = urlsplit(argv[-1]), json.loads(argv[argv.index("-d") + 1]) if "-d" in argv else {}
        method, path, project = argv[argv.index("-X") + 1], url.path, parse_qs(url.query).get("project", [""])[0]
        self.ran.append(f"{method} {path}")
        try:
            self.change(method, path.split("/")[2:], project, body)
        except ValueError as no:
            if 1 not in more.get("ok", (0,)):
                raise CommandError(self.name, argv, 1, f"Error: {no}") from no
            return Result(tuple(argv), 1, "", f"Error: {no}")
        return Result(tuple(argv), 0, "", "")

    def change(self, method: str, path: list[str], project: str, body: dict[str, Any]) -> None:
        match method, path:
            case "PATCH", []:
                self.config |= body["config"]
            case "POST", ["images"]:
                self.fetch(project, body)
            case "DELETE", ["images", fingerprint]:
                del self.images[project, fingerprint]
            case "PATCH", ["images", fingerprint]:
                self.images[project, fingerprint] |= body
            case "DELETE", ["images", "aliases", name]:
                self.unname(project, unquote(name))
            case "POST", ["images", "aliases"]:
                self.call(project, body["name"], body)
            case "PUT", ["images", "aliases", name]:
                self.unname(project, unquote(name))
                self.call(project, unquote(name), body)
            case _:
                raise AssertionError(method, path)

    def fetch(self, project: str, body: dict[str, Any]) -> None:
        """Two names of one image on a server lead to the same one here."""
        fingerprint = hashlib.sha256(body["source"]["alias"].partition("/")[0].encode()).hexdigest()
        if (project, fingerprint) not in self.images:
            self.add(project, fingerprint, auto_update=body["auto_update"])
        for one in body["aliases"] or self.images[project, fingerprint]["aliases"]:
            if (project, one["name"]) in self.names():
                raise ValueError(f"Alias already exists: {one['name']}")
            self.call(project, one["name"], {**one, "target": fingerprint})
        if self.busy:
            raise ValueError("Failed syncing image between servers: timeout")

    def unname(self, project: str, name: str) -> None:
        for (of, _), image in self.images.items():
            image["aliases"] = [one for one in image["aliases"] if (of, one["name"]) != (project, name)]

    def add(self, project: str, fingerprint: str, *, cached: bool = False, auto_update: bool = False) -> None:
        image = {"project": project, "fingerprint": fingerprint, "cached": cached, "auto_update": auto_update}
        self.images[project, fingerprint] = {**image, "aliases": []}

    def call(self, project: str, name: str, body: dict[str, Any]) -> None:
        self.images[project, body["target"]]["aliases"].append({"name": name, "description": body["description"]})

    def names(self) -> dict[tuple[str, str], str]:
        return {
            (project, one["name"]): fingerprint
            for (project, fingerprint), image in self.images.items()
            for one in image["aliases"]
        }
