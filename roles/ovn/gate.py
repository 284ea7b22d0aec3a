"""Query one host for the health checks of the ovn role."""

import asyncio

from meshctl.agent.instances import tunnels
from meshctl.host.base import Host
from meshctl.services.parsing import parse_output
from meshctl.services.systemd.units import units
from meshctl.services.tls import CA, CERTIFICATE, KEY
from meshctl.topology import Node, Topology, bracketed

from . import parse
from .central import client_query, select, status_or_none
from .checks import DaemonState
from .databases import NORTHD, databases

# Each port must complete a TLS handshake with the cluster's certificates, so that a closed port or a different program
# does not pass as TLS-only. A TLS port never answers in plain text, so only ports that fail the handshake are tried
# without TLS.
_PORTS = (
    "patience=$1 at=$2 ca=$3 cert=$4 key=$5; shift 5; for port; do { "
    'openssl s_client -connect "$at:$port" -CAfile "$ca" -cert "$cert" -key "$key" -verify_return_error '
    '</dev/null >/dev/null 2>&1 && exit; echo "no-tls $port"; '
    'ovsdb-client -t "$patience" list-dbs "tcp:$at:$port" >/dev/null 2>&1 && echo "plain $port"; '
    "} & done; wait"
)

_CHASSIS = (select("Chassis", "name"), select("Encap", "type", "ip", "chassis_name"))


async def read_daemons(host: Host, topology: Topology) -> DaemonState:
    """Read the state of a host's OVN daemons in one round trip. The result shows which daemons did not answer."""
    both = databases(topology)
    patience = host.reply_timeout(3)
    statuses, northd, controller, forwarder, sessions = await asyncio.gather(
        asyncio.gather(*(status_or_none(host, database) for database in both)),
        host.query(["ovn-appctl", "-T", patience, "-t", "ovn-northd", "status"], ok=None),
        host.query(["ovn-appctl", "-T", patience, "-t", "ovn-controller", "connection-status"], ok=None),
        host.query(["ovs-appctl", "-T", patience, "-t", "ovs-vswitchd", "version"], ok=None),
        host.query([tunnels.COMMAND[0], f"--timeout={patience}", *tunnels.COMMAND[1:]], ok=None),
    )
    return DaemonState(
        {database.letter: seen for database, seen in zip(both, statuses, strict=True)},
        northd.stdout.strip().removeprefix("Status: ") if northd.ok else await _masked(host),
        controller.stdout.strip(),
        forwarder.ok,
        parse_output(host.name, sessions.argv, tunnels.sessions, sessions.stdout) if sessions.ok else {},
    )


async def _masked(host: Host) -> str:
    return "masked" if (await units(host, NORTHD))[NORTHD].masked else ""


async def registered_chassis(host: Host, topology: Topology) -> tuple[parse.Chassis, ...] | None:
    """Return all chassis in this host's southbound database, or None if the database does not answer."""
    answer = await host.query(client_query(host, databases(topology)[1], *_CHASSIS), ok=None)
    return parse_output(host.name, answer.argv, parse.chassis, answer.stdout) if answer.ok else None


async def bad_ports(host: Host, node: Node, topology: Topology) -> list[str]:
    """Return `plain PORT` for each OVN port that answers without TLS, and `no-tls PORT` if TLS fails."""
    ports = [str(port) for database in databases(topology) for port in (database.port, database.raft_port)]
    argv = ["sh", "-c", _PORTS, "sh", host.patience(3), bracketed(node.loopback), CA, CERTIFICATE, KEY, *ports]
    return sorted((await host.query(argv)).stdout.splitlines())
