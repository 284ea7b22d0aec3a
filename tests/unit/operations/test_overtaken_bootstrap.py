"""A bootstrap that waited at its question does not undo what another owner has applied meanwhile."""

import json
from types import SimpleNamespace

import pytest

from meshctl.errors import RefusedError
from meshctl.host.fake import FakeHost
from meshctl.operations import own_topologies
from meshctl.topology.standalone import standalone
from tests.clusters import cluster_of
from tests.roles import golden
from tests.unit.engine.toys import ToyBootstrap

TRIANGLE = golden.topology("triangle")
OWN = standalone(TRIANGLE.source)
BEFORE, OTHERS = (f"{OWN}journal: {{size: {size}GiB}}\n" for size in (2, 3))


def cluster_that_stores(state, text, *unfinished):
    earlier = {f"meshctl/earlier/{number}": json.dumps(one) for number, one in enumerate(unfinished)}
    stored = {"status": 0, "error": "", "output": json.dumps({"topology": text})}
    history = json.dumps([stored, stored | {"output": json.dumps(earlier)}])
    hosts = {node.name: FakeHost(node.name).on("*") for node in TRIANGLE.nodes}
    for host in hosts.values():
        host.on("*config-key set*", json.dumps([stored])).on("*config-key dump*meshctl/earlier/*", history)
    return cluster_of(TRIANGLE, hosts, state / "state")


async def run_after_preview(cluster):
    operation = ToyBootstrap()
    assert await operation.look(cluster_that_stores(cluster.state.path.parent, BEFORE), lambda _event: None) is None
    return await operation.run(SimpleNamespace(cluster=cluster, roles=(), emit=lambda _event: None, resumed=False))


@pytest.mark.parametrize("stored", [(OTHERS,), (BEFORE, OTHERS)], ids=["complete", "interrupted"])
async def test_the_run_is_refused_if_another_topology_was_applied(stored, tmp_path):
    with pytest.raises(RefusedError, match="another run has applied a different topology"):
        await run_after_preview(cluster_that_stores(tmp_path, *stored))


@pytest.mark.parametrize("stored", [(BEFORE,), (OWN, BEFORE)], ids=["unchanged", "resumed"])
async def test_the_runs_own_topology_and_the_previewed_one_are_no_obstacle(stored, tmp_path):
    assert (await run_after_preview(cluster_that_stores(tmp_path, *stored))).ok


async def test_an_older_file_is_refused_without_a_question_and_named_in_one(tmp_path):
    async def agree(preview):
        notes.extend(preview.notes)

    cluster, notes = cluster_that_stores(tmp_path, OTHERS), []
    own_topologies.record_applied(cluster.state, OWN)
    older = "is older than the cluster's topology, and would undo another owner's edits of journal"
    with pytest.raises(RefusedError, match=older):
        await ToyBootstrap().look(cluster, lambda _event: None)
    await ToyBootstrap(agree=agree).look(cluster, lambda _event: None)
    assert any(older in note for note in notes)


async def test_an_operator_may_revert_an_own_edit(tmp_path):
    cluster = cluster_that_stores(tmp_path, OTHERS)
    own_topologies.record_applied(cluster.state, OWN)
    own_topologies.record_use(cluster.state, OTHERS)
    assert await ToyBootstrap().look(cluster, lambda _event: None) is None
