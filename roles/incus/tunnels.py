"""Bring up BFD on a restored member's tunnels before Incus makes the member a gateway again.

OVN runs BFD between the chassis of a gateway group. Each host sends outbound traffic to the highest-priority gateway
whose BFD session is up. Incus adds a restored member to the group immediately, with its former priority, but the
sessions come up a second or two apart. During that time, some hosts send traffic to a gateway that is no longer active.
meshctl therefore starts the sessions in advance, using a temporary chassis group that carries no traffic.
"""

from contextlib import suppress

from meshctl.errors import WaitError
from meshctl.host.base import Host
from meshctl.services.northbound import remote_options
from meshctl.topology import Topology

SESSIONS = ("ovs-vsctl", "--bare", "--columns=bfd_status", "find", "Interface", "type=geneve")

COME_UP = 4.0
"""Seconds to wait for the BFD sessions. A session that is not up sends one packet per second."""


async def start_sessions(host: Host, topology: Topology) -> None:
    """Create a temporary chassis group, so that all hosts start BFD sessions with each other."""
    await remove_group(host, topology)
    argv, name = _nbctl(host, topology), _name(host)
    for number, node in enumerate(topology.nodes):
        argv += ["--", f"--id=@c{number}", "create", "HA_Chassis", f'chassis_name="{node.name}"', f"priority={number}"]
    members = ",".join(f"@c{number}" for number in range(len(topology.nodes)))
    argv += ["--", "--id=@group", "create", "HA_Chassis_Group", f"name={name}", f"ha_chassis={members}"]
    argv += ["--", "ls-add", name, "--", "lsp-add", name, name]
    argv += ["--", "set", "Logical_Switch_Port", name, "type=external", "ha_chassis_group=@group"]
    await host.run(argv, reason="BFD must be up on the tunnels before the host is a gateway again")


async def await_sessions(host: Host, topology: Topology) -> None:
    """Wait briefly until the host's BFD sessions are up at both ends. The restore continues even after a timeout."""

    async def down() -> str:
        lines = (await host.query(SESSIONS)).stdout.splitlines()
        up = sum({"state=up", "remote_state=up"} <= set(line.split()) for line in lines)
        return "" if up >= len(topology.nodes) - 1 else f"{up} sessions are up"

    with suppress(WaitError):  # another host or ovn-northd is down
        await host.until("BFD on the tunnels", down, timeout=COME_UP)


async def remove_group(host: Host, topology: Topology) -> None:
    """Remove the temporary chassis group if it exists. Its port must be deleted first, in a separate transaction."""
    name = _name(host)
    found = await host.query(
        [*_nbctl(host, topology), "--bare", "--columns=name", "find", "HA_Chassis_Group", f"name={name}"]
    )
    if found.stdout.strip():
        for words in (("ls-del", name), ("destroy", "HA_Chassis_Group", name)):
            await host.run(
                [*_nbctl(host, topology), "--if-exists", *words], reason=f"{name} was only needed for the restore"
            )


def _name(host: Host) -> str:
    """Return the name shared by the temporary chassis group, its logical switch and its port.

    The switch and port exist because ovn-northd ignores an unused group. The name includes the host name, because
    several hosts may be restored at once.
    """
    return f"meshctl-restore-{host.name}"


def _nbctl(host: Host, topology: Topology) -> list[str]:
    """Return the ovn-nbctl command for this host. Any database server forwards writes to the leader."""
    return [
        "ovn-nbctl",
        f"--timeout={host.reply_timeout(10)}",
        "--no-leader-only",
        *remote_options(topology, topology.node(host.name)),
    ]
