"""Connect Incus to OVN over TLS, and create the uplink, the overlay network and the default profile's NIC."""

import asyncio
import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, ClassVar

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role, Scope
from meshctl.errors import CommandError, HostError
from meshctl.host.base import Host
from meshctl.pki.certs import bundle, issuer_of
from meshctl.services import incus as incusapi
from meshctl.services.incus import Resource, oversized_mtu, reconnection, unavailable
from meshctl.services.network import arp
from meshctl.services.ovn_tls.switch import switching_ca
from meshctl.services.parsing import parser
from meshctl.services.tls import CA, CERTIFICATE, KEY
from meshctl.topology import Node

from . import (
    acl_ports,
    bgp,
    certificate,
    checks,
    declaring,
    default_nic,
    deleted,
    gateways,
    nb,
    rebuilding,
    sequence_number,
    uplinks,
    wanted,
)
from .checks import Answers
from .creation import ensure_network

_NEIGHBOUR_SECONDS = 2

PROJECT = "/1.0/projects/default"


@dataclass(frozen=True, slots=True)
class _Seen:
    """The current Incus configuration, networks and default profile devices.

    The configuration contains a private key, so `repr` shows only the network names.
    """

    config: Mapping[str, str]
    networks: dict[str, Resource]
    devices: dict[str, dict[str, str]]

    def __repr__(self) -> str:
        return f"_Seen({', '.join(self.networks)})"


class IncusNetworkRole(Role):
    """The role that creates and verifies the Incus networks."""

    name: ClassVar[str] = "incus_network"
    summary: ClassVar[str] = "Incus' networks on OVN: uplink and overlay, with every host as gateway chassis"
    needs: ClassVar[frozenset[str]] = frozenset({"incus", "ovn"})
    scope: ClassVar[Scope] = Scope.CLUSTER
    poll: ClassVar[float] = 0.5

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Connect Incus to OVN, then create or repair the uplink, the overlay and the default profile's NIC.

        Raises RefusedError if an existing network has the same name but a different type, or is Errored and in use.
        """
        del node
        settings, missing, seen, outdated, unnumbered, _ = await asyncio.gather(
            self._read_ovn_settings(host),
            rebuilding.find_missing(host, self.topology),
            _read_state(host),
            certificate.outdated_members(cluster),
            sequence_number.is_zero(host, self.topology),
            oversized_mtu.note_restarts(cluster),
        )
        async with switching_ca(cluster) as is_switching:
            if is_switching:
                settings = await self._read_ovn_settings(host)
            await self._hand_over_certificate(host, cluster, seen, settings, outdated)
        with cluster.harmless_part():  # The smoke test uses none of these entries.
            gone = await deleted.delete_entries(host, cluster)
        await bgp.converge(host, cluster, seen.config)
        if served := wanted.name_servers(self.topology):
            await incusapi.configure_members(host, served, "Incus' DNS server")
        if uplink := wanted.uplink(self.topology):
            await ensure_network(host, self.topology, uplink, seen.networks.get(uplink.name))
        overlay = wanted.overlay(self.topology)
        incus = self.topology.incus
        overlay_needs_declared = incus.uplink in incus.networks or incus.domain  # It needs its uplink and its zone.
        if overlay_needs_declared:
            await declaring.converge(host, cluster, seen.networks, gone)
        await ensure_network(host, self.topology, overlay, seen.networks.get(overlay.name))
        if not overlay_needs_declared:
            await declaring.converge(host, cluster, seen.networks, gone)
        await default_nic.converge(host, cluster, seen.devices)
        await deleted.unset_settings(host, cluster)
        await uplinks.apply_edits(host, cluster)
        if missing:
            await rebuilding.converge(host, self.topology)
        await acl_ports.converge(host, self.topology)
        if unnumbered:
            await sequence_number.start(host, self.topology)
        await self._gateways(host, cluster)

    async def _read_ovn_settings(self, host: Host) -> dict[str, str]:
        """Return the settings with which Incus reaches OVN. They contain the host's certificate and key."""
        cas, client, key = await asyncio.gather(_pem(host, CA), _pem(host, CERTIFICATE), _pem(host, KEY))
        return wanted.settings(self.topology, issuer_of(client, bundle(cas)) or cas, client, key)

    async def _hand_over_certificate(
        self, host: Host, cluster: Cluster, seen: _Seen, settings: dict[str, str], outdated: list[str]
    ) -> None:
        """Give Incus the host's certificate for OVN, and restart the members that use an earlier one."""
        outdated = await certificate.record_change(cluster, seen.config, settings) or outdated
        await self._connect(host, seen, settings)
        if outdated:
            async with reconnection.restarting(cluster, outdated):
                for name in outdated:
                    await certificate.restart(cluster.hosts[name])

    async def _gateways(self, host: Host, cluster: Cluster) -> None:
        if self.topology.uplink_network and (missing := await gateways.missing_members(self.topology, host)):
            async with reconnection.restarting(cluster, missing):
                await gateways.restart_members(self.topology, cluster.hosts, missing)

    async def _connect(self, host: Host, seen: _Seen, settings: Mapping[str, str]) -> None:
        """Apply the OVN connection settings through standard input, because they include a private key.

        All settings are applied at once, because Incus reconnects to OVN after each change and fails if any is missing.
        """
        if any(seen.config.get(name, "").strip() != value.strip() for name, value in settings.items()):
            argv = ["incus", "admin", "init", "--preseed"]
            preseed = json.dumps({"config": dict(settings)}).encode()
            await host.run(argv, stdin=preseed, reason="the OVN connection settings in Incus are missing or outdated")

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that the networks work on all members, that OVN has their routers, and that the uplink answers."""
        host = cluster.leader
        listed = host.query(nb.routers_command(host, self.topology), ok=None)
        started = unavailable.problems(host, wanted.all_networks(self.topology))
        seen, listing, answers, unheard, unusable, open_ports = await asyncio.gather(
            _read_state(host),
            listed,
            cluster.each(self._gateway),
            bgp.problems(cluster),
            started,
            acl_ports.problems(host, self.topology),
        )
        others = await declaring.problems(host, self.topology, seen.networks, listing)
        return [
            *checks.connection(self.topology, host.name, seen.config),
            *checks.networks(self.topology, host.name, seen.networks),
            *unusable,
            *checks.nic(self.topology, host.name, seen.devices, default_nic.NAME),
            *checks.router(self.topology, host.name, listing),
            *checks.uplink(self.topology, answers),
            *unheard,
            *others,
            *open_ports,
        ]

    async def _gateway(self, node: Node, host: Host) -> Answers:
        """Probe each gateway address through this host's uplink NIC, with ARP or neighbour discovery."""
        asked = checks.gateways(self.topology, node)
        probes = (arp.probe_addresses(host, node.uplink_nic or "", [address], _NEIGHBOUR_SECONDS) for address in asked)
        return dict(zip(asked, await asyncio.gather(*probes), strict=True))


