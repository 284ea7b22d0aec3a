# ruff: noqa: RUF009  (a section as a default is frozen)
"""The topology sections that contain plain settings, such as `ssh`, `ospf` and `firewall`, with their defaults."""

from dataclasses import dataclass
from ipaddress import IPv4Address
from typing import Annotated, Literal

from pydantic import Field

from meshctl.topology.incus_section import Incus
from meshctl.topology.monitoring import Monitoring
from meshctl.topology.risks import AcceptedRisks
from meshctl.topology.section import Section
from meshctl.topology.shares import Shares
from meshctl.topology.site import FloatingAddress, IncusSeries, Packages, TimeServers
from meshctl.topology.storage import Ceph
from meshctl.topology.timers import BackupTimer, RebootTimer, Timer
from meshctl.topology.ups import Ups
from meshctl.topology.values import (
    MOST_ENTRIES,
    Address,
    AgeRecipient,
    EitherNetwork,
    ImageName,
    LocalPath,
    Login,
    Milliseconds,
    Name,
    Network,
    Port,
    Seconds,
)


class Ssh(Section):
    """The settings for SSH access to the hosts.

    Omitted settings are taken from your SSH configuration. See docs/how-to/ssh.md.
    """

    user: Login = Field("root", description="The login user. A user other than root needs passwordless sudo.")
    port: Port = Field(22, description="The TCP port of sshd.")
    identity: LocalPath | None = Field(
        None, description="The private key file. Default: the keys in the SSH agent and in `~/.ssh`."
    )
    connect_timeout: Seconds = Field(15, description="The total timeout for connecting and logging in, in seconds.")


class Routing(Section):
    """The routing between the hosts' loopback addresses. See docs/explanation/routing.md."""

    protocol: Literal["ospf", "openfabric", "static"] = Field(
        "ospf",
        description="The routing protocol. `openfabric` runs FRR's fabricd with the intervals `ospf.hello` and "
        "`ospf.dead`. `static` runs no daemon, requires a full mesh, and detects a failed cable only by loss of "
        "carrier.",
    )


