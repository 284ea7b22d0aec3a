"""`upgrade --backports`: versions are known before any host has their source; then it is an upgrade like any other."""

import pytest

from meshctl.engine.discovery import discover
from meshctl.errors import RefusedError
from meshctl.operations.release_backports import UpgradeFromBackports
from tests.clusters import cluster_of
from tests.roles import golden
from tests.unit.operations.newer_packages import PROSPECT_TEXT, STANDING_TEXT, TOLD

TRIANGLE = golden.topology("triangle")
ROLES = [role(TRIANGLE) for role in discover().values()]
PROSPECT = PROSPECT_TEXT.replace("will be REMOVED", "stay")  # as when only Incus changes
SOURCE, PREFERENCE = (
    "/etc/apt/sources.list.d/meshctl-backports.sources",
    "/etc/apt/preferences.d/meshctl-backports.pref",
)


@pytest.fixture
def cluster():
    found = cluster_of(TRIANGLE)
    for host in found.hosts.values():
        host.on("cat -- /etc/os-release", "ID=debian\nVERSION_ID=13\nPRETTY_NAME='Debian 13'\n")
        host.on("sh -s -- *", TOLD).on("grep -rqsE *", status=1)
        host.on("sh -s -- standing", STANDING_TEXT).on("sh -s -- prospect *", PROSPECT)
        host.on("apt-get -q update")
    return found


async def test_hosts_get_the_source_after_the_question(cluster) -> None:
    upgrade = UpgradeFromBackports()
    offers = await upgrade.ask(ROLES, cluster)
    assert offers["node1"].changes["incus"].new.startswith("6.0.4")
    assert not any(host.written for host in cluster.hosts.values())
    (first, *others) = upgrade.before(TRIANGLE.nodes)
    await first.do(cluster)
    assert (first.id, len(others)) == ("sources@node1", 2)
    assert set(cluster.leader.written) == {SOURCE, PREFERENCE}
    assert "Suites: trixie-backports\n" in cluster.leader.files[SOURCE].content.decode()


async def test_hosts_that_have_it_are_upgraded_as_always(cluster) -> None:
    first = UpgradeFromBackports()
    await first.ask(ROLES, cluster)
    for step in first.before(TRIANGLE.nodes):
        await step.do(cluster)
    again = UpgradeFromBackports()
    assert (await again.ask(ROLES, cluster))["node1"].changes["frr"].new.endswith("+mesh1")
    assert again.before(TRIANGLE.nodes) == []


async def test_debian_12_has_nothing_newer(cluster) -> None:
    cluster.hosts["node2"].on("cat -- /etc/os-release", "ID=debian\nVERSION_ID=12\n")
    with pytest.raises(RefusedError, match="Debian 12 has no newer Incus") as caught:
        await UpgradeFromBackports().ask(ROLES, cluster)
    assert "--release trixie" in caught.value.advice
