"""A host with FRR, for tests of the role that configures it."""

from pathlib import Path

from meshctl.host.base import Host, text
from meshctl.host.fake import FakeHost
from meshctl.roles.frr import parse
from meshctl.roles.frr.role import Frr
from meshctl.roles.frr.vty import CONF, DAEMONS
from meshctl.topology import Topology
from tests.clusters import NOWHERE, cluster_of

DEBIAN = "# default to using syslog.\nlog syslog informational\n"
UNRULED = '[{"priority": 0, "table": "local"}, {"priority": 32766, "table": "main"}]\n'
"""The kernel's own rules."""


class FrrHost(FakeHost):
    """A host whose FRR takes its configuration from the file when it is restarted or reloaded."""

    def __init__(self, name: str = "node1", saved: str = DEBIAN) -> None:
        super().__init__(name=name)
        self.files[CONF] = text(saved, mode=0o640, owner="frr", group="frr")
        self.unit("active", "enabled", attended=False)
        self.on("*vtysh -c show ip* route * json", "{}\n")
        self.on("systemctl daemon-reload")
        self.on("sh -c *-newerct*")
        self.on("systemctl start meshctl-frr-routes.service", then=lambda: self.unit("active", "enabled"))
        self.runs("mgmtd zebra watchfrr staticd", "frr version 10.3\nhostname x\n")
        self.on("sh -c for pattern*50-meshctl-static.conf*")
        self.on("sh -c umask 077*vtysh -f*")
        self.on("ip -j * route show", "[]")
        self.on("sh -c cat | vtysh -C -f /dev/stdin")
        self.on("systemctl restart frr.service", then=self.start)
        self.on("systemctl reload frr.service", then=self.start)

    def start(self, found: str = "") -> None:
        """`found`: the routes that the protocols then have."""
        self.unit("active", "enabled")
        switched_on = parse.enabled_daemons(self.files[DAEMONS].content.decode())
        daemons = " ".join(sorted({"mgmtd", "watchfrr", "staticd", *switched_on}))
        self.runs(daemons, self.files[CONF].content.decode() + found)

    def unit(self, state: str, at_boot: str, *, attended: bool = True) -> None:
        """What systemd says of FRR, and of the service that it starts beside it."""
        beside = "active" if attended else "inactive"
        self.on(
            "systemctl show *",
            f"Id=frr.service\nActiveState={state}\nUnitFileState={at_boot}\n\n"
            f"Id=meshctl-frr-routes.service\nActiveState={beside}\nUnitFileState=static\n",
        )

    def runs(self, daemons: str, configuration: str) -> None:
        self.on("*vtysh -c show daemons", f" {daemons}\n")
        self.on("*vtysh -c show daemons -c show running-config*", f" {daemons}\n{configuration}")

    def forget(self) -> None:
        self.ran.clear()
        self.written.clear()


async def apply(mesh: Topology, host: Host, folder: Path = NOWHERE) -> None:
    """What a run does to one host, with the state folder there."""
    others = {node.name: FrrHost(node.name) for node in mesh.nodes}
    cluster = cluster_of(mesh, {**others, host.name: host}, folder)
    role = Frr(mesh)
    await role.prepare(cluster)
    await role.apply(mesh.node(host.name), host, cluster)
