"""List the cluster's instances with their hosts, states and configured addresses."""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from datetime import datetime
from ipaddress import ip_address
from typing import Any

from meshctl.agent.names import fixed_addresses
from meshctl.contract.activity import Activity, Instance, answers
from meshctl.contract.cluster import Cluster
from meshctl.services import incus as incusapi
from meshctl.services.parsing import parser

STATES = "/1.0/instances?recursion=1&all-projects=true"
_MOST_ADDRESSES = 4


async def list_instances(cluster: Cluster) -> tuple[Instance, ...]:
    """Return all instances of the cluster.

    Every member is queried, because any member may be down and a reinstalled host reports no instances.
    """
    return max(await answers(cluster, lambda _node, host: incusapi.read(host, STATES, parse_instances)), key=len)


@parser
def parse_instances(data: Any) -> tuple[Instance, ...]:
    """Parse the instance list that the API returns for `STATES`.

    An instance on an offline member has the status Error and no configuration, although it may still be running.
    """
    return tuple(map(_instance, data))


def _instance(entry: Mapping[str, Any]) -> Instance:
    config = entry.get("expanded_config") or {}
    nics = {name: one for name, one in (entry.get("expanded_devices") or {}).items() if one.get("type") == "nic"}
    macs = (nic.get("hwaddr") or config.get(f"volatile.{name}.hwaddr", "") for name, nic in nics.items())
    addresses = fixed_addresses(config)
    for name, nic in nics.items():
        addresses += [nic.get("ipv4.address", ""), nic.get("ipv6.address", "")]
        addresses += config.get(f"volatile.{name}.last_state.ip_addresses", "").split(",")
    return Instance(
        entry["location"],
        entry["project"],
        entry["name"],
        entry["status"].lower() if entry["config"] else "unknown",
        is_virtual_machine=entry.get("type") == "virtual-machine",
        created=datetime.fromisoformat(entry["created_at"]) if entry.get("created_at") else None,
        macs=tuple(mac.lower() for mac in macs if mac),
        addresses=valid_addresses(addresses),
    )


def valid_addresses(words: Iterable[str]) -> tuple[str, ...]:
    """Return the first few of the words that are IP addresses, beginning with IPv4. An instance can report any text."""
    addresses = []
    for word in words:
        with suppress(ValueError):  # A NIC's address may also be empty or "none".
            addresses.append(ip_address(word.partition("%")[0].strip()))
    return tuple(map(str, sorted(dict.fromkeys(addresses), key=lambda address: address.version)))[:_MOST_ADDRESSES]


ACTIVITY = Activity(subject="instances", look=list_instances)
