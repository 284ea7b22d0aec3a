"""Topologies with a floating address."""

from dataclasses import replace

from meshctl.roles.floating import files
from meshctl.services.floating import SOCKET, UNIT
from meshctl.topology.site import Floating
from meshctl.topology.storage import Ceph, GatewaySection
from tests.clusters import cluster_of
from tests.roles import golden

ADDRESS = "172.31.0.10"
TOPOLOGY = replace(
    golden.topology("triangle"),
    floating=Floating(address=ADDRESS, names=["cluster.example.net"]),
    ceph=Ceph(gateway=GatewaySection(tls=True)),
)
HELD, ROUTES = f"ip -o addr show to {ADDRESS}", "ip -4 -j route *"
RUNNING = "".join(f"Id={unit}\nActiveState=active\nUnitFileState=enabled\n\n" for unit in (UNIT, SOCKET))


def cluster_with(*holders, topology=TOPOLOGY):
    cluster = cluster_of(topology)
    for name, host in cluster.hosts.items():
        host.on("dpkg-query *", "keepalived\tinstalled\tok\n").on("systemctl *").on("systemctl show *", RUNNING)
        host.on("sh -c *").on("ss *", f"LISTEN 0 4096 {ADDRESS}:8443 0.0.0.0:*\n").on(f"{files.CHECK} *")
        host.on(ROUTES, '[{"dst": "172.31.0.0/24", "dev": "eth0"}]').on("perl *", status=1)
        host.on(HELD, "2: eth0" if name in holders else "")
    return cluster
