"""What an operation gets, without a lock."""

from meshctl.engine.discovery import roles_of
from meshctl.engine.plan import Plan
from meshctl.operations.operation import Session


def session(cluster, events=None, roles=None):
    return Session(cluster, roles or roles_of(cluster.topology), ([] if events is None else events).append)


def ids(steps):
    return [step.id for step in Plan(steps).order()]


def states(report):
    return {result.step.id: result.state for result in report.results}


async def nothing(node, host, cluster):
    pass
