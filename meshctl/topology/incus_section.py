"""The `incus` section of a topology."""

from ipaddress import IPv4Interface
from typing import Annotated, Literal

from pydantic import Field

from meshctl.topology.images import Image
from meshctl.topology.instances import Instance
from meshctl.topology.networks import AclSection, NetworkSection, ZoneSection
from meshctl.topology.pools import PoolSection
from meshctl.topology.projects import CertificateSection, OidcSection, ProfileSection, ProjectSection, UserSection
from meshctl.topology.section import Section
from meshctl.topology.values import (
    MOST_ENTRIES,
    MOST_INSTANCES,
    SIZED,
    Domain,
    ImageAlias,
    InstanceName,
    Interface4,
    Interface6,
    LocalPath,
    Name,
    NodeName,
    Port,
    ProjectName,
    SettingName,
    SettingValue,
    UserName,
    ZoneName,
)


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
    authorization: Literal["certificates", "scriptlet"] | None = Field(
        None,
        description="The authorization method. With `certificates`, Incus restricts each certificate to its "
        "projects. With `scriptlet`, meshctl installs an authorization scriptlet that also hides tenants from "
        "each other and supports `view` and `users`. Default: `scriptlet` with `projects`, `oidc`, `users` or `view`.",
    )
    oidc: OidcSection | None = Field(None, description="Enables login through OpenID Connect.")
    users: dict[UserName, UserSection] = Field(
        default_factory=dict,
        max_length=MOST_ENTRIES,
        description="The users who may log in through OpenID Connect, by name.",
    )

    @property
    def needs_scriptlet(self) -> bool:
        """Whether the topology asks for the authorization scriptlet, or grants rights that only it can enforce."""
        if self.authorization:
            return self.authorization == "scriptlet"
        return bool(self.oidc or self.users or any(one.view for one in self.certificates.values()))

    @property
    def uses_scriptlet(self) -> bool:
        """Whether the topology needs the authorization scriptlet, or gets it by default because it has projects."""
        return self.needs_scriptlet or (self.authorization is None and bool(self.projects))
