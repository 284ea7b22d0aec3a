"""Check whether an instance accepts connections on the port that the topology configures for it.

The check runs on the instance's host and bypasses the network's ACLs, so it shows only that the service is up.
"""

import asyncio
from ipaddress import ip_address
from pathlib import Path
from typing import Any

from meshctl.agent import syn_probe
from meshctl.contract.cluster import Cluster
from meshctl.host.base import Host, Result
from meshctl.services import incus as incusapi
from meshctl.topology.instance_resources import routers
from meshctl.topology.instances import Entry

Json = Any
_SYN_PROBE = Path(syn_probe.__file__).read_bytes()


async def why_closed(cluster: Cluster, entry: Entry) -> str:
    """Return why the instance's port accepts no connection, or "" if it does on any address."""
    instance, state = await asyncio.gather(
        incusapi.read(cluster.leader, entry.path(), dict), incusapi.read(cluster.leader, entry.path("/state"), dict)
    )
    if state["status"] != "Running":
        return f"the instance is {state['status'].lower()}"
    host = cluster.member(instance["location"])
    if instance["type"] == "container":
        probes = {address: _connect(host, state["pid"], address, entry) for address in _addresses(state)}
    else:
        targets = _machine_targets(cluster, entry, instance, state)
        probes = {address: _send_syn(host, [*words, address], entry) for address, words in targets.items()}
    results = dict(zip(probes, await asyncio.gather(*probes.values()), strict=True))
    if any(result.ok for result in results.values()):
        return ""
    reasons = (f"{address}: {one.stderr.rpartition(': ')[2].strip() or 'no reply'}" for address, one in results.items())
    return "; ".join(reasons) or "Incus knows no address of the instance"


def _addresses(state: Json, mac: str = "") -> list[str]:
    """Return the global addresses of all interfaces, or of those with the given MAC address."""
    nics = (nic for nic in (state["network"] or {}).values() if mac in {"", nic["hwaddr"]})
    return [one["address"] for nic in nics for one in nic["addresses"] or () if one["scope"] == "global"]


def _machine_targets(cluster: Cluster, entry: Entry, instance: Json, state: Json) -> dict[str, list[str]]:
    """Return the tap device, MAC address and a source address for each address of a virtual machine.

    The guest must have a route to the source, which is the network's router or else the host.
    """
    config, node, targets = instance["config"], cluster.topology.node(instance["location"]), {}
    for name, device in instance["expanded_devices"].items():
        if device["type"] != "nic" or not (tap := config.get(f"volatile.{name}.host_name")):
            continue
        mac, nic = device.get("hwaddr") or config.get(f"volatile.{name}.hwaddr", ""), entry.section.networks.get(name)
        sources = {one.version: one for one in (node.loopback, node.management_address) if one}
        sources |= {one.version: one.ip for one in routers(cluster.topology, entry, device.get("network", "")).values()}
        for address in (*map(ip_address, _addresses(state, mac.lower())), *(nic.addresses if nic else ())):
            if source := sources.get(address.version):
                targets[str(address)] = [tap, mac, str(source)]
    return targets


async def _connect(host: Host, pid: int, address: str, entry: Entry) -> Result:
    """Connect from the container's network namespace, without running any of the container's programs."""
    limit = ["timeout", "--preserve-status", host.patience(2)]  # Status 124 would mean that the query timed out.
    connect = ["bash", "-c", ': <"/dev/tcp/$1/$2"', "bash", address, str(entry.section.port)]
    return await host.query(["nsenter", "-n", "-t", str(pid), *limit, *connect], ok=None)


async def _send_syn(host: Host, words: list[str], entry: Entry) -> Result:
    return await host.query(["python3", "-IS", "-", *words, str(entry.section.port)], stdin=_SYN_PROBE, ok=None)
