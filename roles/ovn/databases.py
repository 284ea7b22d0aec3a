"""Derive the names, ports, addresses and options of OVN's two databases from the topology."""

from dataclasses import dataclass

from meshctl.services import slow_hosts
from meshctl.services.tls import CA, CERTIFICATE, KEY
from meshctl.topology import Node, Topology, bracketed, endpoint

NORTHD = "ovn-northd.service"
CONTROLLER = "ovn-controller.service"
FORWARDER = "ovs-vswitchd.service"
CENTRAL = "ovn-central.service"
UMBRELLAS = (CENTRAL, "ovn-host.service")
"""The systemd units that start all other OVN units at boot."""

SERVER_ARGUMENTS = frozenset({f"--private-key={KEY}", f"--certificate={CERTIFICATE}", f"--ca-cert={CA}"})
"""The arguments that show that a running daemon uses the cluster's certificates."""

_FILES = (("key", KEY), ("cert", CERTIFICATE), ("ca-cert", CA))


@dataclass(frozen=True, slots=True)
class Database:
    """One of OVN's databases on any host of a cluster."""

    letter: str
    """The abbreviation, `nb` or `sb`, that appears in the names of files, units and options."""
    schema: str
    port: int
    raft_port: int
    everywhere: str = ""
    """The suffix (`:[::]`) that makes the server listen on IPv6. If it is empty, the server listens only on IPv4."""

    @property
    def unit(self) -> str:
        """The server's systemd unit."""
        return f"ovn-ovsdb-server-{self.letter}.service"

    @property
    def file(self) -> str:
        """The path of the database file."""
        return f"/var/lib/ovn/ovn{self.letter}_db.db"

    @property
    def draft(self) -> str:
        """The path at which a replacement for the database file is prepared."""
        return f"{self.file}.draft"

    @property
    def schema_file(self) -> str:
        """The path of the schema file that the OVN package installs."""
        return f"/usr/share/ovn/ovn-{self.letter}.ovsschema"

    @property
    def socket(self) -> str:
        """The server's local socket for clients."""
        return f"unix:/var/run/ovn/ovn{self.letter}_db.sock"

    @property
    def control(self) -> str:
        """The server's local socket for ovs-appctl."""
        return f"/var/run/ovn/ovn{self.letter}_db.ctl"

    def raft(self, node: Node) -> str:
        """Return the Raft address of the node's server."""
        return f"ssl:{endpoint(node.loopback, self.raft_port)}"

    def clients(self, topology: Topology) -> str:
        """Return the comma-separated addresses at which clients reach all members."""
        return ",".join(f"ssl:{endpoint(node.loopback, self.port)}" for node in topology.voters)

    @property
    def listener(self) -> str:
        """The listening address for the `set-connection` command of ovn-nbctl or ovn-sbctl.

        All cluster members share this setting, so it cannot contain the IP address of a particular host.
        """
        return f"pssl:{self.port}" + self.everywhere

    def status(self) -> list[str]:
        """Return the command that shows the Raft status of the local server."""
        return ["ovs-appctl", "-t", self.control, "cluster/status", self.schema]


def election_timer(topology: Topology) -> str:
    """Return the `ovsdb-tool create-cluster` option that sets the Raft election timeout in milliseconds.

    The default is 1000, and joining members inherit the value (ovsdb(7)). The heartbeat interval is a third of it.
    """
    return f"--election-timer={slow_hosts.timers(topology).ovn_election}"


def databases(topology: Topology) -> tuple[Database, Database]:
    """Return the northbound and southbound databases, in that order."""
    ovn, everywhere = topology.ovn, "" if topology.loopbacks.version == 4 else ":[::]"  # noqa: PLR2004  (IPv4)
    return (
        Database("nb", "OVN_Northbound", ovn.northbound_port, ovn.northbound_raft_port, everywhere),
        Database("sb", "OVN_Southbound", ovn.southbound_port, ovn.southbound_raft_port, everywhere),
    )


def central_options(topology: Topology, node: Node) -> list[str]:
    """Return a host's ovn-ctl options for /etc/default/ovn-central. Only voters have any."""
    if not node.voter:
        return []
    both = databases(topology)
    options = [option for database in both for option in _database_options(topology, node, database)]
    options += [f"--ovn-northd-ssl-{name}={path}" for name, path in _FILES]
    return options + [f"--ovn-northd-{db.letter}-db={db.clients(topology)}" for db in both]


def northd_arguments(topology: Topology) -> frozenset[str]:
    """Return the arguments that show that a running northd uses this cluster's databases and certificates."""
    lists = {f"--ovn{db.letter}-db={db.clients(topology)}" for db in databases(topology)}
    return SERVER_ARGUMENTS | lists


def _database_options(topology: Topology, node: Node, database: Database) -> list[str]:
    cluster = f"--db-{database.letter}-cluster"
    options = [
        f"{cluster}-local-addr={bracketed(node.loopback)}",
        f"{cluster}-local-port={database.raft_port}",
        f"{cluster}-local-proto=ssl",
    ]
    others = [other for other in topology.voters if other.name != node.name]
    if others:
        options += [
            f"{cluster}-remote-addr={bracketed(others[0].loopback)}",
            f"{cluster}-remote-port={database.raft_port}",
            f"{cluster}-remote-proto=ssl",
        ]
    return options + [f"--ovn-{database.letter}-db-ssl-{name}={path}" for name, path in _FILES]
