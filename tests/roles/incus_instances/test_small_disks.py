"""The progress names the shrinking of a file system, for which a container with a small root disk waits."""

import json
from dataclasses import replace

import pytest

from meshctl.roles.incus_instances.role import IncusInstancesRole
from tests.roles.incus_instances.instance_server import Incus, instance

POOL = "* /1.0/storage-pools/remote"


async def progress_of(entry, driver="ceph", config=None):
    host, lines = Incus(), []
    host.on(POOL, json.dumps({"driver": driver, "config": config}))
    host.on("* /1.0/instances/web?project*", json.dumps(instance()))
    cluster = replace(host.cluster(f"web: {{image: box, {entry}}}"), progress=lines.append)
    await IncusInstancesRole(cluster.topology).apply(cluster.topology.nodes[0], host, cluster)
    return [line for line in lines if line != "web"]


@pytest.mark.parametrize(("config", "default"), [(None, "10GiB"), ({"volume.size": "4GiB"}, "4GiB")])
async def test_the_progress_names_both_sizes(config, default):
    assert await progress_of("disks: {root: 2GiB}", config=config) == [
        f"web: Incus shrinks the image's file system from {default} to 2GiB, which can take minutes"
    ]


@pytest.mark.parametrize(
    ("entry", "driver", "config"),
    [
        ("cpu: 1", "ceph", None),
        ("disks: {root: 10GiB}", "ceph", None),
        ("disks: {root: 2GiB}", "ceph", {"volume.size": "1GiB"}),
        ("disks: {root: 2GiB}", "btrfs", None),
        ("disks: {root: 2GiB}, type: virtual-machine", "ceph", None),
    ],
)
async def test_no_shrinking_is_announced_where_incus_does_none(entry, driver, config):
    assert await progress_of(entry, driver, config) == []
