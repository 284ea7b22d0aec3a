"""The role that runs exporters on all hosts, and Prometheus and Alertmanager on the first three hosts."""

import asyncio
import json
import re
from typing import ClassVar

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.errors import CommandError, RefusedError
from meshctl.host.base import File, Files, Host, text
from meshctl.host.managed import HEADER
from meshctl.services.apt import software
from meshctl.services.apt.distributions import MONITORING, ZABBIX
from meshctl.services.secret_files import read_secret
from meshctl.services.systemd import agent, resident
from meshctl.services.systemd.removal import present_anywhere
from meshctl.services.systemd.units import units
from meshctl.topology import Node
from meshctl.topology.duties import watchers
from meshctl.topology.monitoring import ALERTMANAGER, PROMETHEUS, Endpoint, Mail, Matrix

from . import files
from .api import failing_rules, peers, query_service, request, unscraped_hosts
from .removal import keep_only

_PRESET = text(f"# {HEADER}\n" + "".join(f"disable {package}.service\n" for package in (*MONITORING, *ZABBIX)))
"""A systemd preset that disables the packaged units, which would listen on all addresses.

Units that were installed earlier are not affected.
"""


class MonitoringRole(Role):
    """A role that sets up monitoring, or removes it if the topology has no `monitoring` section."""

    name: ClassVar[str] = "monitoring"
    summary: ClassVar[str] = "monitors the cluster and sends an alert when something is wrong"
    needs: ClassVar[frozenset[str]] = frozenset({"agent", "ovn", "ceph_mon"})
    poll: ClassVar[float] = 1.0

    def is_in_topology(self) -> bool:
        """Return whether the topology has a `monitoring` section."""
        return self.topology.monitoring is not None

    async def has_other_work(self, cluster: Cluster) -> bool:
        """Return whether a host still has monitoring services."""
        return await present_anywhere(cluster, files.FOLDER, files.PRESET)

    def render(self, node: Node) -> Files:
        """Return all monitoring files for a node, except those that contain passwords or tokens."""
        return {path: file for own in files.services(self.topology, node).values() for path, file in own.items()}

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Install the packages, start or restart new and changed services, and remove unwanted services."""
        wanted = files.services(self.topology, node)
        if wanted:
            wanted["exporter"] = {**wanted["exporter"], files.SECRETS: self._secrets(node)}
            if "zabbix" in wanted:
                wanted["zabbix"] = {**wanted["zabbix"], **self._psk(node)}
            await self._install(node, host, cluster, ZABBIX if "zabbix" in wanted else ())
        for name, own in wanted.items():
            await resident.keep_running(host, files.unit(name), own)
        await keep_only(host, wanted, reason="the topology no longer configures this monitoring service")
        await agent.delete_obsolete(host)

    def _secrets(self, node: Node) -> File:
        """Return the file with the channels' credentials and URLs. Raises RefusedError if a secret file is invalid."""
        section, found = self.topology.monitoring, {}
        for name, one in section.channels.items() if section and node in watchers(self.topology) else ():
            if one.secret:
                found[name] = read_secret(self.topology, node, f"monitoring.{name}.secret", one.secret)
            if not isinstance(one, Mail):
                found[f"{name}.url"] = one.url or self._url_in_file(node, name, one)
        return text(json.dumps(found), mode=0o600, secret=True)

    def _url_in_file(self, node: Node, name: str, channel: Endpoint | Matrix) -> str:
        key, file = f"monitoring.{name}.url_file", getattr(channel, "url_file", "")
        url = read_secret(self.topology, node, key, file)
        if not re.fullmatch(r"https?://[A-Za-z0-9._:\[\]-]+(/\S*)?", url):
            advice = "The file must contain only a URL, such as https://ntfy.example.net/TOPIC."
            raise RefusedError(node.name, f"{key}: {file} does not contain an HTTP address", advice=advice)
        return url

    def _psk(self, node: Node) -> Files:
        section = self.topology.monitoring
        if not (section and section.zabbix and (file := section.zabbix.secret)):
            return {}
        key = read_secret(self.topology, node, "monitoring.zabbix.secret", file)
        if not re.fullmatch("([0-9a-fA-F]{2}){16,256}", key):
            what = f"monitoring.zabbix.secret: {file} does not contain a key of 32 to 512 hexadecimal digits"
            raise RefusedError(
                node.name, what, advice="Create a key with `openssl rand -hex 32`, and set it on the Zabbix server too."
            )
        return {files.PSK: text(key, mode=0o640, group="zabbix", secret=True)}

    async def _install(self, node: Node, host: Host, cluster: Cluster, more: tuple[str, ...]) -> None:
        packages = (MONITORING if node in watchers(self.topology) else MONITORING[:1]) + more
        await software.install_for_section(host, cluster, "monitoring", packages, first={files.PRESET: _PRESET})

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that all monitoring services are running and connected.

        Each Prometheus must scrape every host and evaluate its rules, and each Alertmanager must see all its peers.
        """
        faults = await cluster.each(self._faults) if self.topology.monitoring else {}
        command, advice = (
            "systemctl status 'meshctl-*'",
            bootstrap_first("Run bootstrap to start the stopped services."),
        )
        return [
            Problem(
                name,
                "monitoring is not fully working",
                "all monitoring services running and connected",
                "; ".join(seen),
                command,
                advice,
            )
            for name, seen in faults.items()
            if seen
        ]

    async def _faults(self, node: Node, host: Host) -> list[str]:
        watching = watchers(self.topology)
        seen = await units(host, *map(files.unit, files.names(self.topology, node)))
        if (idle := [f"{one.name} is {one.state}" for one in seen.values() if not one.active]) or node not in watching:
            return idle
        try:
            silent, broken, known = await asyncio.gather(
                query_service(host, request(node, PROMETHEUS, "/api/v1/targets"), unscraped_hosts),
                query_service(host, request(node, PROMETHEUS, "/api/v1/rules"), failing_rules),
                query_service(host, request(node, ALERTMANAGER, "/api/v2/status"), peers),
            )
        except CommandError as error:
            return [error.message]
        apart = [f"Alertmanager sees only {len(known)} of {len(watching)} peers"] if len(known) < len(watching) else []
        return [*silent, *broken, *apart]
