"""The examiner gives the status page to the hosts that serve it."""

import subprocess
from dataclasses import replace
from datetime import UTC, datetime

from meshctl.condition.published import Published
from meshctl.host.fake import FakeHost
from meshctl.operations.scheduled.examiner.page_writer import PageWriter
from meshctl.services.page_server import FILE, PUBLIC
from meshctl.topology.monitoring import Monitoring
from tests.clusters import cluster_of
from tests.fakes.system import SimulatedSystem
from tests.unit.cli.conditions import HEALTHY, TRIANGLE

SERVING = replace(TRIANGLE, monitoring=Monitoring.model_validate({"page": {"secret": "password"}}))


class ShellHost(FakeHost):
    """A host that runs its changing commands in a local directory, and answers no query."""

    async def run(self, argv, *, reason, stdin=None, **_options):
        script = [word.replace("/run/", f"{self.root}/run/") for word in argv]
        subprocess.run(script, input=stdin, check=True)  # noqa: ASYNC221
        return await super().run(argv, reason=reason)


async def write(topology, directory, *, is_settled=True):
    hosts = {node.name: ShellHost(node.name).on("*", status=1).on("sh -c * sh node1 *") for node in topology.nodes}
    for name, host in hosts.items():
        host.root = directory / name
    system = SimulatedSystem(directory / "node1")
    writer, published = PageWriter(system, "node1", topology), Published.of(HEALTHY, "node1", datetime.now(UTC))
    counts = []
    for _ in range(2):
        await writer.write(published, cluster_of(topology, hosts), hosts, 5, is_settled=is_settled)
        counts.append(len(hosts["node2"].queried))
    return hosts, counts


async def test_the_page_reaches_the_hosts_whose_server_has_started(tmp_path):
    for name in ("node1", "node2"):
        (tmp_path / name / PUBLIC.lstrip("/")).mkdir(parents=True)
    await write(SERVING, tmp_path)
    pages = sorted(path for path in tmp_path.rglob("*") if path.is_file())
    assert pages == [tmp_path / name / FILE.lstrip("/") for name in ("node1", "node2")]
    assert [("Examined by node1" in page.read_text(), page.stat().st_mode & 0o777) for page in pages] == [
        (True, 0o644)
    ] * 2


async def test_the_old_logs_are_read_once_and_not_while_an_alert_waits(tmp_path):
    _, (first, second) = await write(SERVING, tmp_path)
    assert first == second > 0
    assert (await write(SERVING, tmp_path, is_settled=False))[1] == [0, 0]


async def test_nothing_happens_without_the_key(tmp_path):
    hosts, _ = await write(TRIANGLE, tmp_path)
    assert [host.ran + host.queried for host in hosts.values()] == [[], [], []]
