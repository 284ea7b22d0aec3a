"""Real Incus gives a tenant one share and no other path, and follows no symbolic link from a share to the host.

The lab's containers cannot mount NFS, so their `mount.nfs` makes a bind mount. The tests run in order on one host.
"""

import os
from contextlib import contextmanager
from pathlib import Path

import pytest
import yaml

from meshctl.agent.shares import mount_point, mount_unit
from tests.lab.conftest import ROOT, TRIANGLE, running_lab
from tests.lab.guests import launch_containers, process_id, until
from tests.lab.security.clients import Client
from tests.unit.topology.certificates import keyed

pytestmark = [pytest.mark.lab, pytest.mark.long]

FILMS, WEB = "/mnt/meshctl/films", "/1.0/instances/web?project=shop"
NAS = """set -e
cat >/sbin/mount.nfs <<'END'
#!/bin/sh
mount --bind "/srv/${1#*:/}" "$2" && mount -o remount,bind,nosuid,nodev "$2"
END
chmod 755 /sbin/mount.nfs
mkdir -p /srv/films/new /srv/private /srv/host
echo film >/srv/films/new/film
ln -s new /srv/films/inside
ln -s /srv/host /srv/films/outside
"""
SECTIONS = """
shares:
  films: {source: "nas:/films", follow_links: true}
  private: nas:/private
incus:
  projects:
    shop: {pools: [local], networks: [overlay], images: shared, instance: {disk: 100MiB}, shares: [films]}
  certificates:
    alice: {certificate: alice.crt, projects: [shop]}
"""
MOUNT_ID = f"findmnt -no ID {mount_point('films')}"


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    """Yield a host whose share `films` is mounted as release 0.4.0 mounts it, without `nosymfollow`."""
    folder, (certificate, key) = tmp_path_factory.mktemp("shares"), keyed("alice")
    topology = yaml.safe_load((ROOT / TRIANGLE).read_text() + SECTIONS)
    del topology["nodes"]["node2"], topology["nodes"]["node3"], topology["cables"]
    (folder / "alice.crt").write_text(certificate)
    (folder / "t.yaml").write_text(yaml.safe_dump(topology))
    for lab in running_lab(f"grants{os.getpid()}", topology=str(folder / "t.yaml")):
        lab.ssh("node1", "sh", given=NAS)
        lab.bootstrap()
        for name, text in {"alice.crt": certificate, "alice.key": key}.items():
            lab.ssh("node1", f"cat >/root/{name}", given=text)
        launch_containers(lab, media="-s local", web="--project shop")
        yield lab


@contextmanager
def edited(lab):
    yield (topology := yaml.safe_load(Path(lab.topology).read_text()))
    Path(lab.topology).write_text(yaml.safe_dump(topology))


def tenant_attaches(lab, source):
    """Set the source of the tenant's disk with the tenant's certificate, and return the error of Incus or ""."""
    request = ("PATCH", WEB, {"devices": {"nas": {"type": "disk", "source": source, "path": "/nas"}}})
    return Client(lab, ("/root/alice.crt", "/root/alice.key")).ask(request)[0][1]


def owner_attaches(lab, name, source, options=""):
    """Add a disk to the owner's container, and return the error of Incus or ""."""
    return lab.there(
        "node1", f"incus config device add media {name} disk source={source} path=/{name} {options}"
    ).stderr


def reads(lab, instance, file):
    return lab.there("node1", f"incus exec {instance} -- busybox cat {file}").stdout == "film\n"


def test_a_tenant_attaches_its_share(lab):
    assert tenant_attaches(lab, FILMS) == ""
    assert reads(lab, "web --project shop", "/nas/new/film")
    assert tenant_attaches(lab, f"{FILMS}/new") == ""
    assert reads(lab, "web --project shop", "/nas/film")


@pytest.mark.parametrize("source", ["/mnt/meshctl/private", f"{FILMS}/../private", "/mnt/meshctl", "/srv/host"])
def test_a_tenant_attaches_no_other_path(lab, source):
    assert "not allowed" in tenant_attaches(lab, source)


def test_incus_keeps_a_tenant_inside_a_share_whose_links_are_followed(lab):
    assert "resolves outside" in tenant_attaches(lab, f"{FILMS}/outside")


def test_the_takeover_is_refused_while_a_disk_depends_on_a_link(lab):
    assert owner_attaches(lab, "linked", f"{FILMS}/inside") == ""
    with edited(lab) as topology:
        del topology["shares"]["films"]["follow_links"]
    refused = lab.call("bootstrap", lab.topology, "--yes")
    assert f"{FILMS}/inside, which the device linked of media uses" in " ".join(
        (refused.stdout + refused.stderr).split()
    )
    assert refused.returncode
    source = lab.ssh("node1", f"realpath {FILMS}/inside").strip().replace("/.films", "/films")
    lab.ssh("node1", f"incus config device set media linked source={source}")


def test_the_takeover_keeps_the_mount_and_the_running_guest(lab):
    assert owner_attaches(lab, "films", FILMS) == ""
    before = lab.ssh("node1", MOUNT_ID), process_id(lab, "node1", "media")
    lab.bootstrap()
    assert (lab.ssh("node1", MOUNT_ID), process_id(lab, "node1", "media")) == before
    assert reads(lab, "media", "/films/inside/film")


def test_no_link_leads_a_disk_or_a_backup_to_the_host(lab):
    assert "too many levels of symbolic links" in owner_attaches(lab, "outside", f"{FILMS}/outside")
    assert "too many levels of symbolic links" in tenant_attaches(lab, f"{FILMS}/outside")
    restic = f"RESTIC_PASSWORD=x restic init -r {FILMS}"
    assert "unable to open repository" in lab.there("node1", f"{restic}/outside/backups").stderr
    assert lab.ssh("node1", "ls -A /srv/host") == ""
    lab.ssh("node1", f"{restic}/backups")


def test_links_work_in_a_container_that_started_with_the_share(lab):
    assert owner_attaches(lab, "late", FILMS) == ""
    assert owner_attaches(lab, "readonly", FILMS, "readonly=true") == ""
    followed_before = reads(lab, "media", "/late/inside/film")
    lab.ssh("node1", "incus restart --force media")
    assert [reads(lab, "media", f"/{name}/inside/film") for name in ("films", "late", "readonly")] == [True] * 3
    assert not followed_before


def test_a_share_that_is_mounted_again_follows_no_link(lab):
    lab.ssh("node1", f"systemctl stop {mount_unit('films')}")
    until(lab, "node1", f"test -e {FILMS}/new/film && findmnt -O nosymfollow {mount_point('films')}", 90)
    lab.ssh("node1", f"test -L {FILMS}/outside && ! test -d {FILMS}/outside")


def test_a_deleted_line_takes_the_share_away(lab):
    with edited(lab) as topology:
        del topology["incus"]["projects"]["shop"]["shares"]
    lab.ssh("node1", "incus config device remove web nas --project shop")
    lab.bootstrap()
    for source in (FILMS, "/srv/host"):
        assert "not backed by a pool is forbidden" in tenant_attaches(lab, source)
    assert lab.ssh("node1", "incus project get shop restricted.devices.disk.paths").strip() == ""
