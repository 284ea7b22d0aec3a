"""Why hosts can't go to the next release, and what their owner is told: from what hosts have said, without hosts."""

from dataclasses import replace

import pytest

from meshctl.contract.upgrade import Upgrade
from meshctl.engine.abilities import providers
from meshctl.engine.discovery import discover
from meshctl.operations.release_checks import Outlook, blockers, notes, previous, target, unsupported_hosts
from meshctl.services.apt import Change
from tests.roles import golden
from tests.unit.operations.newer_packages import PROSPECT, READY, SOURCES, STANDING

TRIANGLE = golden.topology("triangle")
PROVIDERS = providers([role(TRIANGLE) for role in discover().values()], Upgrade)
TRIXIE, BOOKWORM = target("trixie"), target("bookworm")


def why(**changed) -> list[str]:
    """Of three hosts that are alike but for node2."""
    return blockers({"node1": READY, "node2": replace(READY, **changed), "node3": READY}, PROVIDERS, TRIXIE)


def offering(**changed):
    """A prospect whose offer differs."""
    return replace(PROSPECT, offer=replace(PROSPECT.offer, **changed))


def test_only_the_next_release_can_be_asked_for() -> None:
    assert TRIXIE
    assert TRIXIE.title == "Debian 13"
    assert (BOOKWORM, target("noble"), target("forky")) == (None, None, None)


def test_what_a_lab_host_said() -> None:
    assert (STANDING.id, STANDING.codename, STANDING.begun, STANDING.default) == ("debian", "bookworm", False, "")
    change = PROSPECT.offer.changes["ceph-mon"]
    assert change.old.startswith("16.2.15")
    assert change.new.startswith("18.2.7")
    assert PROSPECT.download > 200 * 10**6
    assert SOURCES.debian


def test_hosts_that_are_alike_may_go() -> None:
    assert why() == []


def test_a_host_that_was_left_in_between_is_no_obstacle() -> None:
    assert why(standing=replace(STANDING, begun=True), prospect=None) == []


@pytest.mark.parametrize(
    ("standing", "reason"),
    [
        ({"default": "bookworm-backports"}, "remove APT::Default-Release from"),
        ({"sshd": "1:9.2p1-2+deb12u6"}, "`apt-get install openssh-server` on that host first"),
        ({"sshd": "1:9.2p1-2+deb12u10"}, ""),
    ],
)
def test_what_has_to_be_changed_before(standing: dict[str, str], reason: str) -> None:
    reasons = why(standing=replace(STANDING, **standing))
    assert [reason in one for one in reasons] == ([True] if reason else [])


def test_full_disks() -> None:
    space = {"/usr": ("/", 9 * 10**9), "/var/cache/apt/archives": ("/var", 10**8), "/boot": ("/boot", 2 * 10**8)}
    reasons = why(prospect=replace(PROSPECT, space=space))
    assert [reason.partition(", ")[0] for reason in reasons] == [
        "node2: 100 MB are free on /var",
        "node2: 200 MB are free on /boot",
    ]


def test_a_package_that_would_stay_behind() -> None:
    changes = {name: change for name, change in PROSPECT.offer.changes.items() if name != "frr"}
    reasons = why(prospect=offering(changes=changes))
    assert reasons[0].startswith("node2: frr would not be upgraded: they are held back")


def test_only_the_clusters_own_packages_must_not_be_removed() -> None:
    assert why(prospect=offering(removed=("libssl3", "python3.11"))) == []
    (reason,) = why(prospect=offering(removed=("libssl3", "ceph-mds")))
    assert reason.startswith("node2: apt would remove ceph-mds:")


def test_incus_of_another_version_would_wait_for_the_last_host() -> None:
    """Members talk to each other only while all have the same."""
    newer = {
        name: Change(change.old, "7.0.2-1", "") if name.startswith("incus") else change
        for name, change in PROSPECT.offer.changes.items()
    }
    one = replace(READY, prospect=offering(changes=newer))
    reasons = blockers(dict.fromkeys(("node1", "node2"), one), PROVIDERS, TRIXIE)
    assert [reason.partition(":")[0] for reason in reasons] == ["incus 6.0.4 → 7.0.2"]


def test_a_release_may_not_be_passed_over() -> None:
    old = replace(STANDING, codename="bullseye", title="Debian GNU/Linux 11 (bullseye)")
    debian12 = previous(TRIXIE)
    assert debian12
    (reason,) = unsupported_hosts({"node1": STANDING, "node2": old}, debian12, TRIXIE)
    assert reason == "node2 runs Debian GNU/Linux 11 (bullseye): only Debian 12 can be upgraded to Debian 13"


def test_the_owner_learns_what_happens_to_his_own_things() -> None:
    sources = replace(SOURCES, off=("https://download.docker.com/linux/debian bookworm",))
    standing = replace(STANDING, settings=("vm.swappiness = 1",), plain=("swap",))
    mine = Outlook(standing, sources, PROSPECT)
    told = list(notes({"node1": mine, "node2": mine, "node3": READY}, TRIXIE))
    assert [note.partition(" ")[0] for note in told] == ["node1,", "node1,", "node1,"]
    assert "disables the apt source https://download.docker.com/linux/debian bookworm" in told[0]
    assert "/etc/sysctl.conf" in told[1]
    assert "swap needs `cipher=" in told[2]
