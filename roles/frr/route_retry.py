"""Reinstall routes that the kernel refused because their source address was not assigned to the host at the time.

zebra never retries such routes by itself. meshctl-frr-routes.service triggers a retry when the address is assigned
again. `meshctl bootstrap` also triggers a retry when it finds refused routes.
"""

from meshctl.host.base import Files, Host, text
from meshctl.services.systemd import resident
from meshctl.services.systemd.units import Unit, start_units, unread
from meshctl.services.templates import environment
from meshctl.topology import Topology

from . import parse

SCRIPT = "/usr/local/lib/meshctl/frr-routes"
UNIT = "meshctl-frr-routes.service"
FILE = f"/etc/systemd/system/{UNIT}"


def files(topology: Topology) -> Files:
    """Return the script and unit file of meshctl-frr-routes.service, which starts together with frr.service."""
    env = environment(__package__)
    service = env.get_template("routes.service.j2").render(script=SCRIPT, watchdog=resident.watchdog_settings(topology))
    return {SCRIPT: text(env.get_template("routes.sh").render(), mode=0o755), FILE: text(service)}


async def start_service(host: Host, service: Unit) -> None:
    """Start meshctl-frr-routes.service if it is not running, or restart it if its files have changed.

    This is needed if FRR was already running when that service was installed.
    """
    if not service.runs:
        await start_units(host, UNIT, reason="the service that reinstalls lost routes is not running")
    elif await unread(host, UNIT, SCRIPT, FILE):
        await start_units(host, UNIT, reason="the service that reinstalls lost routes has changed", restart=True)


async def reinstall_routes(host: Host, conf: str, refused: frozenset[str]) -> None:
    """Reapply the source address setting, so that zebra reinstalls all routes without losing an adjacency."""
    lines = [line for line in parse.sources(conf).splitlines() if line.startswith(("ip protocol", "ipv6 protocol"))]
    words = [word for line in lines for word in ("-c", f"no {line}", "-c", line)]
    reason = (
        f"the kernel has refused routes to {', '.join(sorted(refused))} or their source address, "
        "and zebra does not retry"
    )
    await host.run(["vtysh", "-c", "configure terminal", *words], reason=reason)
