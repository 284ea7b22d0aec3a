"""`destroy` removes what a role has installed, and changes nothing on a host where that role has installed nothing."""

import fnmatch
import json
import re
from dataclasses import dataclass, field
from importlib import import_module

import pytest

from meshctl.errors import HostError
from meshctl.host.base import text
from meshctl.host.fake import Answer
from meshctl.host.managed import HEADER
from meshctl.roles.frr import static
from meshctl.roles.incus import ceph_wait
from meshctl.roles.incus import removal as incus
from meshctl.roles.monitoring import removal as monitoring
from meshctl.roles.ovn import removal as ovn
from meshctl.roles.shares import removal as shares
from meshctl.roles.ups import files as nut
from meshctl.services.systemd.resident import unit_file
from tests.clusters import cluster_of
from tests.fakes.patient_host import PatientHost
from tests.roles import golden

TRIANGLE = golden.topology("triangle")
NODE = TRIANGLE.nodes[0]


@dataclass
class HostWithFiles(PatientHost):
    """A host on which all units run. meshctl has written its `files`, apart from those that are `foreign`."""

    foreign: set[str] = field(default_factory=set)
    stopped: list[str] = field(default_factory=list)
    disabled: list[str] = field(default_factory=list)
    deleted: list[str] = field(default_factory=list)

    def __post_init__(self):
        self.on("[!c]*").on("pgrep *", status=1)

    def _lookup(self, argv):
        match argv:
            case ["sh", "-c", script, "sh", *patterns] if script.startswith(("for path;", "for pattern;")):
                return Answer("".join(f"{path}\n" for one in patterns for path in fnmatch.filter(self.files, one)))
            case ["sh", "-s", "--", "fates", *paths]:
                return Answer("".join(f"gone {path}\n" for path in self._ours(paths)))
            case ["sh", "-s", "--", "give_back", *paths] | ["rm", "-rf", _, "--", *paths]:
                self._delete([path.removeprefix("=") for path in paths])
            case ["systemctl", "stop", "--", *units]:
                self.stopped += units
            case ["systemctl", "disable", "--", *units]:
                self.disabled += units
            case ["systemctl", "show", *words] if "--" in words:
                units = words[words.index("--") + 1 :]
                return Answer("\n\n".join(f"Id={one}\nActiveState=active\nUnitFileState=enabled" for one in units))
        return super()._lookup(argv)

    def _ours(self, paths):
        """Return the files that meshctl has written. A leading `=` says that the caller is certain of that."""
        ours = [path.removeprefix("=") for path in paths if path not in self.foreign]
        return [path for path in ours if path in self.files]

    def _delete(self, paths):
        self.deleted += paths
        for path in paths:
            del self.files[path]


def host_with(*paths, **fields):
    return HostWithFiles(files=dict.fromkeys(paths, text(f"# {HEADER}\n")), **fields)


async def remove(role, host):
    await import_module(f"meshctl.roles.{role}.removal").REMOVAL.remove(NODE, host, cluster_of(TRIANGLE, [host]))
    return host


ROLES = {
    "ceph_config": ("/var/lib/ceph/meshctl", "ceph-mon@*"),
    "ceph_fs": ("/var/lib/ceph/mds/ceph-node1", "ceph-mds@*"),
    "ceph_gateway": ("/run/meshctl-gateway.pem", "ceph-radosgw.target"),
    "floating": ("/etc/meshctl-floating.conf", "meshctl-floating.service"),
    "incus": ("/var/lib/incus/cluster.crt", ceph_wait.UNIT),
    "monitoring": ("/usr/local/lib/meshctl/monitoring", None),
    "names": ("/etc/systemd/system-preset/10-meshctl-names.preset", None),
    "page": ("/usr/local/lib/meshctl/page", None),
    "timers": ("/usr/local/lib/meshctl/timers", "meshctl-timers.timer"),
    "ups": ("/etc/nut/nut.conf", "nut-monitor.service"),
}
"""For each role, the path which shows that meshctl has installed it, and a unit that the removal stops."""


@pytest.mark.parametrize("role", sorted({*ROLES, "ovn", "shares"} - {"incus"}))
async def test_a_host_without_the_role_is_left_alone(role):
    host = await remove(role, host_with("/etc/ceph/ceph.conf", "/var/lib/ceph/mon/ceph-node1"))
    assert (host.ran, host.written) == ([], [])


@pytest.mark.parametrize("role", ROLES)
async def test_the_path_that_shows_an_unfinished_removal_is_deleted_last(role):
    path, unit = ROLES[role]
    host = await remove(role, host_with(path, "/var/cache/meshctl-backup"))
    assert host.deleted[-1] == path
    assert unit is None or unit in host.stopped


@pytest.mark.parametrize("is_foreign", [False, True])
async def test_the_keyrings_stay_if_the_owner_has_taken_over_the_configuration_of_ceph(is_foreign):
    files = ["/etc/ceph/ceph.conf", "/etc/ceph/ceph.client.admin.keyring"]
    host = host_with("/var/lib/ceph/meshctl", *files, foreign=set(files if is_foreign else files[1:]))
    assert list((await remove("ceph_config", host)).files) == (files if is_foreign else [])


