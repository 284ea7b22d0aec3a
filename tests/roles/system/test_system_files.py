import re
from ipaddress import IPv4Address
from pathlib import Path

from meshctl.contract.upgrade import Upgrade
from meshctl.engine.abilities import providers
from meshctl.engine.discovery import discover
from meshctl.host.fake import FakeHost
from meshctl.lab.image.recipe import recipe
from meshctl.roles.system import hosts, packages, sysctls
from meshctl.roles.system.role import System
from meshctl.services.apt import distributions, software
from tests.roles import golden

NODES = {"node1": IPv4Address("10.50.1.1"), "node2": IPv4Address("10.50.1.2")}
BLOCK = f"{hosts.BEGIN}\n10.50.1.1\tnode1\n10.50.1.2\tnode2\n{hosts.END}\n"


def test_files_are_as_reviewed() -> None:
    golden.check(__file__, System, ["triangle", "five", "ipv6-only"])


def test_hosts_block_goes_behind_the_operators_lines() -> None:
    merged = hosts.merge("127.0.0.1\tlocalhost\n10.9.9.9 nas # backup\n", NODES)
    assert merged == f"127.0.0.1\tlocalhost\n10.9.9.9 nas # backup\n\n{BLOCK}"


def test_hosts_block_is_stable_and_follows_the_topology() -> None:
    once = hosts.merge("127.0.0.1\tlocalhost\n", NODES)
    assert hosts.merge(once, NODES) == once
    assert "node2" not in hosts.merge(once, {"node1": NODES["node1"]})
    assert hosts.merge(once + "10.9.9.9 nas\n", NODES) == once + "10.9.9.9 nas\n"


def test_hosts_lines_that_would_shadow_a_node_lose_its_name() -> None:
    merged = hosts.merge("127.0.1.1\tnode1.example.org node1\n10.1.1.1 node2 mirror\n127.0.1.1 other\n", NODES)
    assert "127.0.1.1\tnode1" not in merged
    assert "10.1.1.1\tmirror\n" in merged
    assert "127.0.1.1 other\n" in merged


def test_hosts_block_keeps_the_hosts_own_domain() -> None:
    once = hosts.merge("127.0.1.1\tnode1.example.org node1\n", NODES, "node1.example.org")
    assert once == BLOCK.replace("\tnode1\n", "\tnode1.example.org\tnode1\n")
    assert hosts.merge(once, NODES, "node1.example.org") == once


def test_hosts_block_without_its_end_takes_only_its_paragraph() -> None:
    broken = f"127.0.0.1 localhost\n{hosts.BEGIN}\n10.0.0.1 old\n\n10.9.9.9 nas\n"
    assert hosts.merge(broken, NODES) == f"127.0.0.1 localhost\n\n{BLOCK}10.9.9.9 nas\n"


def test_hosts_file_may_be_missing() -> None:
    assert hosts.merge("", NODES) == BLOCK


def test_missing_packages_include_half_installed_ones() -> None:
    listing = "frr\tinstalled\tok\nchrony\thalf-configured\tok\nlvm2\tconfig-files\tok\nacl\tinstalled\treinstreq\n"
    assert software.missing(["frr", "chrony", "lvm2", "acl", "udev"], listing) == ["chrony", "lvm2", "acl", "udev"]


def test_bare_lab_image_offers_every_package() -> None:
    bare = recipe("bare")
    debian = distributions.find("debian", "13")
    assert debian
    assert set(debian.packages) <= {*bare.packages, *bare.offered}


def test_foreign_repositories_are_pinned_to_a_key() -> None:
    ubuntu = distributions.find("ubuntu", "24.04")
    assert ubuntu
    [(path, file)] = packages.sources(ubuntu, ubuntu.repositories).items()
    assert path == "/etc/apt/sources.list.d/zabbly-incus-lts-6.0.sources"
    assert b"Suites: noble\n" in file.content
    assert b"Signed-By: /etc/apt/keyrings/zabbly-incus-lts-6.0.asc\n" in file.content


