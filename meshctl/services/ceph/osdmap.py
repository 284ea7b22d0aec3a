"""Parse Ceph's OSD map, and find each OSD's host by comparing the OSD's address with the hosts' loopback addresses.

The CRUSH map is less reliable for this purpose, because it records the hostname that the host had when the OSD started.
If the hostname was different then, the CRUSH map lists the OSD under a host that does not exist.
"""

import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from meshctl.host.base import Host
from meshctl.services.ceph import Command, ask
from meshctl.services.parsing import parser
from meshctl.topology import Node


@dataclass(frozen=True, slots=True)
class Osd:
    """An OSD in `ceph osd dump`. `new` is true until the OSD has been up for the first time."""

    id: int
    up: bool
    in_: bool
    new: bool
    held: bool = False
    """Whether the OSD has the flag `noup`."""


@parser
def osds_by_uuid(osd_dump: str) -> dict[str, Osd]:
    """Return the OSDs in the output of `ceph osd dump` by UUID. Destroyed OSDs have no UUID and are omitted."""
    return {
        osd["uuid"]: Osd(osd["osd"], bool(osd["up"]), bool(osd["in"]), "new" in osd["state"], "noup" in osd["state"])
        for osd in json.loads(osd_dump)["osds"]
        if "destroyed" not in osd["state"]
    }


@parser
def destroyed(osd_dump: str) -> frozenset[int]:
    """Return the destroyed OSDs in the output of `ceph osd dump`.

    A destroyed OSD has no key and no data, but its id and CRUSH position are reserved for a new disk.
    """
    return frozenset(osd["osd"] for osd in json.loads(osd_dump)["osds"] if "destroyed" in osd["state"])


@parser
def addresses(osd_dump: str) -> dict[int, str]:
    """Return the last known address of each OSD in `ceph osd dump`. OSDs that were never up are omitted."""
    listed = {osd["osd"]: osd.get("public_addrs", {}).get("addrvec", []) for osd in json.loads(osd_dump)["osds"]}
    return {osd: str(some[0]["addr"]).rpartition(":")[0].strip("[]") for osd, some in listed.items() if some}


@parser
def buckets(osd_tree: str) -> dict[int, str]:
    """Return the CRUSH host bucket of each OSD in the output of `ceph osd tree`."""
    nodes = [node for node in json.loads(osd_tree)["nodes"] if node.get("type") == "host"]
    return {osd: node["name"] for node in nodes for osd in node["children"]}


def homes(nodes: Iterable[Node], addressed: Mapping[int, str], crush: Mapping[int, str]) -> dict[int, str]:
    """Return the host name of each OSD by its address, or by its CRUSH bucket if the address matches no node.

    >>> homes((), {0: "10.50.1.1"}, {0: "node1"})
    {0: 'node1'}
    """
    names = {str(node.loopback): node.name for node in nodes}
    return {osd: names.get(addressed.get(osd, ""), crush.get(osd, "")) for osd in {*addressed, *crush}}


METADATA: Command = {"prefix": "osd metadata", "keep": ["id", "hostname"]}


@parser
def hostnames(osd_metadata: str) -> dict[int, str]:
    """Return the hostname under which each OSD last started, from the output of `ceph osd metadata`."""
    return {osd["id"]: osd["hostname"] for osd in json.loads(osd_metadata) if "hostname" in osd}


async def strays(host: Host, where: Mapping[int, str], crush: Mapping[int, str]) -> dict[int, str]:
    """Return the OSDs that are in the wrong CRUSH bucket because they started under a different hostname.

    The result maps each such OSD to its current bucket. An OSD is not reported if the operator has placed it in a
    custom bucket, such as "node1-ssd". Ceph is queried only if the name of some OSD's bucket differs from its host's
    name.
    """
    differing = [osd for osd, name in where.items() if osd in crush and crush[osd] != name]
    if not differing:
        return {}
    (answer,) = await ask(host, METADATA)
    names = answer.read(hostnames)
    return {osd: crush[osd] for osd in differing if names.get(osd) == crush[osd]}
