"""Storage pools of Incus beside the two that every cluster has."""

from typing import Literal

from pydantic import Field

from meshctl.topology.section import Section
from meshctl.topology.values import MOST_ENTRIES, Name, NodeName, PoolSource, SettingName, SettingValue

MEMBERS_OWN = frozenset({"size", "zfs.pool_name", "lvm.thinpool_name", "lvm.vg_name", "lvm.vg.force_reuse"})
"""Settings that each member has for itself, beside its source (`NodeSpecificStorageConfig` in Incus 6.0)."""


class PoolSection(Section):
    """A storage pool of Incus: on Ceph (`ceph` or `cephfs`), or on each host's own disk or folder (`driver`)."""

    ceph: Name | None = Field(None, description="Ceph's pool for its images; no other storage pool may use it.")
    cephfs: Name | None = Field(None, description="CephFS that holds its volumes, which several instances can share.")
    driver: Literal["dir", "btrfs", "lvm", "zfs", "cephobject"] | None = Field(
        None,
        description="Each host's own directory (dir), file system or volume group. Or `cephobject`: a pool for "
        "`incus storage bucket`, on `ceph.gateway`.",
    )
    source: PoolSource | None = Field(
        None,
        description="With `driver`: an empty disk, or a folder for dir. Default: a place below /var/lib/incus.",
    )
    nodes: dict[NodeName, PoolSource] = Field(
        default_factory=dict, max_length=MOST_ENTRIES, description="Hosts on which `source` is another one."
    )
    config: dict[SettingName, SettingValue] = Field(
        default_factory=dict,
        max_length=MOST_ENTRIES,
        description="Further settings by Incus' own names, like `volume.size`.",
    )

    @property
    def kind(self) -> str:
        """Incus' driver."""
        return "ceph" if self.ceph else "cephfs" if self.cephfs else self.driver or "dir"

    def place(self, node: str) -> str:
        """What a member states as the pool's source: a Ceph pool, a CephFS, a disk, a folder; "" for Incus' own."""
        return self.ceph or self.cephfs or self.nodes.get(node) or self.source or ""

    @property
    def own_config(self) -> dict[str, str]:
        """What each host has for itself in `config`."""
        return {key: value for key, value in self.config.items() if key in MEMBERS_OWN}

    def disk(self, node: str) -> str | None:
        """The disk that it takes on a host."""
        place = self.place(node)
        return place if place.startswith("/dev/") else None
