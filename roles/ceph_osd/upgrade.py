"""Upgrade the OSDs, after the monitors and managers."""

import json
import re

from meshctl.contract.cluster import Cluster
from meshctl.contract.upgrade import Daemons, Upgrade
from meshctl.errors import ParseError
from meshctl.host.base import Host
from meshctl.services.ceph import OSD_DUMP, Command, ask, drain_watch, tell
from meshctl.services.ceph.osd_outage import set_maintenance, up_osds
from meshctl.services.parsing import parser
from meshctl.topology import Node

from .maintenance import drain, restore

PACKAGES = ("ceph-osd", "ceph-volume", "ceph-mds")

_VERSIONS: Command = {"prefix": "versions"}


async def restart(node: Node, host: Host, cluster: Cluster) -> None:
    """Set `noout` for the host, restart its OSDs cleanly, and wait until they have recovered."""
    await drain_watch.start(node, host, cluster)
    await set_maintenance(node, host, cluster)
    await drain(node, host, cluster)
    await restore(node, host, cluster)


async def finalize(cluster: Cluster) -> None:
    """Set `require-osd-release`, which rejects older OSDs and enables the features of the new release."""
    dump, versions = await ask(cluster.leader, OSD_DUMP, _VERSIONS)
    known, running = dump.read(required), versions.read(releases)
    if dump.read(up_osds) and not running:
        raise ParseError(cluster.leader.name, versions.command, "the release that each OSD runs", versions.output)
    if len(running) == 1 and running != {known}:
        (name,) = running
        command: Command = {"prefix": "osd require-osd-release", "release": name}
        await tell(cluster.leader, [command], reason=f"all OSDs run the Ceph release {name}")


@parser
def required(osd_dump: str) -> str:
    """Return the minimum release that OSDs must run, from `ceph osd dump`."""
    return json.loads(osd_dump)["require_osd_release"]  # type: ignore[no-any-return]


@parser
def releases(versions: str) -> frozenset[str]:
    """Return the release names that the OSDs run, from `ceph versions`.

    An entry looks like "ceph version 18.2.7 (…) reef (stable)".
    """
    return frozenset(re.findall(r"\) (\w+) \(", text)[0] for text in json.loads(versions)["osd"])


UPGRADE = Upgrade(
    uses=frozenset({"ceph_mgr"}),
    packages=PACKAGES,
    daemons=(
        Daemons(
            "OSDs",
            ("ceph-osd@*.service",),
            PACKAGES,
            "the OSDs restart and recover; other copies of the data remain available meanwhile",
            restart,
            patient=True,
        ),
    ),
    finalize=finalize,
)
