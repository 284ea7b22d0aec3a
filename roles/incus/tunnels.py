"""BFD on the tunnels of a member that is restored, before Incus makes it a gateway again.

OVN runs BFD between the chassis of a gateway group, and each host sends to the first gateway whose session is up. Incus
adds the member with its former priority at once, and the sessions come up a second or two apart: so long some hosts
send to a gateway that has handed over. A group of meshctl's own, which routes nothing, has them up before.
"""

from contextlib import suppress

from meshctl.errors import WaitError
from meshctl.host.base import Host
from meshctl.topology import Topology

SESSIONS = ("ovs-vsctl", "--bare", "--columns=bfd_status", "find", "Interface", "type=geneve")

COME_UP = 4.0
"""Seconds; a session that is not up sends once a second."""


async def watch(host: Host, topology: Topology) -> None:
    """Have all hosts start their sessions with each other."""
    await forget(host)
    argv, name = _nbctl(host), _name(host)
    for number, node in enumerate(topology.nodes):
        argv += ["--", f"--id=@c{number}", "create", "HA_Chassis", f'chassis_name="{node.name}"', f"priority={number}"]
    members = ",".join(f"@c{number}" for number in range(len(topology.nodes)))
    argv += ["--", "--id=@group", "create", "HA_Chassis_Group", f"name={name}", f"ha_chassis={members}"]
    argv += ["--", "ls-add", name, "--", "lsp-add", name, name]
    argv += ["--", "set", "Logical_Switch_Port", name, "type=external", "ha_chassis_group=@group"]
    await host.run(argv, reason="BFD is up on its tunnels before it is a gateway again")


async def come_up(host: Host, topology: Topology) -> None:
    """Wait until both ends of the host's sessions are up, but not for long: instances are worth more than a second."""

    async def down() -> str:
        said = (await host.query(SESSIONS)).stdout.splitlines()
        up = sum({"state=up", "remote_state=up"} <= set(line.split()) for line in said)
        return "" if up >= len(topology.nodes) - 1 else f"{up} are up"

    with suppress(WaitError):  # another host is down, or northd is
        await host.until("BFD on the tunnels", down, timeout=COME_UP)


async def forget(host: Host) -> None:
    """Remove the group, also that of an interrupted run. It can't go in one transaction with its port."""
    name = _name(host)
    found = await host.query([*_nbctl(host), "--bare", "--columns=name", "find", "HA_Chassis_Group", f"name={name}"])
    if found.stdout.strip():
        for words in (("ls-del", name), ("destroy", "HA_Chassis_Group", name)):
            await host.run([*_nbctl(host), "--if-exists", *words], reason=f"{name} was for a restoration only")


def _name(host: Host) -> str:
    """Of the group, and of the switch and port without which northd would ignore it. Hosts may be restored together."""
    return f"meshctl-restore-{host.name}"


def _nbctl(host: Host) -> list[str]:
    """On the host's own server, which passes writes on to the leader."""
    return ["ovn-nbctl", f"--timeout={host.patience(10)}", "--no-leader-only"]
