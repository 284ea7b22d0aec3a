"""Maintenance shows its forecast only if it could start."""

import pytest

from meshctl.errors import LockedError
from meshctl.host.fake import FakeHost
from meshctl.operations.forecast import Announced
from meshctl.operations.operation import Steps
from tests.clusters import cluster_of
from tests.roles import golden
from tests.ssh.operators import BOB

MESH = golden.topology("triangle")


async def look_at(lock, calls):
    async def foresee(_cluster):
        calls.append("forecast")
        return []

    async def announce(_moves):
        calls.append("question")

    cluster = cluster_of(MESH, [FakeHost(node.name).on("*", lock) for node in MESH.nodes])
    await Announced(Steps([]), foresee, announce).look(cluster, print)


async def test_a_locked_cluster_is_reported_before_the_forecast():
    calls = []
    with pytest.raises(LockedError, match="locked by bob on desk2"):
        await look_at(f"epoch\n{BOB.encode()}\n", calls)
    assert calls == []


async def test_a_free_cluster_gets_the_forecast_and_the_question():
    calls = []
    await look_at("", calls)
    assert calls == ["forecast", "question"]
