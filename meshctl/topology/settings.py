# ruff: noqa: RUF009  (a section as a default is frozen)
"""The topology sections that contain plain settings, such as `ssh`, `ospf` and `incus`, with their defaults."""

from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Interface
from typing import Annotated, Literal

from pydantic import Field

from meshctl.topology.images import Image
from meshctl.topology.instances import Instance
from meshctl.topology.monitoring import Monitoring
from meshctl.topology.networks import AclSection, NetworkSection, ZoneSection
from meshctl.topology.pools import PoolSection
from meshctl.topology.projects import CertificateSection, OidcSection, ProfileSection, ProjectSection, UserSection
from meshctl.topology.section import Section
from meshctl.topology.shares import Shares
from meshctl.topology.site import FloatingAddress, IncusSeries, Packages, TimeServers
from meshctl.topology.storage import Ceph
from meshctl.topology.timers import BackupTimer, RebootTimer, Timer
from meshctl.topology.ups import Ups
from meshctl.topology.values import (
    MOST_ENTRIES,
    MOST_INSTANCES,
    SIZED,
    Address,
    AgeRecipient,
    Domain,
    EitherNetwork,
    ImageAlias,
    ImageName,
    InstanceName,
    Interface4,
    Interface6,
    LocalPath,
    Login,
    Milliseconds,
    Name,
    Network,
    NodeName,
    Port,
    ProjectName,
    Seconds,
    SettingName,
    SettingValue,
    UserName,
    ZoneName,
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
    authentication: Literal["none", "hmac-sha-256"] = Field(
        "none",
        description="How OSPF packets are authenticated. meshctl generates a key for the cluster. `hmac-sha-256` "
        "requires FRR 9.1 or later (Debian 13).",
    )
    redistribute: list[Network] = Field(
        default_factory=list,
        max_length=MOST_ENTRIES,
        description="OSPF advertises kernel routes within these prefixes, such as /32 routes to virtual machines.",
    )

    @property
    def signed(self) -> bool:
        """Whether OSPF packets are authenticated."""
        return self.authentication != "none"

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


class Incus(Section):
    """The settings of the Incus cluster."""

    port: Port = Field(8443, description="The TCP port for the API and for cluster traffic.")
    api: Literal["management", "mesh", "all"] = Field(
        "management",
        description="The host addresses on which the API is available in addition to the mesh: the management "
        "address (`management`), every address (`all`), or no other address (`mesh`).",
    )
    healing: bool | None = Field(
        None,
        description="Whether the Ceph-backed instances of a failed host are restarted on the other hosts. Default: "
        "enabled with three or more hosts, unless the data has only one replica. "
        "See docs/explanation/healing.md.",
    )
    healing_delay: int = Field(
        10,
        ge=10,
        le=3600,
        description="The seconds for which a host must be silent before its instances are restarted on other hosts. "
        "Without `ceph.fast_failover`, and after an orderly shutdown, the wait is at least 30. A host that still "
        "answers pings in the LAN gets at least 90.",
    )
    restart_crashed: bool = Field(
        True,
        description="Whether an instance that crashes is started again, up to three times in an hour. To exempt one "
        "instance, set its `boot.autorestart` to false.",
    )
    virtual_machines: bool = Field(
        True,
        description="Whether the cluster supports virtual machines. If true, meshctl installs their packages, "
        "enables live migration for new VMs, and starts a VM in the smoke test. If false, it sets up containers "
        "only, but does not remove installed packages. See docs/how-to/virtual-machines.md.",
    )
    reserved_memory: Annotated[int, Field(ge=0), SIZED] | None = Field(
        None,
        description="The memory on each host that is not available to instances, such as `6GiB`. Default: 1.5 GiB "
        "plus the memory targets of the host's OSDs, plus 1 GiB with CephFS and 256 MiB with object storage.",
    )
    keep_apart: list[Annotated[list[InstanceName], Field(min_length=2, max_length=MOST_ENTRIES)]] = Field(
        default_factory=list,
        max_length=MOST_ENTRIES,
        description="Anti-affinity groups, such as `[[ns1, ns2]]`. The instances of a group share a host only if no "
        "other host can run them.",
    )
    remote_pool: Name = Field("remote", description="The name of the storage pool on Ceph.")
    local_pool: Name = Field("local", description="The name of the local `dir` storage pool on each host.")
    uplink: Name = Field(
        "UPLINK",
        description="The name of the network that OVN networks use as their uplink. Without an `uplink` section, it "
        "can name a bridge or physical network in `networks`.",
    )
    network: Name = Field("overlay", description="The name of the OVN network that every cluster has.")
    network_address: Interface4 = Field(
        IPv4Interface("10.158.0.1/24"),
        description="The IPv4 router address of the default OVN network, with prefix length.",
    )
    network_address6: Interface6 | None = Field(
        None,
        description="The IPv6 router address of the default OVN network, with prefix length. Default: a unique local "
        "address if `uplink.gateway6` is set, otherwise no IPv6.",
    )
    network_nat6: bool = Field(
        True,
        description="Whether the default OVN network uses NAT for IPv6. If false, instances keep their IPv6 "
        "addresses on the uplink.",
    )
    storage: dict[Name, PoolSection] = Field(
        default_factory=dict, max_length=MOST_ENTRIES, description="Additional storage pools, by name."
    )
    networks: dict[Name, NetworkSection] = Field(
        default_factory=dict, max_length=MOST_ENTRIES, description="Additional networks, by name."
    )
    acls: dict[Name, AclSection] = Field(
        default_factory=dict, max_length=MOST_ENTRIES, description="Network ACLs by name."
    )
    zones: dict[ZoneName, ZoneSection] = Field(
        default_factory=dict, max_length=MOST_ENTRIES, description="DNS zones by name."
    )
    domain: Domain | None = Field(
        None,
        description="A domain such as `guests.example.net`, in which the hosts answer DNS queries for the names of "
        "instances. See docs/how-to/networks.md. Default: no name server.",
    )
    zone_transfers: Port | None = Field(
        None,
        description="The port on which each host serves zone transfers (AXFR) to the servers in a zone's "
        "`peers.NAME.address` setting. Default: disabled.",
    )
    images: dict[ImageAlias, Image] = Field(
        default_factory=dict,
        max_length=MOST_ENTRIES,
        description="The images that Incus stores, by their alias in the cluster.",
    )
    instances: dict[InstanceName, Instance] = Field(
        default_factory=dict,
        max_length=MOST_INSTANCES,
        description="Containers and virtual machines, by NAME or PROJECT/NAME. Other instances are left alone.",
    )
    web_ui: bool | LocalPath = Field(
        False,
        description="Installs the web interface: `true` for the upstream package, or the name of a .deb file or tar "
        "archive, relative to the topology file. See docs/how-to/access.md.",
    )
    config: dict[SettingName, SettingValue] = Field(
        default_factory=dict,
        max_length=MOST_ENTRIES,
        description="Additional cluster-wide Incus server settings, such as `images.auto_update_interval`.",
    )
    groups: dict[Name, list[NodeName]] = Field(
        default_factory=dict,
        max_length=MOST_ENTRIES,
        description="Cluster groups and their hosts. `incus launch … --target @NAME` places an instance on a host of "
        "the group.",
    )
    projects: dict[ProjectName, ProjectSection] = Field(
        default_factory=dict, max_length=MOST_ENTRIES, description="Tenant projects, by name."
    )
    profiles: dict[Name, ProfileSection] = Field(
        default_factory=dict, max_length=MOST_ENTRIES, description="The profiles of the `default` project, by name."
    )
    certificates: dict[Name, CertificateSection] = Field(
        default_factory=dict, max_length=MOST_ENTRIES, description="The client certificates that Incus trusts, by name."
    )
    authorization: Literal["certificates", "scriptlet"] = Field(
        "certificates",
        description="The authorization method. With `certificates`, Incus restricts each certificate to its "
        "projects. With `scriptlet`, meshctl installs an authorization scriptlet that also hides tenants from "
        "each other and supports `view` and `users`.",
    )
    oidc: OidcSection | None = Field(None, description="Enables login through OpenID Connect.")
    users: dict[UserName, UserSection] = Field(
        default_factory=dict,
        max_length=MOST_ENTRIES,
        description="The users who may log in through OpenID Connect, by name.",
    )


class Firewall(Section):
    """The firewall for the cluster's services. It does not affect SSH or your own services."""

    enabled: bool = Field(
        True,
        description="Whether only cluster hosts may reach Ceph, OVN and Incus on the mesh. If false, meshctl "
        "installs no rules. See docs/reference/ports.md.",
    )
    clients: list[EitherNetwork] = Field(
        default_factory=list,
        max_length=MOST_ENTRIES,
        description="Additional networks that may reach these services, for example a CephFS client or a monitoring "
        "server.",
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
    """The encryption of the CA's private key in the operator's state directory."""

    age_recipients: list[AgeRecipient] = Field(
        default_factory=list,
        max_length=20,
        description="The age or SSH public keys of the operators who may issue certificates. The CA key is encrypted "
        "to them with age. If the list is empty, the key is stored unencrypted with mode 0600.",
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
        "when the databases are created.",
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
