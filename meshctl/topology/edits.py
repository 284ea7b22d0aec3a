"""Describe what happens on a running cluster when each topology key is changed or deleted.

This module only documents the effects. They are implemented in the roles.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum


class Effect(StrEnum):
    """The possible effects of a topology edit, as explained in docs/reference/topology.md."""

    APPLIED = "applied"
    RESTART = "restart"
    REFUSED = "refused"
    KEPT = "kept"


@dataclass(frozen=True, slots=True)
class Edit:
    """The effects of changing and of deleting a topology key.

    For a section, list or mapping, the effects are those of adding and of deleting an entry.
    """

    changed: Effect = Effect.APPLIED
    deleted: Effect = Effect.APPLIED
    remark: str = ""
    noted: bool = False
    """Whether `deleted.py` prints `remark` when the key is deleted but its value stays in effect.

    If False, the role that manages the setting informs the operator instead.
    """


def _applied(keys: str, remark: str = "") -> dict[str, Edit]:
    return dict.fromkeys(keys.split(), Edit(remark=remark))


def _restart(keys: str, remark: str) -> dict[str, Edit]:
    return dict.fromkeys(keys.split(), Edit(Effect.RESTART, Effect.RESTART, remark))


def _refused(keys: str, remark: str) -> dict[str, Edit]:
    return dict.fromkeys(keys.split(), Edit(Effect.REFUSED, Effect.REFUSED, remark))


def _kept(keys: str, remark: str, *, noted: bool = True) -> dict[str, Edit]:
    return dict.fromkeys(keys.split(), Edit(Effect.APPLIED, Effect.KEPT, remark, noted))


_REBUILD = "Rebuild the cluster with `backup`, `destroy`, `bootstrap` and `restore-backup`."
_REJOIN = "Run `remove` for the host, edit its entry, and run `add`."
_MTU = "A lower MTU requires a restart of the instances. A higher MTU takes effect at their next start."
_SUBNET = "Stop the network's instances first."
_CHOSEN = Edit(Effect.REFUSED, Effect.KEPT, _SUBNET, noted=True)
_NIC = "Incus restarts; instances keep running."
_ISOLATED = "A network that has an uplink cannot become isolated."
_DNS = "Instances get the new servers when they renew their DHCP lease."
_FIRST_BOOT = "It is refused unless `accept` lists `repeated-first-boot`."
_FIXED_IN_LAN = f"For an instance with a fixed address in the LAN, the edit repeats the first boot. {_FIRST_BOOT}"
_VALUE = "To change the setting, configure the value that you want."
_INSTANCE = "`plan` names the changes that wait for `meshctl instance restart`."
_INSTALL = "Only new images use the setting. Installed hosts do not change."
_DATA = "The data stays."
_POOL = _applied("quota") | _kept("class failure_domain replicas min_size bulk", _VALUE)

EDITS: Mapping[str, Mapping[str, Edit]] = {
    "Document": _refused("cluster", _REBUILD)
    | {
        "nodes": Edit(
            deleted=Effect.REFUSED, remark="Use the `add` and `remove` commands to add, remove or rename a host."
        )
    }
    | _applied(
        "segment", "To move from the management NIC to cables, add the cables in one run and delete it in the next."
    )
    | _applied("cables mesh ssh routing ospf bfd ovn ceph incus firewall monitoring ups shares")
    | _applied("reboot backup backups renewal smoke secrets packages certify timeouts floating ntp accept")
    | _applied("install", _INSTALL)
    | {"incus_series": Edit(Effect.REFUSED, remark="Run `upgrade --backports` to move from 6.0 to 7.0.")}
    | _applied("voters", "Each run must keep one current voter, and cannot reduce the voters to fewer than three.")
    | {"uplink": Edit(deleted=Effect.REFUSED, remark=_ISOLATED)},
    "AclSection": _applied("ingress egress"),
    "BackupTimer": _applied("every window rclone_config keep volumes without")
    | _applied("exclude limit check append_only secret ssh_key known_hosts ca_certificate")
    | _applied("to", "Earlier backups stay where they are."),
    "BalancerSection": _applied("ports config"),
    "Bfd": _applied("profile interval multiplier"),
    "BgpSection": _applied("asn hosts hosts6 providers announce vrrp"),
    "Bmc": _applied("url user secret fingerprint"),
    "BondSection": _applied("strands")
    | _refused("mode lacp_rate hash min_links", "Delete the bond on both hosts first, one cable at a time."),
    "CableSection": _applied("cable prefix addresses cost switch bond vlan") | _restart("mtu", _MTU),
    "Ceph": _refused("pool", "Add a pool, and move the instances.")
    | _kept("pools filesystems", _DATA, noted=False)
    | _applied("gateway", "If the key is deleted, the gateways stop and the objects are kept.")
    | _applied("classes osd_memory_target scrub fast_failover bypass_disks")
    | _restart("local_reads", "An instance reads in the new way from its next start or move.")
    | _kept("replicas", "To reduce the number of replicas, configure the number explicitly.")
    | _restart("encryption", "Run `meshctl reboot` to restart the Ceph daemons."),
    "CephPoolSection": _POOL,
    "CertificateSection": _applied("projects view certificate type"),
    "Certify": _applied("throughput rate seconds latency_median latency_p99 loss clock disk_writes")
    | _applied("failover_carrier failover_silent"),
    "ClassSection": _applied("primary_affinity"),
    "Disk": _refused("path", "Use `disk replace`. A different path to the same disk is accepted.")
    | _refused("mode db encrypted osds", "Use `disk replace --working --wipe`.")
    | _refused("vm", _REBUILD)
    | _kept("device_class", _VALUE)
    | _applied("primary_affinity"),
    "Endpoint": _applied("url url_file secret"),
    "Heartbeat": _applied("url url_file secret"),
    "FilesystemPoolSection": _POOL | _refused("pool", "Add a file system, and copy the files."),
    "FilesystemSection": _applied("metadata data snapshots"),
    "Firewall": _applied("enabled clients nas_clients"),
    "Floating": _applied("address names vrrp"),
    "ForwardSection": _applied("target ports"),
    "GatewaySection": _applied("port tls names nodes metadata data")
    | _kept("users", "The user's keys work until you run `radosgw-admin user suspend --uid=NAME`."),
    "ImageSection": _applied("image server protocol certificate type auto_update file rootfs")
    | _kept("projects", "The image stays in the project.", noted=False),
    "Incus": _refused("port", _REBUILD)
    | _applied("api healing healing_delay restart_crashed virtual_machines reserved_memory zone_transfers config")
    | _applied("authorization oidc users")
    | _applied("keep_apart", "Running instances are not migrated. `status` lists the migrations that are needed.")
    | _applied("certificates", "A deleted certificate loses its access.")
    | _refused("remote_pool local_pool", "Add a pool to `storage`, and move the instances.")
    | _refused("uplink network", "Add a network to `networks`.")
    | _refused("network_address network_address6 network_nat6", _SUBNET)
    | _kept("storage images projects", _DATA, noted=False)
    | _kept("instances", "Use `meshctl instance delete` to delete the instance.", noted=False)
    | _applied("web_ui", _NIC)
    | _kept("networks", "The network's forwards, load balancers and peerings are deleted.", noted=False)
    | _kept("acls", "To delete the ACL, run `incus network acl delete NAME`.")
    | _applied("domain", "The name servers stop serving the old domain, and its zone is kept.")
    | _kept("zones", "To delete the zone, run `incus network zone delete NAME`.")
    | _kept("groups", "Instances and projects may still refer to the group.")
    | _kept("profiles", "Instances may still use the profile."),
    "Install": _applied("gateway dns dhcp disk system_size", _INSTALL),
    "Instance": _refused("type", "Add an instance with a different name.")
    | _kept("image host", "The value is used only to create the instance.", noted=False)
    | _kept("project", "The entry then describes a different instance. The old one is kept.", noted=False)
    | _applied("boot_order running port")
    | _restart("cpu memory config devices networks profiles", _INSTANCE)
    | _restart("iso", "Deleting it detaches the volume. Another file is copied only after you delete that volume.")
    | _restart("windows", "If the key is deleted, the machine keeps its TPM.")
    | _restart("disks", "A deleted disk is detached, and its volume is kept.")
    | _restart("cloud_init cloud_init_file", f"The edit repeats the first boot. {_FIRST_BOOT}"),
    "InstanceDisk": _kept("size", "A disk can only grow. A virtual machine needs a restart.", noted=False)
    | _refused("pool", "Move the instance or volume with Incus first.")
    | _applied("config", "A deleted option is unset. Existing snapshots are kept.")
    | _restart("path", _INSTANCE),
    "InstanceNic": _restart("network address address6 mac anycast", _INSTANCE)
    | _applied("acls")
    | _applied("router", _FIXED_IN_LAN),
    "InstanceSection": _applied(
        "cpu memory processes", "If the tenant has changed a value, meshctl keeps the tenant's value."
    )
    | _applied("disk", "A smaller size is refused while instances use the profile."),
    "LanBond": _applied("nics", "The first NIC cannot change.")
    | _applied("mode lacp_rate hash min_links", "The host leaves the LAN for some seconds."),
    "LimitsSection": _applied(
        "instances containers virtual_machines cpu memory processes disk networks",
        "Incus rejects a limit below the current usage.",
    ),
    "Mail": _applied("to sender server port tls user secret"),
    "Matrix": _applied("url room secret"),
    "MeshSection": _refused("loopbacks", _REBUILD)
    | _applied("loopbacks6", "The edit is refused in an IPv6-only mesh.")
    | _applied("links renderer")
    | _restart("mtu", _MTU),
    "Monitoring": _applied("mail ntfy matrix webhook heartbeat page prometheus zabbix"),
    "NetworkSection": _refused("type", "Add a network with a different name.")
    | {"address": _CHOSEN}
    | _refused("address6 nat nat6", _SUBNET)
    | _refused("vlan", "The VLAN can be changed only while the network is unused.")
    | _applied("acls zone forwards load_balancers peers gateway range gateway6 range6 routes config")
    | _applied("uplink", _ISOLATED)
    | _applied("nic nodes", _NIC)
    | _refused("bridge", "Remove the old bridge from the console first.")
    | _applied("default", "Existing instances stay on their network.")
    | _applied("dns", f"{_DNS} {_FIXED_IN_LAN}")
    | _restart("search", _FIXED_IN_LAN),
    "NodeInstall": _applied("gateway dns dhcp disk system_size mac serial", _INSTALL),
    "NodeSection": _applied("address management_nic host_key", "Change the setting on the host first.")
    | _kept("disks", "Use `disk remove` to remove the OSD.", noted=False)
    | _refused("id loopback", _REJOIN)
    | _applied("loopback6", "The edit is refused in an IPv6-only mesh.")
    | _applied("uplink_nic", _NIC)
    | _applied("bond", "Change `management_nic` with it. The edit is refused while the interface carries other VLANs.")
    | _applied("witness instances", "Move the host's instances away first. For a witness, also use `disk remove`.")
    | _applied("segment_nic macs paths renderer bmc")
    | _applied("install", _INSTALL),
    "OidcSection": _applied("issuer client audience claim"),
    "Ospf": _applied("area hello dead retransmit authentication redistribute"),
    "Ovn": _applied("encapsulation")
    | _refused("northbound_port southbound_port northbound_raft_port southbound_raft_port", _REBUILD),
    "OwnNetworkSection": {"address": _CHOSEN} | _refused("address6 nat nat6", _SUBNET) | _applied("uplink config"),
    "Page": _applied("secret user port"),
    "Packages": _kept("extra", "meshctl does not remove packages.")
    | _applied("install proxy mirror security_mirror ceph"),
    "CephSource": _applied("url key suite component"),
    "PoolSection": _refused("ceph cephfs driver source nodes", "Add a pool, and move the instances.")
    | _applied("config", "Changes to member-specific settings such as `size` are refused. Set them in Incus first."),
    "ProfileSection": _applied("devices")
    | _restart("config", "Keys such as `environment.*` require an instance restart, which `status` does not report."),
    "ProjectSection": _applied("pools networks limits instance allow", "Incus rejects a limit below the current usage.")
    | _applied("addresses", "Removing an address that is in use is refused.")
    | _applied("shares", "Incus rejects the removal of a share that an instance or a profile still uses.")
    | _applied("uplinks", "Adding or deleting the key is refused unless the project is empty.")
    | _refused("images", "The setting can be changed only while the project is empty.")
    | _kept("own_networks profiles", "The network or profile now belongs to the tenant.")
    | _applied("groups", "Running instances stay where they are."),
    "ProviderSection": _applied("address address6 asn bfd"),
    "RebootTimer": _applied("every window if_needed"),
    "Retention": _applied("last days weeks months years", "The next backup deletes what is no longer kept."),
    "Routing": _applied("protocol"),
    "RuleSection": _applied("action protocol source destination source_port destination_port")
    | _applied("icmp_type icmp_code state description"),
    "Secrets": _kept(
        "age_recipients", "The recipient can still decrypt earlier backups and earlier copies of the CA key."
    ),
    "SegmentSection": _applied("nic vlan prefix cost") | _restart("mtu", _MTU),
    "Smoke": _applied("image"),
    "Ssh": _applied("user port identity", "Change the setting on the hosts first.") | _applied("connect_timeout"),
    "Timeouts": _applied("command gate packages")
    | _restart("slow", "Run `meshctl reboot` to restart the Ceph daemons."),
    "Timer": _applied("every window"),
    "Uplink": _applied("nic vlan", _NIC)
    | _applied("bridge bgp", "A new bridge is refused until you remove the NIC from Open vSwitch.")
    | _applied("gateway gateway6 routes")
    | _applied("range range6", "Routers outside the new range get a new address.")
    | _applied("dns", _DNS),
    "Share": _applied("source user secret options", "Running instances keep the old mount until they restart.")
    | _applied("follow_links", "Turning it off is refused while a disk's source or a backup leads through a link."),
    "Ups": _applied("host driver device options shutdown_after server port name user secret"),
    "UserSection": _applied("projects view"),
    "Zabbix": _applied("server port secret"),
    "ZoneSection": _applied("records config"),
}
"""The effects of edits, by model name and key. Deleting a section deletes each key in it."""
