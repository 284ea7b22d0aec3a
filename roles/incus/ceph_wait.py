"""The systemd service that delays the start of Incus at boot until Ceph is available."""

from meshctl.host.base import Files, text
from meshctl.services.incus.storagepools.wanted import CLIENT, additional_pools, place
from meshctl.services.templates import environment
from meshctl.topology import Topology

from .census import HOME

UNIT = "meshctl-ceph-wait.service"


def files(topology: Topology) -> Files:
    """Return the unit file, which is the same on every host."""
    unit = environment(__package__).get_template(f"{UNIT}.j2")
    directory = f"{HOME}/storage-pools/{topology.incus.remote_pool}"
    pools = [topology.ceph.pool, *(place(pool) for pool in additional_pools(topology) if pool.kind == "ceph")]
    rendered = unit.render(
        slow=topology.timeouts.stretched(1),
        folder=directory,
        user=CLIENT,
        pool=topology.ceph.pool,
        pools=pools,
        in_instances=bool(topology.vm_disks),
    )
    return {f"/etc/systemd/system/{UNIT}": text(rendered)}
