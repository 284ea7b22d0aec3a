"""With `monitoring` alone, the hosts get the examiner if they can, and the run is refused if they cannot."""

import json
import sys
from dataclasses import replace

import pytest

from meshctl.agent.examination import UNIT
from meshctl.errors import MeshctlError, RefusedError
from meshctl.operations.scheduled.examiner.settings import Settings
from meshctl.roles.monitoring import status
from meshctl.roles.timers import examiner, files
from meshctl.roles.timers.role import TimersRole
from meshctl.topology.monitoring import Monitoring
from meshctl.topology.timers import RebootTimer
from tests.clusters import cluster_of
from tests.roles import golden

MONITORED = replace(golden.topology("triangle"), monitoring=Monitoring())


def test_the_first_three_hosts_get_an_examiner_and_all_an_ssh_server_but_none_a_timer():
    topology = replace(golden.topology("five"), monitoring=Monitoring())
    rendered = [TimersRole(topology).render(node) for node in topology.nodes]
    units = [{path.rpartition("/")[2] for path in own if path.startswith("/etc/")} for own in rendered]
    assert units == [{files.SOCKET, files.LOGIN, UNIT}] * 3 + [{files.SOCKET, files.LOGIN}] * 2
    settings = Settings.parse(rendered[1][examiner.SETTINGS].content.decode())
    assert (settings.examiners.index(settings.host), len(settings.exporters)) == (1, 5)


@pytest.fixture
def without_index(tmp_path, monkeypatch):
    """Let the real pip find no package index."""
    for name, value in {"XDG_CACHE_HOME": tmp_path, "PIP_NO_INDEX": 1, "PIP_FIND_LINKS": tmp_path}.items():
        monkeypatch.setenv(name, str(value))


def hosts_without_a_copy(topology, notes, python=sys.version_info.minor):
    cluster = cluster_of(topology, note=notes.append)
    for host in cluster.hosts.values():
        host.on("sh -c *").on("sh -c cat *", "ssh-ed25519 AAAA\n").on("/usr/bin/python3 *", f"{python} x86_64 36")
    return cluster


@pytest.mark.usefixtures("without_index")
@pytest.mark.parametrize(("python", "lack"), [(13, "cannot download the Python libraries"), (10, "Python 3.11")])
async def test_a_lack_is_refused_and_removes_nothing_if_it_is_accepted(python, lack):
    with pytest.raises(RefusedError, match=lack) as refusal:
        await TimersRole(MONITORED).foresee(hosts_without_a_copy(MONITORED, [], python))
    assert "add `no-alerts` to the list `accept`" in refusal.value.advice

    topology = replace(MONITORED, accept=("no-alerts",))
    notes, role = [], TimersRole(topology)
    cluster = hosts_without_a_copy(topology, notes, python)
    cluster.leader.on(f"sh -c * {files.DIRECTORY}", files.DIRECTORY)
    await role.prepare(cluster)
    await role.apply(MONITORED.nodes[0], cluster.leader, cluster)
    assert (cluster.leader.ran, cluster.leader.written, await role.verify(cluster)) == ([], [], [])
    assert ["most faults will send no alert" in note and lack in note for note in notes] == [True]


@pytest.mark.usefixtures("without_index")
async def test_scheduled_jobs_still_need_the_libraries():
    topology = replace(MONITORED, reboot=RebootTimer(window="02:00-05:00"))
    with pytest.raises(MeshctlError, match="cannot download"):
        await TimersRole(topology).foresee(hosts_without_a_copy(topology, []))


async def test_the_examiner_restarts_for_a_new_copy_of_meshctl_or_the_topology():
    host, node = cluster_of(MONITORED).leader, MONITORED.nodes[0]
    host.files.update(examiner.render_files(MONITORED, node))
    host.on("systemctl *").on("systemctl show *", f"Id={UNIT}\nActiveState=active\nUnitFileState=enabled\n")
    host.on("sh -c *")
    await examiner.converge(MONITORED, node, host)
    assert not host.ran
    host.on(f"sh -c * {files.TOPOLOGY}", files.TOPOLOGY)
    await examiner.converge(MONITORED, node, host)
    assert host.ran == [f"systemctl restart {UNIT}"]
    assert json.loads(host.files[examiner.SETTINGS].content)["host"] == "node1"


@pytest.mark.parametrize(
    ("answer", "notes"),
    [
        ("9000\n5000\n", ["examiner-missing"]),
        ("9000\n5000\n100\n8990\n", []),
        ("9000\n5000\n100\n8000\n", ["examination-overdue"]),
        ("9000\n5000\n100\n", ["examination-overdue"]),
        ("9000\n60\n100\n", []),
    ],
)
async def test_doctor_reports_that_no_host_examines(answer, notes):
    cluster = cluster_of(MONITORED)
    for host in cluster.hosts.values():
        host.on("sh -c *", answer)
    found = await status.condition(cluster)
    findings = found.findings if found else ()
    assert [(one.issue, one.advisory) for one in findings] == [(name, name != "examiner-missing") for name in notes]
