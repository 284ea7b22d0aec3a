"""Render and install the units and programs of `meshctl-instances.service` and `meshctl-shutdown.service`."""

from meshctl.host.base import Files, Host, text
from meshctl.services import instances
from meshctl.services.incus.reservation import reservation
from meshctl.services.northbound import remote_options
from meshctl.services.systemd import resident
from meshctl.services.systemd.units import reload_if_stale
from meshctl.services.templates import environment
from meshctl.topology import Node, Topology

from . import guard

UNIT = "meshctl-instances.service"
DIRECTORY = "/usr/local/lib/meshctl/instances"
JOURNAL = f"journalctl -u {UNIT}"
SHUTDOWN_UNIT = "meshctl-shutdown.service"

_ORDER = {"incus.service": "incus-order.conf.j2", "ceph-osd@.service": "osd-order.conf.j2"}


def slowness(topology: Topology) -> str:
    """Return `timeouts.slow` as an argument for the programs on the hosts."""
    return f"{topology.timeouts.stretched(1):g}"


def files(topology: Topology, node: Node) -> Files:
    """Return the source files of the programs that run on the host, and the migration monitor's systemd unit."""
    template = environment(__package__).get_template("instances.service.j2")
    unit = template.render(
        folder=DIRECTORY,
        name=node.name,
        slow=slowness(topology),
        reservation=reservation(topology, node),
        nbctl=remote_options(topology, node),
    )
    return {resident.unit_file(UNIT): text(unit), **resident.program(guard, DIRECTORY, instances)}


def shutdown_files(topology: Topology, node: Node) -> Files:
    """Return the unit that shuts down the instances, and the drop-ins that set the order in which daemons stop."""
    templates = environment(__package__)
    unit = templates.get_template("shutdown.service.j2").render(
        folder=DIRECTORY, name=node.name, slow=slowness(topology)
    )
    drop_ins = {
        f"{resident.unit_file(name)}.d/meshctl-shutdown.conf": text(templates.get_template(template).render())
        for name, template in _ORDER.items()
    }
    return {**drop_ins, resident.unit_file(SHUTDOWN_UNIT): text(unit)}


async def install(topology: Topology, node: Node, host: Host) -> None:
    """Install and start the migration monitor and the shutdown service."""
    await resident.keep_running(host, UNIT, files(topology, node))
    await resident.keep_running(host, SHUTDOWN_UNIT, shutdown_files(topology, node))
    await reload_if_stale(host, "incus.service", "ceph-osd@*", reason="the order in which the daemons stop has changed")
