"""The system role against a fake Debian 13."""

from dataclasses import replace
from functools import partial
from typing import Any

import pytest

from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandError, RefusedError, WaitError
from meshctl.host.base import text
from meshctl.host.fake import FakeHost
from meshctl.host.views import ReadOnlyHost
from meshctl.roles.ceph_packages.role import CephPackages
from meshctl.roles.incus_packages.role import IncusPackages
from meshctl.roles.system import priorities, sysctls
from meshctl.roles.system.clock import CHRONY, TIMER
from meshctl.roles.system.role import System
from meshctl.services.apt import distributions, software
from meshctl.services.apt.redirect import MIRRORS
from meshctl.services.apt.sources import entries
from meshctl.topology import Topology
from meshctl.topology.site import Packages
from tests.clusters import cluster_of

DEBIAN = 'PRETTY_NAME="Debian GNU/Linux 13 (trixie)"\nID=debian\nVERSION_ID="13"\n'
STOCK_HOSTS = "127.0.0.1\tlocalhost\n127.0.1.1\tnode1\n"
RESOLVED = "10.50.1.1 STREAM node1\n10.50.1.1 DGRAM\n10.50.1.2 STREAM node2\n10.50.1.3 STREAM node3\n"
UNIT_STATES = "systemctl show * -- chrony.service *"
PRIORITIES = "systemctl show * -- meshctl.slice *"
ENVIRONMENT = "systemctl show -P Environment meshctl-chrony.service"
ALL = sorted({package for d in distributions.SUPPORTED for package in (*d.packages, *d.machines, *distributions.TOOLS)})


def listing(*, without: tuple[str, ...] = ()) -> str:
    return "".join(f"{package}\tinstalled\tok\n" for package in ALL if package not in without)


def kernel(**different: int) -> str:
    values = {s.path: different.get(s.key.replace(".", "_").replace("-", "_"), s.value) for s in sysctls.SETTINGS}
    return "".join(f"{path}:{value}\n" for path, value in values.items())


def clocks(*, chrony: str = "active", timer: str = "inactive", stale: str = "no") -> str:
    """Units are enabled when they run."""
    states = {"chrony.service": chrony, TIMER: timer, "meshctl-chrony.service": "inactive"}
    return "\n".join(
        f"Id={name}\nActiveState={state}\nUnitFileState={'enabled' if state == 'active' else ''}\n"
        f"NeedDaemonReload={stale}\n"
        for name, state in states.items()
    )


def slice_state(*, stale):
    return f"Id=meshctl.slice\nActiveState=active\nUnitFileState=static\nNeedDaemonReload={stale}\n"


def stock() -> FakeHost:
    """All packages, nothing configured; remembers what it is told."""
    host = FakeHost("node1", files={"/etc/os-release": text(DEBIAN), "/etc/hosts": text(STOCK_HOSTS)})
    host.on("cat /proc/sys/kernel/hostname", "debian\n").on("timeout * hostname -f", "debian.example.org\n")
    host.files["/proc/meminfo"] = text(f"MemTotal: {16 << 20} kB\n")
    host.on("test -d *", status=1)
    host.on("dpkg-query *", listing()).on("apt-get -s *", status=100)
    host.on("grep -sH *", kernel(net_ipv4_ip_forward=0))
    host.on("find /proc/sys/*", "\n".join(s.path for s in sysctls.SETTINGS))
    host.on(UNIT_STATES, clocks()).on(ENVIRONMENT, "LC_ALL=C\n").on(PRIORITIES, slice_state(stale="no"))
    host.on(f"systemctl enable --now {TIMER}", then=partial(host.on, UNIT_STATES, clocks(timer="active")))
    host.on(f"sh -c * chrony.service {CHRONY} *").on("chronyd -p *", status=1)
    host.on("getent *", RESOLVED)
    host.on("hostname node1", then=partial(host.on, "cat /proc/sys/kernel/hostname", "node1\n"))
    host.on("sh -s -- /proc/sys/*", then=partial(host.on, "grep -sH *", kernel()))
    host.on("systemctl restart chrony.service")
    host.on("sh -c * apparmor_parser *", status=1)
    host.on("sh -c * /var/log/journal *", status=1)
    host.on("sh -s -- /etc/sysctl.d/*")
    return host


def stock_without(*packages: str) -> FakeHost:
    return stock().on("dpkg-query *", listing(without=packages), status=1)


def thrice(mesh: Topology, host: FakeHost, **more: Any) -> Cluster:
    """Three times the same host, as a gate sees it."""
    return cluster_of(mesh, {node.name: ReadOnlyHost(host) for node in mesh.nodes}, **more)


