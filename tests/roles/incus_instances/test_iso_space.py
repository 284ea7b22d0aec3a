"""An ISO file is imported only if its copies leave room for the monitor's store."""

import asyncio
import subprocess
from dataclasses import replace

import pytest

from meshctl.errors import RefusedError
from meshctl.roles.incus_instances import iso
from meshctl.roles.incus_instances.definition import iso_volume
from meshctl.topology.instances import entries
from tests.roles.incus_instances.instance_server import Incus, topology

HEADER = "1B-blocks Avail File Filesystem\n"


async def upload(tmp_path, listing, pool="remote"):
    """Import a file of 1000 bytes on a host with this output of `df`, and return the host."""
    (file := tmp_path / "big.iso").write_bytes(b"1" * 1000)
    mesh = topology(f"w: {{type: virtual-machine, iso: {file}}}")
    (entry,), host = entries(mesh.incus.instances), Incus().on("df *", listing).on("sh -c *")
    await iso.upload(host, mesh, entry, replace(iso_volume(mesh, entry), pool=pool))
    return host


@pytest.mark.parametrize(
    ("rows", "full"),
    [
        ("10000 {} /var/tmp /dev/sda1\n10000 {} /var/lib/incus /dev/sda1\n", 2999),
        ("10000 2000 /var/tmp /dev/sda1\n20000 {} /var/lib/incus my pool/incus\n", 2999),
    ],
    ids=["two copies on the system disk", "one copy on each of two disks"],
)
async def test_each_file_system_keeps_a_tenth_free(tmp_path, rows, full):
    with pytest.raises(RefusedError, match=r"the import of big\.iso needs"):
        await upload(tmp_path, HEADER + rows.format(full, full))
    assert len((await upload(tmp_path, HEADER + rows.format(full + 1, full + 1))).ran) == 1


async def test_a_local_pool_takes_a_third_copy(tmp_path):
    host = await upload(tmp_path, HEADER, "local")
    assert host.queried[0].endswith("/var/tmp /var/lib/incus /var/lib/incus/storage-pools/local")


def test_the_output_of_the_real_df_is_understood(tmp_path):
    words = asyncio.run(upload(tmp_path, HEADER)).queried[0].split()[:3]
    listing = subprocess.check_output([*words, "/proc"], text=True)  # This file system has no free space.
    with pytest.raises(RefusedError, match="on the file system of /proc"):
        asyncio.run(upload(tmp_path, listing))
