"""Adapt a topology for the lab by removing the features that this machine's kernel lacks.

An unsupported bond or VLAN interface is replaced by a plain NIC with the same name. This works because the lab's
virtual NICs can have any name.
"""

from collections.abc import Collection, Iterator
from typing import Any

import yaml

from meshctl.topology.positions import parse

Section = dict[str, Any]


def adapt_topology(text: str, lacking: Collection[str]) -> tuple[str, list[str]]:
    """Edit the text of a valid topology to remove the features that need a kernel module listed in `lacking`.

    Return the new text and a description of each change.
    """
    document = parse(text).data
    rules = {"bonding": _bonds, "8021q": _vlans, "macvlan": _gateway, "dm_mod": _disks}
    changes = [sentence for module, rule in rules.items() if module in lacking for sentence in rule(document)]
    changes += _lan_bonds(document)
    changes += _pools(document.get("incus") or {}, lacking)
    return yaml.safe_dump(document, sort_keys=False, allow_unicode=True, width=120), changes


def _bonds(document: Section) -> Iterator[str]:
    for cable in _cables(document, "bond"):
        del cable["bond"]
        yield f"{cable['cable']} is a single cable instead of a bond"


def _lan_bonds(document: Section) -> Iterator[str]:
    """Remove the bonds on the management NICs on any kernel, because the lab gives each host one port in the LAN."""
    for name, node in document["nodes"].items():
        if node.pop("bond", None):
            yield f"{name}:{node['management_nic']} is a single NIC instead of a bond"


def _vlans(document: Section) -> Iterator[str]:
    for cable in _cables(document, "vlan"):
        tag = cable.pop("vlan")
        cable["cable"] = " <-> ".join(f"{end.strip()}.{tag}" for end in cable["cable"].split("<->"))
        yield f"{cable['cable']} is a separate cable instead of a VLAN"
    for key in ("uplink", "segment"):
        section = document.get(key) or {}
        if tag := section.pop("vlan", None):
            # Without `nic`, the uplink's VLAN is on each host's management NIC.
            section["nic"] = f"{section['nic']}.{tag}" if "nic" in section else f"vlan{tag}"
            for node in document["nodes"].values():
                if f"{key}_nic" in node:
                    node[f"{key}_nic"] += f".{tag}"
            yield f"{section['nic']} is a separate NIC instead of a VLAN"
    for name, network in ((document.get("incus") or {}).get("networks") or {}).items():
        if network and (tag := network.pop("vlan", None)):
            network["nic"] = f"vlan{tag}"
            network.pop("nodes", None)
            yield f"the network {name} has a separate NIC instead of a VLAN"


def _cables(document: Section, key: str) -> list[Section]:
    """Return the topology's cable entries that contain the given key."""
    return [cable for cable in document.get("cables") or () if isinstance(cable, dict) and cable.get(key)]


def _gateway(document: Section) -> Iterator[str]:
    bgp = (document.get("uplink") or {}).get("bgp") or {}
    if bgp.pop("vrrp", None):
        yield "the uplink uses an external gateway instead of a gateway address that the hosts share (VRRP)"


def _disks(document: Section) -> Iterator[str]:
    for name, node in document["nodes"].items():
        for disk in node.get("disks") or ():
            if isinstance(disk, dict):
                removed = [key for key in ("encrypted", "osds") if disk.pop(key, None)]
                removed += ["mode"] if disk.get("mode") == "lvm" and disk.pop("mode") else []
                yield from (f"{name}:{disk['path']} is used without `{key}`" for key in removed)


_NEEDS = {"lvm": "dm_mod", "btrfs": "btrfs", "zfs": "zfs"}


def _pools(incus: Section, lacking: Collection[str]) -> Iterator[str]:
    """Remove unsupported storage pools, and remove the references to them from projects and profiles."""
    storage = incus.get("storage") or {}
    projects = list((incus.get("projects") or {}).values())
    for name, pool in list(storage.items()):
        if ("ceph" if pool.get("cephfs") else _NEEDS.get(pool.get("driver"))) in lacking:
            del storage[name]
            for project in projects:
                pools = project.get("pools") or {}
                kept = [one for one in pools if one != name]
                project["pools"] = {one: pools[one] for one in kept} if isinstance(pools, dict) else kept
            for profile in (one for holder in (incus, *projects) for one in (holder.get("profiles") or {}).values()):
                devices = profile.get("devices") or {}
                profile["devices"] = {key: one for key, one in devices.items() if one.get("pool") != name}
            yield f"storage pool {name} is omitted"