async def apply(mesh: Topology, host: FakeHost) -> None:
    await System(mesh).apply(mesh.nodes[0], host, thrice(mesh, host))


async def test_the_first_run_changes_what_differs_and_satisfies_the_gate(mesh: Topology) -> None:
    host = stock()
    await apply(mesh, host)
    assert host.ran == [
        "hostname node1",
        "sh -s -- /proc/sys/net/ipv4/ip_forward=1",
        "systemctl restart chrony.service",
        f"systemctl enable --now {TIMER}",
    ]
    assert "10.50.1.3\tnode3\n" in host.files["/etc/hosts"].content.decode()
    assert "127.0.1.1" not in host.files["/etc/hosts"].content.decode()
    system, osd = 1536 << 20, 3200 << 20  # Placement reserves this memory for the daemons.
    assert f"MemoryMin={system + osd}\n" in host.files[priorities.MEMORY].content.decode()
    assert [p for p in await System(mesh).verify(thrice(mesh, host)) if p.host == "node1"] == []


@pytest.fixture
async def configured(mesh: Topology) -> FakeHost:
    """Return a host after its first run, without a record of that run's changes."""
    host = stock()
    await apply(mesh, host)
    host.ran.clear()
    host.written.clear()
    return host


@pytest.mark.parametrize(
    ("answers", "commands"),
    [
        ({}, []),
        ({f"sh -c * chrony.service {CHRONY} *": f"{CHRONY}\n"}, ["systemctl restart chrony.service"]),
        ({PRIORITIES: slice_state(stale="yes")}, ["systemctl daemon-reload"]),
        (
            {UNIT_STATES: clocks(chrony="inactive", timer="active", stale="yes")},
            ["systemctl enable chrony.service", "systemctl restart chrony.service", "systemctl daemon-reload"],
        ),
    ],
    ids=["nothing", "a killed run only wrote chrony's file", "a killed run only wrote the priorities", "chrony is off"],
)
async def test_a_later_run_does_only_what_is_left(mesh: Topology, configured: FakeHost, answers, commands) -> None:
    configured.on("systemctl daemon-reload").on("systemctl enable chrony.service")
    for pattern, output in answers.items():
        configured.on(pattern, output)
    await apply(mesh, configured)
    assert (configured.ran, configured.written) == (commands, [])


async def test_systemd_loads_the_locale_when_a_killed_run_only_wrote_the_drop_in(mesh, configured) -> None:
    host = configured
    host.on(ENVIRONMENT, "\n").on("systemctl daemon-reload", then=partial(host.on, ENVIRONMENT, "LC_ALL=C\n"))
    for _ in range(2):
        await apply(mesh, host)
        assert host.ran == ["systemctl daemon-reload"]


async def test_layers_install_their_own_packages_in_their_order(mesh: Topology) -> None:
    """Only missing packages are installed, and the first layer only downloads those of the later layers."""
    host = stock()
    order = (System, CephPackages, IncusPackages)
    lacking = ["frr", "lvm2", "rsync"]
    host.on("dpkg-query *", listing(without=tuple(lacking)), status=1)
    for package, layer in zip(tuple(lacking), order, strict=True):
        later = f" -- {' '.join(lacking[1:])}" if layer is System else ""
        role, cluster = layer(mesh), thrice(mesh, host)
        assert {problem.seen for problem in await role.verify(cluster) if "missing" in problem.what} == {package}
        lacking.remove(package)
        host.on(f"sh -s -- -- {package}{later}", then=partial(host.on, "dpkg-query *", listing(without=tuple(lacking))))
        await role.apply(mesh.nodes[0], host, cluster)
        assert host.stdins[host.ran.index(f"sh -s -- -- {package}{later}")] == software.INSTALL
        assert not [problem for problem in await role.verify(cluster) if "missing" in problem.what]


async def test_open_vswitch_is_started_once_it_is_installed(mesh: Topology) -> None:
    host = stock_without("openvswitch-switch")
    host.on("sh -s -- -- openvswitch-switch", then=partial(host.on, "dpkg-query *", listing()))
    host.on("systemctl start openvswitch-switch.service")
    await apply(mesh, host)
    assert host.ran.index("systemctl start openvswitch-switch.service") > host.ran.index(
        "sh -s -- -- openvswitch-switch"
    )


async def test_installation_is_not_believed_but_looked_at(mesh: Topology) -> None:
    host = stock_without("frr")
    host.on("sh -s -- -- frr").slow = 0.01
    with pytest.raises(WaitError, match="frr"):
        await apply(mesh, host)