@pytest.mark.parametrize("is_ours", [False, True])
async def test_frr_is_stopped_only_if_meshctl_has_configured_it(is_ours):
    host = host_with().on("grep -qs meshctl /etc/frr/frr.conf", status=0 if is_ours else 1)
    assert (await remove("frr", host)).stopped == (["frr.service"] if is_ours else [])


async def test_frr_without_static_routes_of_meshctl_deletes_none(monkeypatch):
    removed = []

    async def remove_routes(_topology, _host, files):
        removed.append(files)

    monkeypatch.setattr(static, "remove_routes", remove_routes)
    await remove("frr", host_with())
    await remove("frr", host_with(static.SYSCTL))
    assert removed == [[static.SYSCTL]]


async def test_a_standalone_incus_keeps_its_data():
    host = await remove("incus", host_with("/var/lib/incus/database", "/var/lib/incus/containers"))
    assert host.deleted == []
    assert not any("incus.service" in command.split() for command in host.ran)


async def test_incus_loses_its_database_after_its_instances_and_keeps_the_other_files_of_the_host():
    paths = [f"/var/lib/incus/{name}" for name in ("containers", "database", "cluster.crt")]
    host = await remove("incus", host_with(*reversed(paths), "/var/lib/other"))
    assert host.deleted == paths
    assert not any(command.startswith("incus admin shutdown") for command in host.ran)


@pytest.mark.parametrize("state", ["inactive", "active"])
async def test_incus_is_stopped_unless_all_its_units_are_inactive(state):
    host = host_with("/var/lib/incus/cluster.crt").on("systemctl is-active *", "inactive\n" * 4 + state)
    await remove("incus", host)
    assert any(command.endswith(" incus.service") for command in host.ran) == (state == "active")


async def test_an_instance_is_killed_only_after_its_shutdown_has_failed():
    running = [{"project": "default", "name": name, "location": "node1", "status": "Running"} for name in ("db", "web")]
    host = host_with("/var/lib/incus/cluster.crt").on("pgrep *", "71").on("*/1.0/instances*", json.dumps(running))
    await incus.stop_instances(NODE, host.on("incus stop * web --timeout=*", status=1), cluster_of(TRIANGLE, [host]))
    assert [command for command in host.ran if "--force" in command] == ["incus stop --project=default web --force"]


async def test_an_interrupted_removal_of_incus_continues_without_its_database():
    host = host_with("/var/lib/incus/cluster.crt").on("python3 *", status=1, stderr="unable to open database file")
    assert (await remove("incus", host)).files == {}


async def test_nothing_is_deleted_below_an_instance_that_keeps_running():
    host = host_with("/var/lib/incus/cluster.crt").on("pgrep *", "71 [lxc monitor] /var/lib/incus/containers web\n")
    with pytest.raises(HostError, match=r"still running, although Incus was stopped: 71 \[lxc"):
        await remove("incus", host)
    assert host.deleted == []
    assert "incus admin shutdown --timeout=90" in host.ran


async def test_a_monitoring_service_that_is_still_wanted_keeps_its_data():
    units = [unit_file(monitoring.unit(name)) for name in ("prometheus", "zabbix")]
    host = host_with(monitoring.FOLDER, *units, monitoring.data("prometheus"))
    await monitoring.keep_only(host, ["prometheus"], reason="Zabbix is no longer configured")
    assert host.deleted == units[1:]


@pytest.mark.parametrize("is_running", [True, False])
async def test_only_the_bridges_of_ovn_are_deleted_and_its_units_stay_enabled(is_running):
    host, listing = host_with(ovn.OURS), ("ovs-vsctl * list-br", "br-int\nmine\nincusovn1\n")
    host.on(*listing, status=0 if is_running else 1).on("systemctl start *", then=lambda: host.on(*listing))
    await remove("ovn", host)
    assert re.findall(r"del-br (\S+)", host.ran[-1]) == ["br-int", "incusovn1"]
    assert ("ovn-remote" in host.ran[-1], "system-id" in host.ran[-1]) == (True, False)
    assert ("systemctl start openvswitch-switch.service" in host.ran) != is_running
    assert (ovn.CONTROLLER in host.stopped, host.disabled) == (True, [])


@pytest.mark.parametrize("kept", [["films"], []])
async def test_the_service_for_shares_goes_with_the_last_share(kept):
    films, music, service = map(unit_file, (shares.mount_unit("films"), shares.mount_unit("music"), shares.UNIT))
    host = host_with(films, music, service)
    await shares.remove_others(host, kept)
    assert list(host.files) == ([films, service] if kept else [])
    assert host.disabled == ([] if kept else [shares.UNIT])


@pytest.mark.parametrize("has_server", [True, False])
async def test_the_server_of_nut_is_stopped_only_where_meshctl_has_configured_it(has_server):
    server = [nut.RETRY] if has_server else []
    host = await remove("ups", host_with(nut.MODE, nut.DRIVER, *server))
    assert host.disabled == ([nut.SERVER_UNIT] if has_server else [])
    assert list(host.files) == ([] if has_server else [nut.DRIVER])
    assert (f"systemctl restart {nut.ENUMERATOR}" in host.ran) == has_server
