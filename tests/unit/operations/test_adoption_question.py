"""`bootstrap` adopts a standalone Incus only if the operator says so."""

import pytest

from meshctl.contract.role import Role
from meshctl.errors import StandaloneIncusError
from tests.clusters import cluster_of
from tests.roles import golden
from tests.unit.engine.toys import ToyBootstrap


class Standalone(Role):
    name = summary = "incus"

    async def prepare(self, cluster):
        if not cluster.adopt_incus:
            raise StandaloneIncusError("node1", "in use")

    async def verify(self, cluster):
        return []


@pytest.mark.parametrize(
    ("flag", "interactive", "answer", "adopted"),
    [(False, True, True, True), (False, True, False, False), (False, False, True, False), (True, False, False, True)],
)
async def test_only_the_flag_or_a_yes_lifts_the_refusal(flag, interactive, answer, adopted):
    async def ask(_question):
        return answer

    operation = ToyBootstrap(
        classes=(Standalone,), agree=ask if interactive else None, adopt_incus=flag, ask_to_adopt=ask
    )
    _, preview = await operation._preview(operation._with_choices(cluster_of(golden.topology("triangle"))))
    assert any(problem.refused for _, problem in preview.problems) is not adopted
    assert operation.adopt_incus is adopted
