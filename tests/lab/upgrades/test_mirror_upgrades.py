"""A Debian 12 host gets backports and the next release from the site's mirror, and its own sources follow.

The mirror's Debian 13 has only base-files, which is enough to change the host's release.
"""

import os
from pathlib import Path

import pytest

from meshctl.errors import RefusedError
from meshctl.lab import running
from meshctl.operations import release
from meshctl.operations.release_backports import missing_sources
from meshctl.services.apt.release import full_upgrade
from tests.lab.conftest import running_lab
from tests.lab.failing import inside
from tests.lab.fetched import fetch
from tests.lab.site_servers import MIRROR, build_mirror, http_server
from tests.lab.upgrades.mirrored_site import SYSTEM, TOPOLOGY

pytestmark = [pytest.mark.lab, pytest.mark.long]
OWN_FILE = "/etc/apt/sources.list.d/debian.sources"
OWN = "Types: deb\nURIs: http://172.31.0.250/debian\nSuites: bookworm\nComponents: main\n"


@pytest.fixture
def lab(tmp_path):
    (tmp_path / "my.yaml").write_text(TOPOLOGY)
    yield from running_lab(f"mirror{os.getpid()}", "--release", "bookworm", topology=str(tmp_path / "my.yaml"))


async def upgrade_release(cluster):
    outlooks = await release.survey([], cluster, release.target_release("trixie"))
    await full_upgrade(cluster.leader, outlooks["node1"].sources, [], [], "test")


async def add_backports(cluster):
    arguments = (cluster.topology.nodes[0], cluster.leader, cluster.topology.packages)
    await cluster.leader.put(await missing_sources(*arguments))
    assert not await missing_sources(*arguments)


def check_suites(lab, *suites):
    listed = lab.ssh("node1", "apt-get indextargets --no-release-info --format '$(REPO_URI) $(RELEASE)'")
    assert set(listed.splitlines()) == {f"{MIRROR}/debian/ {suite}" for suite in suites}
    assert lab.report("bootstrap", lab.topology, *SYSTEM)["changed"] == 0


def test_upgrades_use_the_mirror(lab, tmp_path):
    packages = fetch(Path(running.existing_plan(lab.name).image, "rootfs"), tmp_path / "apt", "base-files")
    key = build_mirror(tmp_path, {"bookworm": [], "bookworm-backports": [], "trixie": packages, "trixie-backports": []})
    lab.ssh("node1", "cat >/etc/apt/trusted.gpg.d/site.asc", given=key)
    lab.ssh("node1", f"cat >{OWN_FILE}", given=OWN)
    with http_server(lab, MIRROR, tmp_path):
        lab.ok("bootstrap", lab.topology, *SYSTEM)
        check_suites(lab, "bookworm", "bookworm-backports")
        hidden = (tmp_path / "debian/dists/trixie").rename(tmp_path / "hidden")
        with pytest.raises(RefusedError, match="trixie Release' does not have a Release file"):
            inside(lab, upgrade_release)
        hidden.rename(tmp_path / "debian/dists/trixie")
        inside(lab, upgrade_release)
        lab.ok("bootstrap", lab.topology, *SYSTEM)
        check_suites(lab, "trixie")
        inside(lab, add_backports)
        check_suites(lab, "trixie", "trixie-backports")
        lab.ok("upgrade", lab.topology, "--dry-run")
    assert "cannot use the package mirror" in lab.call("upgrade", lab.topology, "--dry-run").stderr
    lab.ok("destroy", lab.topology, "--yes", "mirrored")
    assert lab.ssh("node1", f"cat {OWN_FILE}") == OWN.replace("bookworm", "trixie")
    assert MIRROR not in lab.ssh("node1", "cat /etc/apt/sources.list.d/*.sources")
