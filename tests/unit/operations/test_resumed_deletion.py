"""A deletion whose answer was lost with the connection is no failure when the run resumes."""

from dataclasses import replace

import pytest

from meshctl.host.fake import FakeHost
from meshctl.operations.instance import ChangeInstance, delete_instance
from meshctl.topology.instances import Entry, Instance
from tests.clusters import cluster_of
from tests.roles import golden
from tests.unit.operations.sessions import session

TRIANGLE = golden.topology("triangle")


@pytest.mark.parametrize("resumed", [True, False])
async def test_only_a_resumed_run_accepts_that_the_instance_is_gone(resumed):
    hosts = [FakeHost(node.name).on("*/1.0/instances*", "[]") for node in TRIANGLE.nodes]
    operation = ChangeInstance("delete", Entry("web", Instance()), delete_instance)
    report = await operation.run(replace(session(cluster_of(TRIANGLE, hosts)), resumed=resumed))
    problems = [problem.what for result in report.results for problem in result.problems]
    assert problems == ([] if resumed else ["there is no instance web"])
