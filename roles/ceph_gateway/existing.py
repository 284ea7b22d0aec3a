"""Describe the cluster's existing object storage as topology keys, for `meshctl import`."""

import re
from typing import Any

from meshctl.contract.cluster import Cluster
from meshctl.contract.existing import Existing, Inventory
from meshctl.services.parsing import parse_output

from . import parse
from .gateways import drop_in
from .probe import USER
from .users import LIST, has_object_storage

_LISTENS = re.compile(r"beast (ssl_)?port=([0-9]+)")


async def existing(cluster: Cluster) -> Inventory:
    """Return the settings and S3 users of existing gateways, if meshctl created them from another topology file."""
    if cluster.topology.ceph.gateway:
        return Inventory()
    files = await cluster.each(lambda node, host: host.read(drop_in(node)))
    found = {name: listens for name, text in files.items() if (listens := _LISTENS.search(text or ""))}
    if not found or not await has_object_storage(cluster.leader):
        return Inventory()
    tls, port = next(iter(found.values())).groups()
    users = parse_output(cluster.leader.name, LIST, parse.users, (await cluster.leader.query(LIST)).stdout)
    section: dict[str, Any] = {"port": int(port)} if port != "7480" else {}
    section["tls"] = bool(tls)
    section |= {"nodes": list(found)} if len(found) < len(files) else {}
    section |= {"users": sorted(users - {USER})} if users - {USER} else {}
    return Inventory({("ceph", "gateway"): section})


EXISTING = Existing(look=existing)
