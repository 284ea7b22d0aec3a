"""The kill matrix repeats the points that a cluster has not met, and narrows a failure down to its point."""

from tests.matrix.points import Point
from tests.matrix.trial import Verdict, try_points

POINTS = [Point("kill", "ovn@node1", "before", number) for number in range(1, 131)]


def test_every_point_that_can_be_met_is_met_once():
    def meet_twenty(group):
        return Verdict(dict.fromkeys([point for point in group if point.number != 7][:20], ""))

    met = [point.number for verdict in try_points(POINTS, 1, meet_twenty) for point in verdict.struck]
    assert sorted(met) == [number for number in range(1, 131) if number != 7]


def test_a_failing_group_is_halved_until_one_point_is_left():
    def fail_at_one_point(group):
        return Verdict(dict.fromkeys(group, ""), faults=["differs"] if POINTS[41] in group else [])

    failed = [verdict for verdict in try_points(POINTS, 1, fail_at_one_point) if not verdict.ok]
    assert list(failed[-1].struck) == [POINTS[41]]
