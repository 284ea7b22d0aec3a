"""The role that runs a web server for the status page, which the examiner renders."""

from pathlib import Path
from typing import ClassVar

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.host.base import Files, Host
from meshctl.services import tls
from meshctl.services.network.management import located
from meshctl.services.page_server import UNIT
from meshctl.services.systemd import resident
from meshctl.services.systemd.removal import present_anywhere
from meshctl.services.systemd.units import start_units, unread
from meshctl.topology import Node, Topology, endpoint
from meshctl.topology.duties import page_servers
from meshctl.topology.monitoring import Page

from . import files, login, packages, removal

_PROBE = Path(__file__).with_name("probe.py").read_bytes()
_REPLY_SECONDS = 3


class PageRole(Role):
    """The role that serves the status page, or removes the server if the topology has no `monitoring.page`."""

    name: ClassVar[str] = "page"
    summary: ClassVar[str] = "every host serves the status page over HTTPS, behind a login"
    needs: ClassVar[frozenset[str]] = frozenset({"monitoring", "pki"})
    carries: ClassVar[bool] = False
    poll: ClassVar[float] = 1.0

    def is_in_topology(self) -> bool:
        """Return whether the topology has the page."""
        return bool(page_servers(self.topology))

    async def has_other_work(self, cluster: Cluster) -> bool:
        """Return whether a host still has the server."""
        return await present_anywhere(cluster, *removal.TRACES)

    def _page_on(self, node: Node) -> Page | None:
        monitoring = self.topology.monitoring
        return monitoring.page if monitoring and not node.witness else None

    def render(self, node: Node) -> Files:
        """Return the server's files except the login, or no files if the host does not serve the page."""
        page = self._page_on(node)
        return files.server_files(self.topology, page, node) if page else {}

    async def foresee(self, cluster: Cluster) -> None:
        """Raise RefusedError if the password is unusable."""
        del cluster
        for node in self.topology.nodes:
            if page := self._page_on(node):
                login.read_password(self.topology, page, node)

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Install and start the server, or remove it."""
        if not (page := self._page_on(node)):
            await removal.remove(node, host, cluster)
            return
        password = login.read_password(self.topology, page, node)
        await packages.install(host, cluster)
        wanted = {files.LOGIN: await login.login_file(host, page.user, password)}
        wanted |= files.server_files(self.topology, page, await located(node, host))
        is_new = await resident.keep_running(host, UNIT, wanted)
        if await unread(host, UNIT, tls.HTTPS_CERTIFICATE, tls.HTTPS_KEY, files.PROGRAM):
            await start_units(host, UNIT, reason="the certificate or nginx has changed", restart=True)
        if is_new and node == page_servers(self.topology)[0]:
            cluster.note(f"the status page is at {_url(self.topology, page, node)}, for the user {page.user}")

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that every server presents its host's certificate, and refuses a request without a login."""
        found = await cluster.each(self._problem, page_servers(self.topology))
        return [problem for problem in found.values() if problem]

    async def _problem(self, node: Node, host: Host) -> Problem | None:
        if not (page := self._page_on(node)):
            return None
        address, seconds = (await located(node, host)).management, self.topology.timeouts.stretched(_REPLY_SECONDS)
        certificate = (await tls.https_paths(host)).certificate
        argv = ["python3", "-IS", "-", address, str(page.port), certificate, f"{seconds:g}"]
        if not (seen := (await host.query(argv, stdin=_PROBE)).stdout):
            return None
        return Problem(
            node.name,
            "the host does not serve the status page",
            f"a request for the password on port {page.port}",
            seen,
            f"journalctl -u {UNIT}; ss -ltnp sport = :{page.port}",
            f"If another program uses port {page.port}, set `monitoring.page.port`. Then run bootstrap.",
            unit=UNIT,
        )


def _url(topology: Topology, page: Page, node: Node) -> str:
    address = topology.floating.address if topology.floating else node.management_address
    return f"https://{endpoint(address, page.port) if address else f'{node.management}:{page.port}'}/"
