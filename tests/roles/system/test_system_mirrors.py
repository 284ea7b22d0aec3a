"""The owner's apt sources are redirected to the site's mirrors, and restored when the keys are deleted."""

import base64
from dataclasses import replace

import pytest

from meshctl.errors import RefusedError
from meshctl.host.base import text
from meshctl.host.fake import FakeHost
from meshctl.installer.archive import debian_sources
from meshctl.roles.system import clock, offline_sources, packages
from meshctl.roles.time.role import silent_configured_servers
from meshctl.services.apt import distributions, mirrors
from meshctl.services.apt.redirect import MIRRORS, redirected
from meshctl.services.apt.sources import MAIN, entries
from meshctl.topology.site import Packages
from tests.clusters import cluster_of
from tests.roles import golden

BOOKWORM, TRIXIE = distributions.find("debian", "12"), distributions.find("debian", "13")
MIRROR, SECURITY = "http://mirror.example/debian", "http://mirror.example/security"
SITE = Packages(mirror=MIRROR, security_mirror=SECURITY)
OWN = {
    MAIN: """\
deb cdrom:[Debian GNU/Linux 12.5.0 _Bookworm_ - Official amd64 DVD]/ bookworm main
# A comment
deb http://user:secret@own.example/debian/ bookworm main non-free-firmware  # another comment
deb-src http://own.example/debian bookworm main""",
    "/etc/apt/sources.list.d/debian.sources": """\
Types: deb
URIs: mirror+file:///etc/apt/mirrors/debian.list
Suites: bookworm-updates
 bookworm-backports
Components: main

Types: deb
URIs: http://own.example/security
Suites: bookworm-security
Components: main
Signed-By: /usr/share/keyrings/debian-archive-keyring.gpg
""",
}


def active(files):
    found = (entry for path, text in files.items() for entry in entries(path, text))
    return {(uri, suite) for entry in found for uri in entry.uris for suite in entry.suites}


def test_only_the_mirrors_stay_active_and_the_change_is_reversible():
    files = redirected(OWN, SITE, BOOKWORM)
    suites = {(MIRROR, f"bookworm{pocket}") for pocket in ("", "-updates", "-backports")}
    assert active(files) == {*suites, (SECURITY, "bookworm-security")}
    assert "Components: main non-free-firmware\n" in files[MIRRORS]
    assert redirected(files, SITE, BOOKWORM) == files
    assert redirected(files, Packages(), BOOKWORM) == OWN


def test_a_mirror_alone_keeps_the_security_updates_also_where_an_earlier_release_disabled_them():
    alone = Packages(mirror=MIRROR)
    files = redirected(OWN, alone, BOOKWORM)
    assert {one for one in active(files) if one[0] != MIRROR} == {one for one in active(OWN) if "security" in one[1]}
    assert redirected(redirected(OWN, SITE, BOOKWORM), alone, BOOKWORM) == files


async def test_the_sources_that_an_offline_image_disabled_are_enabled():
    sources = debian_sources(Packages())
    host = FakeHost("node1")
    host.files[offline_sources.DEBIAN] = text(sources.replace(".gpg\n", ".gpg\nEnabled: no\n"))
    await offline_sources.enable(host)
    assert not host.written, "the owner has disabled them"
    host.files[offline_sources.OF_IMAGE] = text("Types: deb\n")
    await offline_sources.enable(host)
    assert host.files[offline_sources.DEBIAN].content.decode() == sources


def test_a_security_mirror_alone_replaces_only_security_updates():
    changed = active(redirected(OWN, Packages(security_mirror=SECURITY), BOOKWORM)) ^ active(OWN)
    assert changed == {(uri, "bookworm-security") for uri in (SECURITY, "http://own.example/security")}


@pytest.mark.parametrize(
    "line",
    [
        "deb [arch=amd64 signed-by=/etc/apt/keyrings/vendor.asc] http://vendor.example bookworm main",
        "deb http://vendor.example bookworm stable",
        "deb http://known.example/ bookworm main",
        "deb file:/srv/debian bookworm main",
        "deb http://vendor.example ./",
    ],
)
def test_other_repositories_are_kept(line):
    assert redirected({MAIN: line}, SITE, BOOKWORM, {"http://known.example"})[MAIN] == line


@pytest.mark.parametrize("section", [SITE, Packages()])
def test_sources_follow_a_release_upgrade(section):
    files = redirected(redirected(OWN, SITE, BOOKWORM), section, TRIXIE)
    suites = {suite for uri, suite in active(files) if not uri.startswith("cdrom:")}
    assert suites == {"trixie", "trixie-updates", "trixie-security"}


def host_with_sources():
    return FakeHost().on("sh -s -- sources", f"file 600 {base64.b64encode(OWN[MAIN].encode()).decode()} {MAIN}\n")


async def test_backports_come_from_the_mirror_and_a_password_stays_private():
    host = host_with_sources().on("sh -s -- check")
    await mirrors.configure(host, SITE, BOOKWORM, packages.sources(BOOKWORM, BOOKWORM.repositories), installing=False)
    found = active({path: file.content.decode() for path, file in host.files.items()})
    assert found == {(MIRROR, "bookworm"), (MIRROR, "bookworm-backports"), (SECURITY, "bookworm-security")}
    assert (host.written[0], host.files[MAIN].mode, host.files[MAIN].secret) == (MIRRORS, 0o600, True)


@pytest.mark.parametrize("section", [SITE, Packages(proxy="http://proxy.example:3142")])
async def test_nothing_is_written_if_the_server_is_unreachable(section):
    host = host_with_sources().on("sh -s -- check", status=100, stderr="E: Failed to fetch a  Connection refused\n")
    with pytest.raises(RefusedError, match="Failed to fetch a Connection refused"):
        await mirrors.configure(host, section, BOOKWORM, {}, installing=False)
    assert host.written == []


async def test_configured_time_servers_are_preferred_and_reported_if_silent():
    topology = replace(golden.topology("triangle"), ntp=("a.example", "b.example", "unresolved.example"))
    assert b"\nserver a.example iburst prefer trust\n" in clock.files(topology, topology.nodes[0])[clock.CHRONY].content
    cluster = cluster_of(topology)
    for host in cluster.hosts.values():
        host.on("chronyc -c -N sources", "^,*,a.example,1,6,17,3,0.0,0.0,0.0\n^,?,b.example,0,6,0,9,0.0,0.0,0.0\n")
    assert (await silent_configured_servers(cluster))["node1"] == "b.example, unresolved.example"
