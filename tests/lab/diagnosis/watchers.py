"""Debian's Prometheus and Alertmanager with meshctl's configuration, for three hosts in one network namespace."""

import asyncio
import json
import re
import subprocess
import threading
from contextlib import ExitStack

from meshctl.agent.exporter.server import Exporter
from meshctl.agent.system import System
from meshctl.lab.image.build import ensure
from meshctl.roles.monitoring import files
from tests.lab.fetched import fetch

WITH_OWN_SHARE = ("unshare", "--mount", "sh", "-c", 'mount --bind "$0" /usr/share && exec "$@"')
"""Debian's Alertmanager reads its templates from a fixed path, which only this process sees replaced."""


def unpack(directory, *packages):
    """Unpack Debian's packages, and return the directory with their programs."""
    for package in fetch(asyncio.run(ensure("full", print)) / "rootfs", directory / "apt", *packages):
        subprocess.run(["dpkg-deb", "-x", package, directory], check=True)
    return directory / "usr/bin"


class IdleExporter(Exporter):
    """An exporter that delivers notifications, but has no daemons to report on."""

    def metrics(self):
        return "# no metrics\n"


class Watcher:
    """The monitoring services of one host. Their data outlasts `stop`."""

    def __init__(self, topology, node, programs, directory):
        self._programs, self._directory, self._running = programs, directory, ExitStack()
        self._secrets = {f"{name}.url": channel.url for name, channel in topology.monitoring.channels.items()}
        for service in files.services(topology, node).values():
            for path, file in service.items():
                self._path(path).parent.mkdir(parents=True, exist_ok=True)
                self._path(path).write_bytes(file.content)

    def _path(self, path):
        return self._directory / path.lstrip("/")

    def start(self):
        settings = json.loads(self._path(f"{files.FOLDER}/exporter/settings.json").read_text())
        exporter = self._running.enter_context(IdleExporter(System(), settings, self._secrets))
        threading.Thread(target=exporter.serve_forever, daemon=True).start()
        self._running.callback(exporter.shutdown)
        for service in ("alertmanager", "prometheus"):
            log = self._running.enter_context(self._path(f"{service}.log").open("a"))
            process = self._running.enter_context(subprocess.Popen(self._command(service), stderr=log))
            self._running.callback(process.kill)

    def stop(self):
        self._running.close()

    def _command(self, service):
        unit = self._path(f"/etc/systemd/system/{files.unit(service)}").read_text().replace("\\\n", "")
        program, *options = re.search("ExecStart=/usr/bin/(.*)", unit)[1].split()
        options = [option.replace("=/", f"={self._directory}/") for option in options]
        return [*WITH_OWN_SHARE, self._programs.with_name("share"), self._programs / program, *options]
