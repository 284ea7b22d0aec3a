"""Install nginx without its own service, which would serve port 80. An nginx that the owner has is not changed."""

from meshctl.contract.cluster import Cluster
from meshctl.host.base import Host, text
from meshctl.host.managed import HEADER
from meshctl.services.apt import software
from meshctl.services.apt.distributions import CHARTS, NGINX
from meshctl.services.systemd.removal import give_back, present

from .files import PROGRAM

PRESET = "/etc/systemd/system-preset/10-meshctl-page.preset"
"""The preset exists only from before meshctl installs nginx until it has disabled the package's service."""


async def install(host: Host, cluster: Cluster) -> None:
    """Install the missing packages. Raises RefusedError if some are missing and `packages.install` is false."""
    first = {} if await present(host, PROGRAM) else {PRESET: text(f"# {HEADER}\ndisable nginx.service\n")}
    await software.install_for_section(host, cluster, "monitoring.page", (NGINX, CHARTS), first=first)
    await finish_installation(host)


async def finish_installation(host: Host) -> None:
    """Disable the service of an nginx that meshctl has installed.

    A preset does not cover the links of the init script, because of which an upgrade of the package starts the service.
    """
    found = await present(host, PRESET, PROGRAM)
    reason = "the status page has a unit of its own"
    if found == [PRESET, PROGRAM]:
        await host.run(["systemctl", "disable", "nginx.service"], reason=reason)
    if PRESET in found:
        await give_back(host, [PRESET], reason=reason)
