import pytest

from meshctl.host.base import text
from meshctl.services import tls
from tests.fakes import incus as incusworld
from tests.roles.incus.running_cluster import incus, triangle
from tests.roles.incus_network.northbound import NORTHBOUND

__all__ = ["incus", "triangle"]  # the fixtures


@pytest.fixture
def hosts(triangle, incus):
    hosts = incusworld.hosts(triangle, incus)
    for host in hosts.values():
        host.on("perl - eth3 203.0.113.1 2")
        host.on("ovn-nbctl *", NORTHBOUND)
        host.files.update({path: text(f"{path}\n") for path in (tls.CA, tls.CERTIFICATE)})
        host.files[tls.KEY] = text("KEY\n", mode=0o600, secret=True)
    return hosts
