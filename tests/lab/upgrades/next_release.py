"""Upgrade a cluster from Debian 12 to Debian 13, and check the result."""

import json

from tests.lab.maintenance.reboots import host_flags, watchdogs
from tests.lab.steps import NODES, ceph

RELEASE = ("--release", "trixie")


def upgrade_release(lab):
    return json.loads(lab.ok("-o", "json", "upgrade", lab.topology, *RELEASE, "--yes", timeout=7200))


def codenames(lab):
    return [lab.ssh(node, ". /etc/os-release; echo $VERSION_CODENAME").strip() for node in NODES]


def everything_is_new(lab):
    """Check that the upgrade has left nothing behind, and that another run and a bootstrap find nothing to do."""
    assert codenames(lab) == ["trixie"] * 3
    assert host_flags(lab) == {}
    assert watchdogs(lab) == []
    for node in NODES:
        left = "/var/lib/meshctl/masked /run/reboot-required /usr/sbin/policy-rc.d"
        assert not lab.ssh(node, "ls", left, "2>/dev/null", "||", "true").strip()
        assert "paused" not in lab.ssh(node, "ovn-appctl", "-t", "ovn-northd", "status")
    versions = ceph(lab, "versions")["overall"]
    assert len(versions) == 1, versions
    assert ceph(lab, "osd dump")["require_osd_release"] == "reef"
    assert upgrade_release(lab)["changed"] == 0
    assert lab.bootstrap()["changed"] == 0
