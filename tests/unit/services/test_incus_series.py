"""`incus_series` is refused where the hosts contradict it, with the way that works for them."""

from dataclasses import replace
from pathlib import Path

import pytest

from meshctl.errors import RefusedError
from meshctl.host.fake import FakeHost
from meshctl.operations.fixed_values import refuse_changes
from meshctl.operations.release_backports import outdated_key_notes
from meshctl.services.apt import distributions
from meshctl.services.apt.incus_series import Installation, refusals, series_in_listing
from meshctl.topology import TopologyError, loads
from tests.clusters import cluster_of

TEXT = (Path(__file__).parents[3] / "topologies/triangle.yaml").read_text()
TRIXIE, BOOKWORM, FORKY = (distributions.find("debian", version) for version in ("13", "12", "14"))
NOBLE = distributions.find("ubuntu", "24.04")


def topology(series):
    return loads(f"{TEXT}incus_series: {series}\n" if series else TEXT, Path("my.yaml"))


def member(series, release=TRIXIE):
    return Installation(release, series, is_member=True)


def newcomer(series="", release=TRIXIE):
    return Installation(release, series, is_member=False)


def refused(series, *hosts):
    return list(refusals(topology(series), {f"node{number}": host for number, host in enumerate(hosts, 1)}))


@pytest.mark.parametrize("written", ["7.0", '"7.0"'])
def test_the_series_can_be_written_with_or_without_quotes(written):
    assert topology(written).incus_series == "7.0"


@pytest.mark.parametrize("written", ["7.1", "7.0.2", "latest", "true", "[7.0]"])
def test_another_value_gets_the_list_of_the_series(written):
    with pytest.raises(TopologyError, match=r"incus_series.*6\.0.*7\.0"):
        topology(written)


@pytest.mark.parametrize(
    ("listing", "series"),
    [
        ("", ""),
        ("not-installed \nconfig-files 6.0.4-2\n", ""),
        ("not-installed \ninstalled 6.0.4-2+deb13u12\n", "6.0"),
        ("unpacked 7.0.2-4~bpo13+1\n", "7.0"),
    ],
)
def test_only_packages_with_files_on_the_host_count(listing, series):
    assert series_in_listing(listing) == series


@pytest.mark.parametrize(
    ("series", "hosts"),
    [
        (None, [member("7.0"), member("6.0"), newcomer(release=BOOKWORM)]),
        ("7.0", [newcomer(), newcomer("7.0")]),
        ("7.0", [member("7.0"), newcomer()]),
        ("7.0", [newcomer(release=FORKY)]),
        ("7.0", [newcomer("7.0", NOBLE)]),
        ("6.0", [member("6.0", BOOKWORM), member("6.0"), newcomer()]),
    ],
)
def test_hosts_that_have_or_can_get_the_series_are_accepted(series, hosts):
    assert refused(series, *hosts) == []


@pytest.mark.parametrize(
    ("series", "hosts", "advice"),
    [
        ("7.0", [member("6.0")] * 3, "Run `meshctl upgrade my.yaml --backports`, which cannot be undone. Set "),
        ("7.0", [member("6.0"), member("7.0")], "Other members are already upgraded. Run `meshctl upgrade my.yaml --b"),
        ("7.0", [member("6.0", BOOKWORM)], "Run `meshctl upgrade my.yaml --release trixie`, and then "),
        ("7.0", [member("6.0"), member("6.0", BOOKWORM)], "Run `meshctl upgrade my.yaml --release trixie`, and then "),
        ("7.0", [member("6.0", NOBLE)], "meshctl cannot make this upgrade on Ubuntu 24.04 LTS. Set "),
        ("7.0", [member("6.20")], "meshctl cannot make this upgrade on Debian 13. Delete `incus_series` "),
        ("6.0", [member("7.0")] * 3, "Set `incus_series` in my.yaml to 7.0."),
        ("7.0", [member("7.3")], "Delete `incus_series` from my.yaml."),
        ("7.0", [newcomer("6.0"), newcomer()], "Set `incus_series` in my.yaml to 6.0 to use the installed Incus. "),
        ("7.0", [newcomer("6.0"), member("7.0")], "If you need none of this host's instances and volumes, remove "),
        ("7.0", [newcomer(release=BOOKWORM)], "Set `incus_series` in my.yaml to 6.0, or install Debian 13"),
        ("6.0", [newcomer(release=FORKY)], "Set `incus_series` in my.yaml to 7.0, or install Debian 13"),
        ("7.0", [newcomer(release=NOBLE), member("7.0")], "Install Debian 13 on this host."),
    ],
)
def test_a_contradiction_is_refused_once_with_its_way_out(series, hosts, advice):
    (refusal,) = refused(series, *hosts)
    assert refusal.advice.startswith(advice)


def test_an_owner_who_installs_the_packages_may_have_another_source():
    own = loads(f"{TEXT}incus_series: 7.0\npackages: {{install: false}}\n", Path("my.yaml"))
    assert list(refusals(own, {"node1": newcomer(release=NOBLE)})) == []


async def test_a_member_whose_incus_is_stopped_is_not_told_to_purge_it():
    edited = topology("7.0")
    hosts = [FakeHost(node.name) for node in edited.nodes]
    for host in hosts:
        host.on("systemctl show *", "Id=incus.service\nActiveState=inactive\n")
        host.on("cat /etc/os-release", "ID=debian\nVERSION_ID=13\n").on("dpkg-query *", "installed 6.0.4-2\n")
        host.on("test -e /var/lib/incus/cluster.crt")
    with pytest.raises(RefusedError, match=r"runs Incus 6\.0, and only `meshctl upgrade` changes that to 7\.0"):
        await refuse_changes(cluster_of(edited, hosts))
    await refuse_changes(cluster_of(replace(edited, incus_series="6.0"), hosts))


def test_the_upgrade_points_out_a_key_that_it_has_outdated():
    assert outdated_key_notes(topology("6.0")) == ["set `incus_series` in my.yaml to 7.0, and run bootstrap"]
    assert outdated_key_notes(topology("7.0")) == outdated_key_notes(topology(None)) == []
