"""A bucket pool trusts the CA of a gateway with TLS, on each series of Incus."""

import pytest

from meshctl.errors import HostError
from meshctl.host.base import File
from meshctl.services.incus.storagepools.endpoint_ca import CA_TEXT, update_copies
from meshctl.services.incus.storagepools.wanted import CA_FILE, ENDPOINT
from meshctl.services.tls import CA
from meshctl.topology import load
from tests.roles import golden
from tests.roles.incus_pools.pool_hosts import apply, hosts, incus, verify

__all__ = ["hosts", "incus"]  # the fixtures

BUCKETS = "ceph: {gateway: {tls: true}}\nincus: {storage: {s3: {driver: cephobject}}}\n"


@pytest.fixture
def topology(tmp_path):
    file = tmp_path / "buckets.yaml"
    file.write_text((golden.TOPOLOGIES / "triangle.yaml").read_text() + BUCKETS)
    return load(file)


def prepare(hosts, incus, version, certificate):
    for name, host in hosts.items():
        incus.daemons[name].version = version
        host.on("python3 -c *")
        if certificate:
            host.files[CA] = File(certificate.encode())


def trusted(incus):
    return {key: value for key, value in incus.pools["s3"]["config"].items() if key in {CA_FILE, CA_TEXT}}


@pytest.mark.parametrize(("version", "expected"), [("6.0.4", {CA_FILE: CA}), ("7.0.2", {CA_TEXT: "the CA\n"})])
async def test_the_pool_gets_the_key_that_its_incus_accepts(topology, hosts, incus, version, expected):
    prepare(hosts, incus, version, "the CA\n")
    await apply(topology, hosts)
    assert trusted(incus) == expected
    assert await verify(topology, hosts) == []
    assert await apply(topology, hosts) == []


async def test_the_copy_in_incus_follows_a_new_ca(topology, hosts, incus):
    prepare(hosts, incus, "7.0.2", "the old CA\n")
    await apply(topology, hosts)
    prepare(hosts, incus, "7.0.2", "the new CA\n")
    assert await verify(topology, hosts) == [f"the setting {CA_TEXT} of storage pool s3 differs from the topology"]
    await apply(topology, hosts)
    assert trusted(incus) == {CA_TEXT: "the new CA\n"}


@pytest.mark.parametrize(("version", "expected"), [("6.0.4", {CA_FILE: CA}), ("7.0.2", {CA_TEXT: "the new CA\n"})])
async def test_a_renewal_updates_only_the_copy_of_the_ca(topology, hosts, incus, version, expected):
    prepare(hosts, incus, version, "the old CA\n")
    await apply(topology, hosts)
    prepare(hosts, incus, version, "the new CA\n")
    incus.pools["s3"]["config"][ENDPOINT] = "https://set.by.hand"
    await update_copies(hosts["node1"], topology)
    assert trusted(incus) == expected
    assert incus.pools["s3"]["config"][ENDPOINT] == "https://set.by.hand"


async def test_a_renewal_creates_no_pool(topology, hosts, incus):
    prepare(hosts, incus, "7.0.2", "the CA\n")
    await update_copies(hosts["node1"], topology)
    assert "s3" not in incus.pools


async def test_a_missing_ca_file_is_named(topology, hosts, incus):
    prepare(hosts, incus, "7.0.2", None)
    with pytest.raises(HostError, match=f"the CA file {CA} of the storage pool s3 is missing"):
        await apply(topology, hosts)
    assert "s3" not in incus.pools
