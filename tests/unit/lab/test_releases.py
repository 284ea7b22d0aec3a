"""Which host of a lab has which release of Debian."""

import pytest

from meshctl.lab.errors import LabError
from meshctl.lab.image.recipe import recipe
from meshctl.lab.releases import BACKPORTS, RELEASES, choose_releases, preference
from meshctl.services.apt import distributions

HOSTS = ("node1", "node2")


@pytest.mark.parametrize(
    ("asked", "found"),
    [
        ([], [BACKPORTS, BACKPORTS]),
        (["bookworm"], ["bookworm", "bookworm"]),
        (["node2=bookworm"], ["trixie", "bookworm"]),
        (["node2=trixie", "bookworm"], ["bookworm", "trixie"]),
    ],
)
def test_one_release_for_all_and_others_for_single_hosts(asked, found):
    assert list(choose_releases(HOSTS, asked).values()) == found


def test_a_lab_that_exists_keeps_what_nobody_asks_for():
    now = {"node1": "bookworm", "node2": "trixie"}
    assert choose_releases(HOSTS, [], now=now) == now
    assert choose_releases(HOSTS, ["node2=bookworm"], now=now) == dict.fromkeys(HOSTS, "bookworm")
    assert choose_releases(HOSTS, ["trixie"], now=now) == dict.fromkeys(HOSTS, "trixie")


def test_the_series_of_incus_selects_the_image_of_a_new_lab_only():
    plain, backports = dict.fromkeys(HOSTS, "trixie"), dict.fromkeys(HOSTS, BACKPORTS)
    assert choose_releases(HOSTS, [], backports=False) == plain
    assert choose_releases(HOSTS, [], incus_series="7.0") == backports
    assert choose_releases(HOSTS, [], incus_series="6.0") == plain
    assert choose_releases(HOSTS, [], incus_series="7.0", now=plain) == plain
    assert choose_releases(HOSTS, ["node2=trixie"], now=backports) == backports


def test_backports_are_debian_13s():
    assert set(choose_releases(HOSTS, [], backports=True).values()) == {BACKPORTS}
    assert set(choose_releases(HOSTS, ["bookworm"], backports=True).values()) == {"bookworm"}, (
        "it can't do without them anyway"
    )


@pytest.mark.parametrize(
    ("asked", "backports", "message"),
    [
        (["bookworm", "trixie"], False, "more than one release was given for all hosts: bookworm and trixie"),
        (["node9=trixie"], False, "no host node9"),
        (["buster"], False, "no release 'buster'"),
        (["node1="], False, "no release ''"),
        (
            ["node1=bookworm"],
            True,
            r"Debian 12 \(Incus 6.0\) and Debian 13 with its backports \(Incus 7.0\) cannot form one",
        ),
    ],
)
def test_what_can_not_be_is_refused(asked, backports, message):
    with pytest.raises(LabError, match=message) as caught:
        choose_releases(HOSTS, asked, backports=backports)
    assert caught.value.advice


def test_every_release_has_an_image_of_its_own():
    assert len({recipe(name, release).hash for name in ("full", "bare") for release in RELEASES}) == 2 * len(RELEASES)
    assert "ceph-volume" not in recipe("full", "bookworm").packages, "it is inside ceph-osd there"


def test_the_same_is_taken_from_backports_as_on_real_hosts():
    (backports,) = distributions.find("debian", "12").repositories
    taken = " ".join(f"src:{source}" for source in backports.preferred)
    assert preference(RELEASES["bookworm"]).splitlines()[0] == f"Package: {taken}"
