"""Describe existing cluster-wide Ceph settings as topology keys, for `meshctl import`."""

from collections.abc import Iterator
from typing import Any

from meshctl.contract.cluster import Cluster
from meshctl.contract.existing import NO_KEY, Existing, Inventory, Omission, Path
from meshctl.services.ceph import CONFIG_DUMP, survey
from meshctl.topology import Topology
from meshctl.topology.shared_network import shares_network

from .parse import settings
from .settings import MANAGED, MODES, Present


async def existing(cluster: Cluster) -> Inventory:
    """Return the Ceph settings that the topology file does not configure."""
    (config,) = await survey(cluster.leader, CONFIG_DUMP)
    present = config.read(settings)
    return Inventory(topology_keys(cluster.topology, present), tuple(unmanaged_settings(present)))


def topology_keys(topology: Topology, present: Present) -> dict[Path, Any]:
    """Return the topology keys for the network encryption and the scrub hours that are set in the cluster."""
    keys: dict[Path, Any] = {}
    is_encrypted = all(present.get(("global", name)) == "secure" for name in MODES)
    if is_encrypted and topology.ceph.encryption is None and not shares_network(topology):
        keys["ceph", "encryption"] = True
    begin, end = (present.get(("osd", f"osd_scrub_{one}_hour"), "") for one in ("begin", "end"))
    if topology.ceph.scrub is None and begin and end and begin != end:
        keys["ceph", "scrub"] = f"{begin:0>2}:00-{end:0>2}:00"
    return keys


def unmanaged_settings(present: Present) -> Iterator[Omission]:
    """Report each Ceph setting that neither meshctl nor an OSD has set as omitted from the import."""
    for who, name in present:
        if name not in MANAGED and not name.startswith("osd_mclock_max_capacity_iops_"):
            yield Omission(f"{name} of {who} in Ceph's configuration", NO_KEY)


EXISTING = Existing(look=existing)