async def _read_state(host: Host) -> _Seen:
    config, networks, devices = await asyncio.gather(
        incusapi.read(host, "/1.0", incusapi.config),
        managed_networks(host),
        incusapi.read(host, incusapi.DEFAULT_PROFILE, incusapi.devices),
    )
    return _Seen(config, networks, devices)


async def _pem(host: Host, path: str) -> str:
    content = await host.read(path)
    if content is None:
        raise HostError(host.name, f"there is no {path}", advice="The pki role creates this file.")
    return content


async def managed_networks(host: Host) -> dict[str, Resource]:
    """Return the networks that Incus manages in its default project, keyed by name.

    Listing `/1.0/networks` is slow, because Incus includes every NIC of the host and scans all instances and profiles
    for each NIC. This function finds the networks in the project's `used_by` list instead.

    Raises the same errors as `incus.read`.
    """
    found = await asyncio.gather(
        *(_read_network(host, path) for path in await incusapi.read(host, PROJECT, network_paths))
    )
    return {name: network for one in found for name, network in one.items()}


async def _read_network(host: Host, path: str) -> dict[str, Resource]:
    try:
        return await incusapi.read(host, path, lambda entry: incusapi.networks([entry]))
    except CommandError as error:
        if "not found" in error.stderr.lower():  # deleted meanwhile
            return {}
        raise


@parser
def network_paths(project: Any) -> list[str]:
    """Return the API paths of the networks in a project's `used_by` list."""
    return [path for path in project["used_by"] or () if path.startswith("/1.0/networks/")]