async def test_debian_12_has_incus_from_its_backports_and_no_ceph_volume() -> None:
    debian = distributions.find("debian", "12")
    assert debian
    assert "ceph-volume" not in debian.packages, "it is inside ceph-osd there"
    host = FakeHost().on("grep *", status=2)
    files = packages.sources(debian, await packages.repositories(host, debian))
    source, preference = (file.content for _, file in sorted(files.items(), reverse=True))
    assert b"Suites: bookworm-backports\n" in source
    assert b"Package: src:incus src:qemu" in preference
    # The owner's own list has them: apt refuses everything when the same suite is given twice with different keys.
    host.on("grep -rqsE --exclude=meshctl-backports.sources *bookworm-backports*")
    assert list(packages.sources(debian, await packages.repositories(host, debian))) == [
        "/etc/apt/preferences.d/meshctl-backports.pref"
    ]


def test_unknown_distributions_are_not_found() -> None:
    assert distributions.find("debian", "11") is None
    assert distributions.find("fedora", "43") is None


def test_os_release_quotes_are_removed() -> None:
    assert distributions.os_release('ID=ubuntu\nVERSION_ID="24.04"\n# x=y\n') == {"ID": "ubuntu", "VERSION_ID": "24.04"}


def test_settings_that_are_at_least_enough_are_left_alone() -> None:
    seen = {setting.path: setting.value for setting in sysctls.SETTINGS}
    seen["/proc/sys/fs/aio-max-nr"] = 9999999
    assert sysctls.wrong_settings(seen, sysctls.SETTINGS) == []
    seen["/proc/sys/net/ipv4/ip_forward"] = 0
    assert [setting.key for setting in sysctls.wrong_settings(seen, sysctls.SETTINGS)] == ["net.ipv4.ip_forward"]


def test_settings_are_read_back() -> None:
    text = "/proc/sys/net/ipv4/ip_forward:1\n/proc/sys/kernel/odd:a b\n"
    assert sysctls.parse(text) == {"/proc/sys/net/ipv4/ip_forward": 1}


def test_apts_timer_leaves_what_upgrade_brings_host_by_host() -> None:
    """All that Debian 13 builds from the stack's sources, or one of a source's packages would be newer than another."""
    mesh = golden.topology("triangle")
    conf = System(mesh).render(mesh.nodes[0])["/etc/apt/apt.conf.d/60meshctl"].content.decode()
    patterns = re.findall(r'^    "(.+)";$', conf, re.MULTILINE)
    built = set((Path(__file__).parent / "data/stack.txt").read_text().split())
    found = providers([role(mesh) for role in discover().values()], Upgrade)
    renewed = {package for provider in found for package in provider.offers.packages}
    assert {"ceph-osd", "frr", "incus", "openvswitch-switch"} <= renewed
    assert not [package for package in renewed | built if not any(re.match(one, package) for one in patterns)]
    others = {"linux-image-amd64", "openssh-server", "chrony", "libc6", "python3", "libssl3t64"}
    assert not [package for package in others if any(re.match(one, package) for one in patterns)]


def test_hosts_forward_ipv6_only_where_the_mesh_has_it() -> None:
    """A kernel that forwards drops the default routes that it learned from advertisements."""
    four, both = golden.topology("triangle"), golden.topology("ipv6-only")
    forwarding = "net.ipv6.conf.all.forwarding"
    assert forwarding not in {one.key for one in sysctls.settings(four, four.nodes[0])}
    first, *others = sysctls.settings(both, both.nodes[0])
    assert forwarding in {one.key for one in others}
    assert first.path == "/proc/sys/net/ipv6/conf/eth0/accept_ra"
    assert [first.satisfied(value) for value in (0, 1, 2, None)] == [True, False, True, True]


def test_one_run_of_apt_installs_all_packages_that_rebuild_the_initramfs():
    triggers = ("lvm2", "udev", "busybox-static", "btrfs-progs", "thin-provisioning-tools")
    assert {distributions.installing_role(package) for package in triggers} == {"ceph_packages"}
