"""Find the networks, ACLs and DNS zones that are not in the topology, for `meshctl import`."""

import asyncio
from functools import partial
from typing import Any
from urllib.parse import quote

from meshctl.agent.names import is_published
from meshctl.contract.cluster import Cluster
from meshctl.contract.existing import Existing, Inventory, Omission, together
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus import Resource, importable
from meshctl.services.incus.resources import Declared
from meshctl.topology import Topology, endpoint
from meshctl.topology.acls import DHCP_ACL
from meshctl.topology.domain import all_zones, transfer_listener
from meshctl.topology.networks import AclSection, ZoneSection

from . import definitions, describing, dns, existing_entries, wanted

Json = Any
_CHOSEN = ("ipv4.address", "ipv4.nat", "ipv6.address", "ipv6.nat", dns.KEY, *describing.OF_MEMBERS.values())
"""The settings that a network has even if they were never configured."""


async def importable_networks(cluster: Cluster) -> Inventory:
    """Return the networks, ACLs and DNS zones that are not in the topology file."""
    topology, host = cluster.topology, cluster.leader
    config, networks, acls, zones = await asyncio.gather(
        incusapi.read(host, "/1.0", incusapi.config),
        incusapi.read(host, incusapi.NETWORKS, incusapi.networks),
        existing_entries.read_collection(host, "/1.0/network-acls"),
        existing_entries.read_collection(host, "/1.0/network-zones"),
    )
    return together(
        [
            _transfers(topology, config.get("core.dns_address", "")),
            *(_acl(one) for one in acls if one["name"] not in {*topology.incus.acls, DHCP_ACL}),
            *await asyncio.gather(*(_zone(host, topology, one) for one in zones)),
            *await asyncio.gather(*(_network(host, topology, one) for one in networks.values())),
            await existing_entries.importable_entries(host, topology, networks.values()),
        ]
    )


def _transfers(topology: Topology, served: str) -> Inventory:
    """Convert the Incus setting `core.dns_address` to the topology key `incus.zone_transfers`.

    The conversion is possible only if Incus serves DNS on the host's loopback address.
    """
    if not served or transfer_listener(topology, topology.nodes[0]):
        return Inventory()
    port = served.rpartition(":")[2]
    if port.isdigit() and served == endpoint(topology.nodes[0].loopback, int(port)):
        return Inventory({("incus", "zone_transfers"): int(port)})
    return Inventory(omitted=(Omission("core.dns_address of Incus", "the topology supports only loopbacks"),))


def _acl(entry: Json) -> Inventory:
    def declare(section: Json) -> Declared:
        return definitions.acl(entry["name"], AclSection.model_validate(section))

    return importable.unchanged(("incus", "acls", entry["name"]), describing.acl(entry), entry, declare)


async def _zone(host: Host, topology: Topology, entry: Json) -> Inventory:
    """Return the topology entries for a DNS zone and its manually added records."""
    name, found = entry["name"], []
    path, thing, configured = ("incus", "zones", name), f"the DNS zone {name}", all_zones(topology).get(name)
    if configured is None:
        config = importable.user_settings(entry["config"])
        shown = importable.settings(importable.open_settings(config))
        omitted = (
            *importable.secrets(thing, config),
            *importable.omitted_description(thing, entry.get("description", "")),
        )
        found.append(Inventory({path: {"config": shown} if shown else {}}, omitted))
    known = (configured or ZoneSection()).records
    for one in await existing_entries.read_collection(host, f"/1.0/network-zones/{quote(name)}/records"):
        if one["name"] not in known and not is_published(one):
            where, declare = (*path, "records", one["name"]), partial(definitions.record, name, one["name"])
            found.append(importable.unchanged(where, describing.record(one), one, declare))
    return together(found)


async def _network(host: Host, topology: Topology, there: Resource) -> Inventory:
    """Return the topology entry for a network, without its forwards, load balancers and peerings."""
    thing = f"the network {there.name}"
    named = {
        one.name: one
        for one in (wanted.overlay(topology), wanted.uplink(topology), *definitions.networks(topology))
        if one
    }
    if configured := named.get(there.name):
        return Inventory(
            omitted=tuple(
                importable.omitted_settings(thing, there.config, {*configured.config, *configured.once, *_CHOSEN})
            )
        )
    if there.kind not in describing.KINDS:
        return Inventory(omitted=(Omission(thing, f"the topology does not support networks of type {there.kind}"),))
    if there.status != incusapi.CREATED:
        return Inventory(omitted=(Omission(thing, f"its status is {there.status}"),))
    section = describing.network(topology, there, await _nics(host, there))
    omitted = (
        *importable.secrets(thing, importable.user_settings(there.config)),
        *importable.omitted_description(thing, there.description),
    )
    return Inventory({("incus", "networks", there.name): section}, omitted)


async def _nics(host: Host, there: Resource) -> dict[str, str]:
    """Return the NIC that the network uses on each member."""
    key = describing.OF_MEMBERS.get(there.kind, "")
    members = sorted(there.locations) if key else []
    paths = (f"/1.0/networks/{quote(there.name)}?target={quote(member)}" for member in members)
    configs = await asyncio.gather(*(incusapi.read(host, path, incusapi.config) for path in paths))
    return {member: config.get(key, "") for member, config in zip(members, configs, strict=True)}


EXISTING = Existing(look=importable_networks)
