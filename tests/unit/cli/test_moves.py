"""The forecast of maintenance."""

from meshctl.cli.view.moves import lines
from meshctl.contract.maintenance import Action, Move


def test_many_stopped_instances_take_one_line():
    stopped = [Move("node1", f"old{number}", Action.STAY, "it is stopped") for number in range(236)]
    away = Move("node2", "db", Action.STAY, "it does not fit", origin="node1")
    shown = list(lines([Move("node1", "web", Action.RESTART, target="node2"), *stopped, away], None))
    assert [line.split()[0] for line in shown[:3]] == ["instance", "web", "db"]
    assert shown[3:] == ["  236 stopped instances stay on their hosts; `-o json` lists them."]
    assert len(list(lines(stopped[:3], None))) == 4
