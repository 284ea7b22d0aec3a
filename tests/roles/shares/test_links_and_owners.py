"""The role gives an SMB share an owner, and stops following links only if nothing depends on one."""

from dataclasses import replace

import pytest

from meshctl.agent.shares import MOUNTS
from meshctl.errors import RefusedError
from meshctl.host import text
from meshctl.host.fake import FakeHost
from meshctl.roles.shares.role import SharesRole, mount_options
from meshctl.roles.shares.soft_mounts import stale_instances
from meshctl.roles.shares.symbolic_links import refuse_paths_through_links
from meshctl.topology import loads
from meshctl.topology.shares import Share
from tests.clusters import cluster_of
from tests.roles import golden
from tests.roles.golden import TOPOLOGIES
from tests.unit.topology.lint_cases import AGE

NODES = ("node1", "node2", "node3")
BACKUP = f"backup: {{to: 'restic:/mnt/meshctl/nas/current/home'}}\nsecrets: {{age_recipients: [{AGE}]}}\n"


@pytest.mark.parametrize(
    ("source", "options", "owner"),
    [
        ("//nas/a", None, ["uid=1000000", "gid=1000000"]),
        ("//nas/a", "vers=3.0,file_mode=0770,cruid=0", ["uid=1000000", "gid=1000000"]),
        ("//nas/a", "vers=3.0,uid=1000", ["uid=1000"]),
        ("//nas/a", "noperm", []),
        ("nas:/a", None, []),
    ],
)
def test_an_smb_share_belongs_to_the_root_of_containers_unless_its_options_say_otherwise(source, options, owner):
    found = ",".join(mount_options("a", Share(source=source, options=options))).split(",")
    assert [one for one in found if one.startswith(("uid=", "gid="))] == owner


def cluster_with_link(link, *, flags="rw", follow_links=False, notes=None):
    """Return a cluster that backs up to the share `nas`, on which `link` is a symbolic link. Incus does not answer."""
    shares = f"shares: {{nas: {{source: 'nas:/a', follow_links: {follow_links}}}}}\n"
    topology = loads((TOPOLOGIES / "triangle.yaml").read_text() + shares + BACKUP, TOPOLOGIES / "my.yaml")
    host = FakeHost(files={MOUNTS: text(f"9 1 0:9 / /mnt/meshctl/.nas {flags} - nfs4 nas:/a rw\n")})
    host.on("incus *", status=1).on("sh -c *").on("sh -c * test -L *", status=1).on(f"sh -c * test -L * {link}")
    return cluster_of(topology, dict.fromkeys(NODES, host), note=([] if notes is None else notes).append)


async def test_a_backup_through_a_link_is_refused_before_any_change():
    cluster = cluster_with_link("/mnt/meshctl/nas/current")
    with pytest.raises(RefusedError, match=r"link /mnt/meshctl/nas/current, which `backup\.to` uses") as refusal:
        await SharesRole(cluster.topology).apply(cluster.first_node, cluster.leader, cluster)
    assert "`follow_links: true` in shares.nas" in refusal.value.advice
    assert cluster.leader.ran == []


@pytest.mark.parametrize(
    ("link", "options"),
    [
        ("/mnt/meshctl/nas", {}),
        ("/mnt/meshctl/nas/unused", {}),
        ("/mnt/meshctl/nas/current", {"follow_links": True}),
        ("/mnt/meshctl/nas/current", {"flags": "rw,nosymfollow"}),
    ],
    ids=["meshctl's own link", "an unused link", "links stay followed", "links were not followed before"],
)
async def test_other_links_refuse_nothing(link, options):
    cluster = cluster_with_link(link, **options)
    await refuse_paths_through_links(cluster.leader, cluster)


async def test_a_note_says_that_the_disks_were_not_checked():
    cluster = cluster_with_link("/none", notes=(notes := []))
    await refuse_paths_through_links(cluster.leader, cluster)
    assert notes == ["node1: Incus does not answer, so the disks on shares were not checked for symbolic links"]


@pytest.mark.parametrize(("flags", "count"), [("rw", 1), ("rw,nosymfollow", 0)])
async def test_the_gate_reports_a_mount_without_the_flag(flags, count):
    cluster = cluster_with_link("/none", flags=flags, notes=(notes := []))
    await SharesRole(cluster.topology).verify(cluster)
    assert notes.count("node1: the host follows symbolic links on the share nas") == count


@pytest.mark.parametrize("source", ["nas:/films", "//nas/films"])
def test_programs_wait_for_a_silent_nas(source):
    assert {"hard", "soft"} & set(mount_options("a", Share(source=source))) == {"hard"}


def test_only_soft_mounts_of_shares_that_should_be_hard_need_a_restart():
    shares = {"films": Share(source="nas:/films/"), "scratch": Share(source="nas:/scratch", options="soft")}
    listing = "shop_web nas:/films/new\nmedia nas:/films\nother nas:/films2\nbuild nas:/scratch\n"
    assert stale_instances(replace(golden.topology("triangle"), shares=shares), listing) == ["media", "shop/web"]
