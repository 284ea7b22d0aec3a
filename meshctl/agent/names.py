"""Write the addresses of this host's instances into the DNS zone, for the networks in which Incus does not know them.

Incus fills a zone only from its own leases. It has none in the LAN, and cannot collect those of a bridge while a member
is down. The record of a stopped instance is kept, so that its name still resolves while it moves to another host.
"""

import json
import logging
from collections.abc import Collection, Mapping
from ipaddress import ip_address, ip_interface
from typing import Any
from urllib.parse import quote

from .instances import moving
from .instances.inventory import NIC, Instance, Inventory
from .system import ANSWER, System

PUBLISHED = "user.meshctl.published"
"""The key that marks a record as written by this program. All other records belong to the owner."""

_POLL, _TTL = 10, 60
GRACE = 180
"""The seconds for which a record keeps the addresses of an IP version that its instance no longer reports.

An instance that starts or stops has only one version for a moment, and resolvers would cache the empty answer.
"""
_MOST_ADDRESSES = 4
"""The limit for each IP version. An instance chooses its addresses, and Incus sends the whole zone in one message."""

_log = logging.getLogger(__name__)


def macs_outside_ovn(inventory: Inventory, instance: Instance) -> set[str]:
    """Return the MAC addresses of an instance's NICs that are not on an OVN network."""
    macs = set()
    for name, device in instance.devices.items():
        if device.kind == NIC and (instance.project, device.settings.get("network")) not in inventory.ovn_networks:
            macs.add((device.settings.get("hwaddr") or instance.mac_address(name)).lower())
    return macs


def reported_addresses(state: Mapping[str, Any], macs: Collection[str]) -> list[str]:
    """Return the global addresses that a running instance has on the interfaces with these MAC addresses."""
    interfaces = (one for one in (state["network"] or {}).values() if one["hwaddr"] and one["hwaddr"].lower() in macs)
    return [found["address"] for one in interfaces for found in one["addresses"] or () if found["scope"] == "global"]


def fixed_addresses(config: Mapping[str, str]) -> list[str]:
    """Return the fixed addresses that meshctl has given to cloud-init. The owner's own configuration yields none."""
    try:
        interfaces = json.loads(config.get("cloud-init.network-config", ""))["ethernets"].values()
        return [str(ip_interface(address).ip) for one in interfaces for address in one.get("addresses", ())]
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError):
        return []


def record_entries(addresses: Collection[str]) -> list[dict[str, Any]]:
    """Return the entries of an instance's record. Raises ValueError if one of the addresses is malformed."""
    if any("%" in address for address in addresses):  # Python accepts any text as the zone ID of an IPv6 address.
        raise ValueError("it reports a global address with a zone ID")
    parsed = {ip_address(address) for address in addresses}
    entries = []
    for version, kind in ((4, "A"), (6, "AAAA")):
        lowest = sorted((one for one in parsed if one.version == version), key=int)[:_MOST_ADDRESSES]
        entries += [{"type": kind, "ttl": _TTL, "value": str(one)} for one in lowest]
    return entries


def is_published(record: Mapping[str, Any]) -> bool:
    """Return whether this program has written a record, and may therefore change or delete it."""
    return PUBLISHED in (record["config"] or {})


class Publisher:
    """The records of the instances on the host `host`."""

    def __init__(self, system: System, host: str, zone: str) -> None:
        self._system, self._host = system, host
        self._path = f"/1.0/network-zones/{zone}/records"
        self._missing_since: dict[str, float] = {}

    def check(self) -> None:
        """Update the records of the running instances of this host, and delete the records without an instance.

        The records are read first, so that the record of an instance which is created meanwhile is not deleted.
        """
        records = {one["name"]: one for one in self._read(f"{self._path}?recursion=1") or ()}
        inventory = moving.read_inventory(self._system)
        macs = {one.name: macs_outside_ovn(inventory, one) for one in inventory.instances if one.project == "default"}
        own = [one for one in inventory.on(self._host) if one.project == "default" and one.running and macs[one.name]]
        names = {one.name for one in own}
        self._missing_since = {name: since for name, since in self._missing_since.items() if name in names}
        for instance in own:
            try:
                self._publish(instance, macs[instance.name], records.get(instance.name))
            except (OSError, ValueError) as error:
                _log.warning("the name of %s is not updated: %s", instance, error)
        for name, record in records.items():
            if is_published(record) and not macs.get(name):
                _log.warning("deleting the name %s, because its instance is gone or has only OVN networks", name)
                self._system.incus("DELETE", f"{self._path}/{quote(name)}", seconds=ANSWER)

    def _read(self, path: str) -> Any:
        return self._system.incus("GET", path, seconds=ANSWER)

    def _publish(self, instance: Instance, macs: Collection[str], record: Mapping[str, Any] | None) -> None:
        if record and not is_published(record):
            return
        addresses = reported_addresses(self._read(instance.path("/state")), macs)
        if not addresses:  # A virtual machine reports its addresses only through its agent.
            addresses = fixed_addresses(self._read(instance.path())["config"])
        entries = record_entries(addresses)
        if entries and record:
            entries = self._with_recent_versions(instance.name, entries, record["entries"])
        if not entries or (record and record["entries"] == entries):
            return
        _log.warning("%s has the address %s", instance, ", ".join(one["value"] for one in entries))
        body = {"config": {PUBLISHED: "true"}, "entries": entries}
        if record:
            self._system.incus("PUT", f"{self._path}/{quote(instance.name)}", body, ANSWER)
        else:
            self._system.incus("POST", self._path, {"name": instance.name, **body}, ANSWER)

    def _with_recent_versions(
        self, name: str, reported: list[dict[str, Any]], published: list[dict[str, Any]]
    ) -> list[dict[str, Any]]:
        """Add the published entries of an IP version that has been missing for less than `GRACE` seconds."""
        types = {one["type"] for one in reported}
        missing = [one for one in published if one["type"] not in types]
        now = self._system.monotonic()
        since = self._missing_since.pop(name, now)
        if not missing or now - since >= self._system.stretched(GRACE):
            return reported
        self._missing_since[name] = since
        return sorted([*reported, *missing], key=lambda one: one["type"])


def main(system: System, host: str, zone: str) -> None:
    publisher = Publisher(system, host, zone)
    while True:
        try:
            publisher.check()
        except OSError as error:
            _log.warning("%s", error)
        system.sleep(_POLL)
