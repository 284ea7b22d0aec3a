"""Why an upgrade is refused: from what hosts have said, without hosts."""

from dataclasses import replace

import pytest

from meshctl.contract.upgrade import Upgrade
from meshctl.engine.abilities import providers
from meshctl.engine.discovery import discover
from meshctl.operations.versions import blockers, unreadable_list_notes
from meshctl.services.apt import Change, Offer
from tests.roles import golden
from tests.unit.operations.newer_packages import NEWER

TRIANGLE = golden.topology("triangle")
PROVIDERS = providers([role(TRIANGLE) for role in discover().values()], Upgrade)


def of(node2: Offer, others: Offer = NEWER) -> list[str]:
    return blockers({"node1": others, "node2": node2, "node3": others}, PROVIDERS)


def upgraded(offer: Offer) -> Offer:
    """The same host afterwards."""
    packages = {
        name: replace(found, version=offer.changes[name].new)
        for name, found in offer.packages.items()
        if name in offer.changes
    }
    return replace(offer, packages={**offer.packages, **packages}, changes={})


def going(package: str, old: str, new: str) -> Offer:
    """A host where all packages of one source go from one version to another."""
    source = NEWER.packages[package].source
    sisters = [name for name, found in NEWER.packages.items() if found.source == source]
    packages = {name: replace(NEWER.packages[name], version=old) for name in sisters}
    changes = {name: Change(old, new, "") for name in sisters}
    return replace(NEWER, packages={**NEWER.packages, **packages}, changes={**NEWER.changes, **changes})


def test_hosts_that_end_alike_may_go() -> None:
    assert of(NEWER) == []
    assert of(upgraded(NEWER)) == [], "an interrupted run has upgraded one of them"


def test_a_host_whose_repositories_lack_the_new_version() -> None:
    changes = {name: change for name, change in NEWER.changes.items() if NEWER.packages[name].source != "frr"}
    (reason,) = of(replace(NEWER, changes=changes))
    assert reason.startswith(
        "hosts would have different versions of frr: 10.3-3+deb13u1 on node2; "
        "10.3-3+deb13u1+mesh1 on node1, node3. Compare"
    )


def test_repositories_that_are_mixed_on_one_host() -> None:
    changes = {**NEWER.changes, "ceph-volume": Change("18.2.7+ds-1+deb13u1", "19.2.3-1", "Ceph")}
    mixed = replace(NEWER, changes=changes)
    reasons = of(mixed, mixed)
    assert len(reasons) == 3
    assert reasons[0].startswith("node1: its repositories are mixed: ceph would have several versions (18.2.7+ds")
    assert "19.2.3-1: ceph-volume" in reasons[0]


def test_a_rebuild_is_no_other_version() -> None:
    changes = {**NEWER.changes, "frr": Change("10.3-3", "10.3-3+deb13u1+mesh1+b2", "")}
    assert of(replace(NEWER, changes=changes)) == []


def test_a_source_that_apt_can_not_read_is_named_and_stops_nothing() -> None:
    broken = replace(NEWER, complaints=("E: /etc/apt/sources.list.d/old.list: Malformed entry 1 (Suite)",))
    assert of(broken) == []
    (note,) = unreadable_list_notes({"node1": NEWER, "node2": broken})
    assert note.startswith("node2: apt skipped a package list")
    assert note.endswith("old.list: Malformed entry 1 (Suite)")


def test_what_apt_can_not_do() -> None:
    reasons = of(
        replace(NEWER, errors=("E: held broken packages",), complaints=("W: no Release file",), removed=("ceph-mds",))
    )
    assert reasons[0] == "node2: apt fails: E: held broken packages; W: no Release file"
    assert reasons[1].startswith("node2: apt would remove ceph-mds")


@pytest.mark.parametrize(
    ("package", "old", "new", "why"),
    [
        ("ceph-mon", "16.2.15+ds-0+deb12u2", "18.2.7+ds-1", ""),
        ("ceph-mon", "17.2.8-1", "20.2.0-1", "Ceph 17 can be upgraded to 19 at most"),
        ("ceph-mon", "19.2.3-1", "18.2.7-1", "Ceph 19 can be upgraded to 21 at most, and cannot be downgraded"),
        ("ovn-central", "25.03.0-1", "25.03.2-1", ""),
        ("ovn-central", "25.03.0-1", "26.03.0-1", ""),
        ("ovn-central", "24.03.2-1", "25.09.0-1", ""),
        ("ovn-central", "22.03.3-1", "24.03.1-1", ""),
        ("ovn-central", "22.03.3-1", "25.03.0-1", "OVN supports a rolling upgrade from 22.03.3 only up to 24.03"),
        ("ovn-central", "25.03.0-1", "25.09.0-1", "OVN supports a rolling upgrade from 25.03.0 only to 26.03"),
        ("frr", "8.4.4-1", "10.3-3", ""),
        ("incus", "1:6.0.4-2", "1:6.21-1", ""),
    ],
)
def test_versions_that_upstream_lets_work_together(package: str, old: str, new: str, why: str) -> None:
    offer = going(package, old, new)
    reasons = of(offer, offer)
    assert (why in reasons[0]) if why else reasons == []
    assert len(reasons) <= 1
