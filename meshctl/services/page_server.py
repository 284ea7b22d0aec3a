"""The web server of the status page. The role `page` installs it, and the examiner gives it the page."""

from meshctl.host.base import Host
from meshctl.services.systemd.removal import present
from meshctl.services.systemd.resident import unit_file
from meshctl.topology import Topology
from meshctl.topology.duties import page_servers

UNIT = "meshctl-page.service"
DIRECTORY = "/run/meshctl-page"
"""The directory that only root can enter. The server reaches `PUBLIC` through a bind mount."""
PUBLIC = f"{DIRECTORY}/public"
FILE = f"{PUBLIC}/index.html"


async def load_new_certificate(topology: Topology, host: Host) -> None:
    """Restart the host's web server if it runs, because it reads its certificate only when it starts."""
    if page_servers(topology) and await present(host, unit_file(UNIT)):
        await host.run(["systemctl", "try-restart", UNIT], reason="the status page has a new certificate")
