"""A cluster of one host without guests, whose worker runs on this machine and writes to a real REST server."""

import asyncio
import errno
import json
import socket
import subprocess
from contextlib import contextmanager
from dataclasses import dataclass, field, replace

from meshctl.backup.envelope import Envelope
from meshctl.backup.operations.to_repository import BackupToRepository
from meshctl.backup.repository import workers
from meshctl.backup.repository.access import Access
from meshctl.engine.discovery import roles_of
from meshctl.host import local
from meshctl.host.base import Result
from meshctl.host.fake import FakeHost
from meshctl.operations.operation import Session
from meshctl.services.ceph import ASK
from tests.clusters import cluster_of
from tests.lab.guests import wait_for
from tests.roles import golden


def _is_listening(port):
    with socket.socket() as client:
        return not client.connect_ex(("127.0.0.1", port))


@contextmanager
def rest_server(directory, *options, prefix=()):
    """Serve a directory with rclone, and yield the location of its subdirectory `repository`."""
    with socket.create_server(("127.0.0.1", 0)) as unused:
        port = unused.getsockname()[1]
    argv = ["rclone", "serve", "restic", f"--addr=127.0.0.1:{port}", "--config=/dev/null", "--cache-objects=false"]
    with subprocess.Popen([*prefix, *argv, *options, directory], stderr=subprocess.DEVNULL) as server:
        try:
            wait_for("the REST server", lambda: _is_listening(port), 60)
            yield f"rest:http://127.0.0.1:{port}/repository"
        finally:
            server.kill()


@dataclass
class BackupHost(FakeHost):
    """A host with Ceph's config-key store, and an Incus that has no objects."""

    store: dict = field(default_factory=dict)

    def __post_init__(self):
        self.on("*").on("incus query *", "[]").on("dpkg-query *", "installed")
        self.on("*/internal/sql*", json.dumps({"Results": [{"rows": []}]}))

    def converse(self, argv, requests):
        return local.converse(workers._command(on_host=False), requests)

    async def query(self, argv, **options):
        return self._ask_ceph(argv, None) if argv[0] == ASK else await super().query(argv, **options)

    async def safeguard(self, argv, *, stdin=None, **options):
        return self._ask_ceph(argv, stdin)

    def _ask_ceph(self, argv, value):
        command, answer = json.loads(argv[2]), {"status": 0, "output": "", "error": ""}
        key = command.get("key", "")
        if command["prefix"] == "config-key set":
            self.store[key] = value.decode()
        elif command["prefix"] == "config-key dump":
            answer["output"] = json.dumps({name: text for name, text in self.store.items() if name.startswith(key)})
        elif command["prefix"] == "df":
            answer["output"] = json.dumps({"pools": []})
        elif key in self.store:
            answer["output"] = self.store[key]
        else:
            answer["status"] = -errno.ENOENT
        return Result(tuple(argv), 0, json.dumps([answer]), "")


@dataclass
class BackupCluster:
    location: str
    seal: object
    host: BackupHost = field(default_factory=BackupHost)

    def back_up(self, **settings):
        """Run the operation of `meshctl backup`, and return its report."""
        triangle = golden.topology("triangle")
        cluster = cluster_of(replace(triangle, nodes=triangle.nodes[:1]), [self.host])
        incus = [role for role in roles_of(triangle) if role.name == "incus"]
        operation = BackupToRepository(Access(self.location), Envelope(self.seal), **settings)
        return asyncio.run(operation.run(Session(cluster, incus, [].append)))