async def test_failed_installation_says_what_apt_said(mesh: Topology) -> None:
    host = stock_without("frr")
    host.on("sh -s -- -- frr", status=100, stderr="E: Unable to locate package frr\n")
    with pytest.raises(CommandError, match="Unable to locate package frr"):
        await apply(mesh, host)


async def test_packages_are_left_to_the_operator_on_request(mesh: Topology) -> None:
    """The first gate names those of all layers."""
    own = replace(mesh, packages=mesh.packages.model_copy(update={"install": False}))
    host = stock_without("frr", "incus")
    for layer in (System, CephPackages, IncusPackages):
        await layer(own).apply(own.nodes[0], host, thrice(own, host))
    assert not [line for line in host.ran if "frr" in line]
    problems = await System(own).verify(thrice(own, host))
    assert {(p.what, p.seen, p.final) for p in problems} >= {("2 packages are missing", "frr, incus", True)}
    assert await IncusPackages(own).verify(thrice(own, host)) == []


async def test_third_party_keys_are_handed_over_on_ubuntu(mesh: Topology) -> None:
    host = stock()
    host.files["/etc/os-release"] = text('ID=ubuntu\nVERSION_ID="24.04"\n')
    host.on("dpkg-query *", listing(without=("incus",)), status=1)
    host.on("sh -s -- https://pkgs.zabbly.com/key.asc *", then=partial(host.on, "dpkg-query *", listing()))
    await apply(mesh, host)
    await IncusPackages(mesh).apply(mesh.nodes[0], host, thrice(mesh, host))
    assert "/etc/apt/sources.list.d/zabbly-incus-lts-6.0.sources" in host.files
    install = next(line for line in host.ran if "zabbly" in line)
    assert install.endswith(" 4EFC590696CB15B87C73A3AD82CC8797C838DCFD -- incus")


async def test_unknown_system_is_refused(mesh: Topology) -> None:
    host = stock()
    host.files["/etc/os-release"] = text('ID=fedora\nVERSION_ID=43\nPRETTY_NAME="Fedora Linux 43"\n')
    with pytest.raises(RefusedError, match="Fedora Linux 43"):
        await apply(mesh, host)
    assert host.ran == host.written == []


async def test_cloud_init_is_told_to_keep_the_names(mesh: Topology) -> None:
    host = stock().on("test -d *")
    await apply(mesh, host)
    assert b"preserve_hostname: true" in host.files["/etc/cloud/cloud.cfg.d/99-meshctl.cfg"].content
    drop_in = host.files["/etc/systemd/system/cloud-.service.d/meshctl.conf"].content
    assert b"CLOUD_CFG=/etc/cloud/cloud.cfg.d/99-meshctl.cfg" in drop_in


async def test_host_wide_settings_are_noted_where_they_can_not_be_written(mesh: Topology) -> None:
    host = stock().on("grep -sH *", kernel(fs_aio_max_nr=65536)).on("find /proc/sys/*", "", status=1)
    host.on("cat /proc/sys/kernel/hostname", "node1\n")
    await apply(mesh, host)
    assert not [line for line in host.ran if line.startswith("sh -s")]
    notes: list[str] = []
    for changed in (lambda: frozenset({"system@node1"}), frozenset):  # Only the first of the two runs has the note.
        cluster = thrice(mesh, host, note=notes.append, changed=changed)
        assert not [p for p in await System(mesh).verify(cluster) if "aio" in p.what]
    assert notes == [
        "node1, node2, node3: some sysctls are too low and cannot be changed: fs.aio-max-nr = 65536 (wanted: 1048576)"
    ]


async def test_containers_without_apparmor_are_noted(mesh: Topology) -> None:
    host, notes = stock().on("sh -c * apparmor_parser *"), list[str]()
    await System(mesh).verify(thrice(mesh, host, note=notes.append))
    assert any("not confined by AppArmor" in note for note in notes)


async def test_setting_that_does_not_take_is_an_error(mesh: Topology) -> None:
    host = stock().on("sh -s -- /proc/sys/*")
    host.slow = 0.01
    with pytest.raises(WaitError, match=r"net\.ipv4\.ip_forward = 0"):
        await apply(mesh, host)


async def test_gate_names_each_fault(mesh: Topology) -> None:
    host = stock().on("getent *", "127.0.1.1 STREAM node1\n10.50.1.2 STREAM node2\n", status=2)
    problems = await System(mesh).verify(thrice(mesh, host))
    seen = {(p.host, p.what, p.seen) for p in problems}
    assert ("node1", "node1 does not resolve to its loopback address", "127.0.1.1") in seen
    assert ("node3", "node3 does not resolve to its loopback address", "no address") in seen
    assert ("node2", "the hostname differs from the topology", "debian") in seen
    assert ("node1", "net.ipv4.ip_forward has the wrong value", "0") in seen


