"""Render and install the units of `meshctl-instances.service` and `meshctl-shutdown.service`."""

from meshctl.agent.guard.exits import FIFO
from meshctl.host.base import Files, Host, text
from meshctl.services.incus.reservation import reservation
from meshctl.services.northbound import remote_options
from meshctl.services.systemd import agent, resident
from meshctl.services.systemd.units import reload_if_stale
from meshctl.services.templates import environment
from meshctl.topology import Node, Topology

UNIT = "meshctl-instances.service"
JOURNAL = f"journalctl -u {UNIT}"
SHUTDOWN_UNIT = "meshctl-shutdown.service"

_ORDER = {"incus.service": "incus-order.conf.j2", "ceph-osd@.service": "osd-order.conf.j2"}


def files(topology: Topology, node: Node) -> Files:
    """Return the migration monitor's systemd unit."""
    reserved = reservation(topology, node)
    crashed = () if topology.incus.restart_crashed else ("report",)
    command = agent.command(topology, "guard", node.name, reserved.fixed, reserved.automatic_osds, *crashed)
    template = environment(__package__).get_template("instances.service.j2")
    nbctl, watchdog = remote_options(topology, node), resident.watchdog_settings(topology)
    unit = template.render(command=command, nbctl=nbctl, fifo=FIFO, watchdog=watchdog)
    return {resident.unit_file(UNIT): text(unit)}


def shutdown_files(topology: Topology, node: Node) -> Files:
    """Return the unit that shuts down the instances, and the drop-ins that set the order in which daemons stop."""
    templates = environment(__package__)
    unit = templates.get_template("shutdown.service.j2").render(command=agent.command(topology, "poweroff", node.name))
    drop_ins = {
        f"{resident.unit_file(name)}.d/meshctl-shutdown.conf": text(templates.get_template(template).render())
        for name, template in _ORDER.items()
    }
    return {**drop_ins, resident.unit_file(SHUTDOWN_UNIT): text(unit)}


async def install(topology: Topology, node: Node, host: Host) -> None:
    """Install and start the migration monitor and the shutdown service."""
    await resident.keep_running(host, UNIT, files(topology, node))
    await agent.run_service(host, SHUTDOWN_UNIT, shutdown_files(topology, node))
    await reload_if_stale(host, "incus.service", "ceph-osd@*", reason="the order in which the daemons stop has changed")