class Ospf(Section):
    """The OSPF settings for FRR."""

    area: Address = Field(IPv4Address("0.0.0.0"), description="The area of all links.")  # noqa: S104  (an area id)
    hello: int = Field(1, ge=1, le=65535, description="The hello interval, in seconds.")
    dead: int = Field(4, ge=1, le=65535, description="The dead interval, in seconds.")
    retransmit: int = Field(1, ge=1, le=65535, description="The retransmit interval, in seconds.")
    authentication: Literal["none", "hmac-sha-256"] | None = Field(
        None,
        description="How OSPF packets are authenticated. meshctl generates a key for the cluster. `hmac-sha-256` "
        "requires FRR 9.1 or later (Debian 13). Default: `hmac-sha-256` with `segment`, and otherwise `none`.",
    )
    redistribute: list[Network] = Field(
        default_factory=list,
        max_length=MOST_ENTRIES,
        description="OSPF advertises kernel routes within these prefixes, such as /32 routes to virtual machines.",
    )

    @property
    def requires_signing(self) -> bool:
        """Whether the topology itself asks for signed packets. `shared_network.signs_ospf` includes the default."""
        return self.authentication == "hmac-sha-256"

    @property
    def missed(self) -> int:
        """The number of hello intervals in the dead interval, rounded up and at least 2."""
        return max(2, -(-self.dead // self.hello))


class Bfd(Section):
    """The settings for Bidirectional Forwarding Detection (BFD).

    The time to detect a failed link is the product of `interval` and `multiplier`.
    """

    profile: Literal["default", "fast", "none"] = Field(
        "default",
        description="The timer preset: `default` is 3 x 300 ms, and `fast` is 3 x 50 ms. `none` disables BFD, so "
        "that only OSPF hellos detect a link that fails without losing its carrier.",
    )
    interval: int | None = Field(
        None, ge=10, le=60000, description="The transmit and receive interval, in milliseconds. Overrides the profile."
    )
    multiplier: int | None = Field(
        None,
        ge=2,
        le=255,
        description="The number of missed packets after which a link is down. Overrides the profile.",
    )

    @property
    def enabled(self) -> bool:
        """Whether BFD is enabled."""
        return self.profile != "none"

    @property
    def every(self) -> int:
        """The effective interval between BFD packets, in milliseconds."""
        return self.interval or (50 if self.profile == "fast" else 300)

    @property
    def misses(self) -> int:
        """The effective number of missed BFD packets after which a link is down."""
        return self.multiplier or 3


class Ovn(Section):
    """OVN's central databases and tunnels."""

    northbound_port: Port = Field(6641, description="The client port of the northbound database.")
    southbound_port: Port = Field(6642, description="The client port of the southbound database.")
    northbound_raft_port: Port = Field(6643, description="The Raft port of the northbound database.")
    southbound_raft_port: Port = Field(6644, description="The Raft port of the southbound database.")
    encapsulation: Literal["geneve"] = Field("geneve", description="The tunnel protocol.")


class Firewall(Section):
    """The firewall for the cluster's services, which also limits what instances reach. See docs/reference/ports.md."""

    enabled: bool = Field(
        True,
        description="Whether only cluster hosts may reach Ceph, OVN and Incus on the mesh, and instances "
        "are kept from the hosts. If false, meshctl installs no rules.",
    )
    clients: list[EitherNetwork] = Field(
        default_factory=list,
        max_length=MOST_ENTRIES,
        description="Additional networks that may reach these services, for example a CephFS client or a monitoring "
        "server. An instance or OVN router in this list is also exempt from the limits for instances.",
    )
    nas_clients: list[EitherNetwork] = Field(
        default_factory=list,
        max_length=MOST_ENTRIES,
        description="The addresses or networks behind a NAT bridge that may use the servers of `shares`, where they "
        "have the rights of a host. For an OVN network, list the address of its router on the bridge.",
    )


class Smoke(Section):
    """The smoke test, a final check that instances on all hosts can reach each other."""

    image: ImageName | None = Field(
        None,
        description="The image of the test instances, written as `server:alias`. By default meshctl builds an image "
        "from BusyBox.",
    )


class Secrets(Section):
    """The encryption of backups, and of a CA key in the operator's state directory."""

    age_recipients: list[AgeRecipient] = Field(
        default_factory=list,
        max_length=20,
        description="The age or SSH public keys of the operators. Backups are encrypted to them with age, and so is "
        "the key of your own CA. If the list is empty, that key is stored unencrypted with mode 0600.",
    )


class Certify(Section):
    """The thresholds and load limits of `meshctl certify`. See docs/how-to/certify.md."""

    throughput: int | None = Field(
        None,
        ge=1,
        description="The minimum throughput in each direction, in Mbit/s. Default: 70 % of the NIC's speed or of "
        "`rate`, whichever is lower.",
    )
    rate: int = Field(1000, ge=1, description="The maximum rate at which the throughput test sends, in Mbit/s.")
    seconds: int = Field(
        3, ge=1, le=60, description="The duration of the throughput test in each direction, in seconds."
    )
    latency_median: Milliseconds = Field(
        1, description="The maximum median round-trip time of an idle link, in milliseconds."
    )
    latency_p99: Milliseconds = Field(
        5, description="The maximum 99th-percentile round-trip time of an idle link, in milliseconds."
    )
    loss: float = Field(0.1, ge=0, le=100, description="The maximum packet loss, in percent.")
    clock: Milliseconds = Field(50, description="The maximum offset between the clocks of two hosts, in milliseconds.")
    disk_writes: int | None = Field(
        None,
        ge=1,
        description="The minimum number of synchronous 4 KiB writes per second for an SSD. If unset, fewer than 1000 "
        "writes per second cause only a warning.",
    )
    failover_carrier: Milliseconds = Field(
        100, description="The maximum outage when a cable fails and both ends lose their carrier, in milliseconds."
    )
    failover_silent: Milliseconds | None = Field(
        None,
        description="The maximum outage when a cable fails and one end keeps its carrier, in milliseconds. Default: "
        "the detection time of BFD or OSPF plus 100 ms.",
    )


class Timeouts(Section):
    """Timeouts, in seconds. meshctl never waits indefinitely."""

    command: Seconds = Field(
        60, description="The timeout for a command that changes a host, unless the command has its own timeout."
    )
    gate: Seconds = Field(
        120, description="How long to wait for the health check of a role, such as `ceph_osd` or `ovn`, to pass."
    )
    packages: Seconds = Field(1200, description="The timeout for installing packages on one host.")
    slow: float = Field(
        1,
        ge=1,
        le=100,
        description="A factor for slow or busy hosts. It multiplies `packages` and all built-in timeouts, including "
        "the defaults of `command`, `gate`, `ssh.connect_timeout` and the option `--timeout`. It "
        "also multiplies the leader election timeouts of OVN and Ceph, by at most 10. For OVN, this applies only "
        "when the databases are created. Above 6, the agents also check less often.",
    )

    def unless_set(self, section: Section, key: str, seconds: float | None = None) -> float:
        """Return a setting, or seconds derived from it. They are multiplied by `slow` unless the topology sets it."""
        seconds = getattr(section, key) if seconds is None else seconds
        return seconds if key in section.model_fields_set else self.stretched(seconds)

    def of_gate(self, seconds: float | None = None) -> float:
        """Return the time that a health check may take, which is `gate` unless its role asks for other seconds."""
        return self.unless_set(self, "gate", seconds)

    def stretched(self, seconds: float) -> float:
        """Multiply a built-in timeout for a cluster-wide operation by the factor `timeouts.slow`.

        Timeouts for operations on a single host are scaled by the `Host` class instead.
        """
        return seconds * self.slow


@dataclass(frozen=True, kw_only=True)
class Settings:
    """The sections with plain settings, which both the parsed file (`Document`) and `Topology` inherit."""

    ssh: Ssh = Ssh()
    routing: Routing = Routing()
    ospf: Ospf = Ospf()
    bfd: Bfd = Bfd()
    ovn: Ovn = Ovn()
    ceph: Ceph = Ceph()
    incus: Incus = Incus()
    firewall: Firewall = Firewall()
    monitoring: Monitoring | None = None
    ups: Ups | None = None
    shares: Shares = None
    floating: FloatingAddress | None = None
    ntp: TimeServers = ()
    incus_series: IncusSeries = None
    reboot: RebootTimer | None = None
    backup: BackupTimer | None = None
    backups: Annotated[
        dict[Name, BackupTimer] | None,
        Field(max_length=16, description="Several repositories, by names that you choose."),
    ] = None
    renewal: Timer | None = None
    smoke: Smoke = Smoke()
    secrets: Secrets = Secrets()
    packages: Packages = Packages()
    certify: Certify = Certify()
    timeouts: Timeouts = Timeouts()
    accept: AcceptedRisks = ()