async def test_packages_that_would_take_others_away_are_refused(mesh: Topology) -> None:
    host = stock_without("frr")
    host.on("apt-get -s *", "Remv systemd-timesyncd [257]\nRemv busybox [1.37]\nRemv bird2 [2.17]\nInst frr (10.3)\n")
    with pytest.raises(RefusedError, match=r"would remove bird2$"):
        await apply(mesh, host)
    assert (host.ran, host.written) == ([], [])


BACKPORTS_SOURCE = "/etc/apt/sources.list.d/meshctl-backports.sources"
BACKPORTS_PIN = "/etc/apt/preferences.d/meshctl-backports.pref"
SERIES = "dpkg-query * incus incus-base"


def without_incus(candidate: str = "6.0.4-2") -> FakeHost:
    host = stock_without("incus").on(SERIES, status=1)
    host.on("apt-cache policy incus", f"incus:\n  Installed: (none)\n  Candidate: {candidate}\n")
    return host.on("grep -rqsE *", status=1).on("sh -c for path; *").on("sh -s")


def beside_members(mesh: Topology, host: FakeHost, version: str) -> Cluster:
    """Return a cluster whose other hosts have this version of Incus, or none if it is empty."""
    others = [FakeHost(node.name).on(SERIES, version and f"installed {version}\n") for node in mesh.nodes[1:]]
    return cluster_of(mesh, [host, *others])


@pytest.mark.parametrize(
    ("key", "members", "backports"),
    [
        (None, "", True),
        ("6.0", "", False),
        ("7.0", "", True),
        (None, "6.0.4-2", False),
        (None, "7.0.2-4~bpo13+1", True),
        ("7.0", "6.0.4-2", False),
    ],
)
async def test_a_new_host_follows_the_members_and_else_the_key(mesh: Topology, key, members, backports) -> None:
    mesh, host = replace(mesh, incus_series=key), without_incus()
    await System(mesh).apply(mesh.nodes[0], host, beside_members(mesh, host, members))
    assert (BACKPORTS_SOURCE in host.files, BACKPORTS_PIN in host.files, "sh -s" in host.ran) == (backports,) * 3


async def test_lists_that_offer_the_backports_are_not_updated_again(mesh: Topology) -> None:
    mesh, host = replace(mesh, incus_series="7.0"), without_incus("7.0.2-4~bpo13+1")
    await System(mesh).apply(mesh.nodes[0], host, beside_members(mesh, host, ""))
    assert BACKPORTS_SOURCE in host.files
    assert "sh -s" not in host.ran


async def test_the_backports_come_from_the_mirror_of_the_site(mesh: Topology) -> None:
    mesh = replace(mesh, incus_series="7.0", packages=Packages(mirror="http://mirror.example/debian"))
    host = without_incus().on("sh -s -- sources").on("sh -s -- check")
    await System(mesh).apply(mesh.nodes[0], host, beside_members(mesh, host, ""))
    files = {path: host.files[path].content.decode() for path in (BACKPORTS_SOURCE, MIRRORS)}
    found = [(one.uris, one.suites) for path, content in files.items() for one in entries(path, content) if one.uris]
    assert found == [(["http://mirror.example/debian"], ["trixie", "trixie-backports"])]


async def test_the_pin_of_an_earlier_attempt_does_not_override_the_key(mesh: Topology) -> None:
    mesh = replace(mesh, incus_series="6.0")
    host = without_incus().on("sh -c for path; *", f"{BACKPORTS_SOURCE}\n{BACKPORTS_PIN}\n").on("rm *")
    await System(mesh).apply(mesh.nodes[0], host, beside_members(mesh, host, ""))
    assert f"rm -rf --one-file-system -- {BACKPORTS_SOURCE} {BACKPORTS_PIN}" in host.ran


@pytest.mark.parametrize(("candidate", "problems"), [("7.0.2-4~bpo13+1", 0), ("6.0.4-2", 3), ("(none)", 3)])
async def test_the_gate_stops_a_host_that_would_get_another_series(mesh: Topology, candidate, problems) -> None:
    mesh, host = replace(mesh, incus_series="7.0"), without_incus(candidate)
    found = await System(mesh).verify(thrice(mesh, host))
    assert [(one.seen, one.final) for one in found if "Incus 7.0" in one.what] == [(candidate, True)] * problems
