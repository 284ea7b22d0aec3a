"""What an operation that takes one host after the other costs those who are at work (`load.py`)."""

import json
from collections.abc import Iterator
from datetime import datetime
from typing import Any

from meshctl.lab.names import paths
from tests.lab.conftest import Lab
from tests.lab.load import ASK, NODES, PING, SERVED, Interval, Load, gaps, longest, total


class Figures:
    """From the witnesses' notes and the logs of the command's last runs."""

    def __init__(self, load: Load, report: dict[str, Any], command: str = "reboot", runs: int = 1) -> None:
        self.report = report
        self._cycles, self._moving = phases(load.lab, command, runs)
        whole = Interval(min(c.start for c in self._cycles.values()), max(c.end for c in self._cycles.values()))
        self.writer_gap = max((took for node in NODES for took in self._slow_writes(load, node)), default=0.0)
        self.failed_writes = sum(at > whole.start for node in NODES for at in load.failures(node))
        self.lost_writes = [block for node in NODES for block in load.lost_writes(node)]
        staying = {pair: self._while_both_stay(load, *pair) for pair in load.pairs()}
        self.pings_lost = max(total(found) for pair, found in staying.items() if pair[1] != "gateway")
        self._silences = {pair: found for pair, found in staying.items() if found}
        self._steps = steps(load.lab, command, runs)
        self.uplink_lost = max(total(found) for pair, found in staying.items() if pair[1] == "gateway")
        self.moves = sorted(round(seconds, 2) for node in NODES for seconds in self._moves(load, node))
        away = self._moving[SERVED]
        service = [gap for gap in gaps(load.client.answers, ASK) if gap.touches(whole)]
        self.service_lost = total(gap for gap in service if not any(gap.touches(one) for one in away))
        self.service_moves = longest(gap for gap in service if any(gap.touches(one) for one in away))

    def _slow_writes(self, load: Load, node: str) -> Iterator[float]:
        """While others were rebooted: a host's own writer is no witness while its host goes down and comes up."""
        cycles = [cycle for other, cycle in self._cycles.items() if other != node]
        for at, took in load.writes(node):
            if any(cycle.start < at < cycle.end for cycle in cycles):
                yield took

    def _while_both_stay(self, load: Load, one: str, other: str) -> list[Interval]:
        cycles = [cycle for node, cycle in self._cycles.items() if node not in {one, other}]
        return [gap for gap in gaps(load.pings(one, other), PING) if any(gap.touches(cycle) for cycle in cycles)]

    def _moves(self, load: Load, node: str) -> Iterator[float]:
        """As long as others could not reach the instance while it moved, away and back."""
        (witness, *_) = (other for other in NODES if other != node)
        for moving in self._moving[node]:
            yield longest(gap for gap in gaps(load.pings(witness, node), PING) if gap.touches(moving))

    def __str__(self) -> str:
        seconds = ", ".join(f"{node} {cycle.seconds:.1f}" for node, cycle in self._cycles.items())
        return (
            f"{self.report['wall_s']:.1f} s ({seconds}); longest RBD write {self.writer_gap:.2f} s, "
            f"{self.failed_writes} failed, {len(self.lost_writes)} lost; pings lost between staying instances "
            f"{self.pings_lost:.2f} s, to the uplink {self.uplink_lost:.2f} s; moves {self.moves} s; HTTP lost "
            f"{self.service_lost:.2f} s, and {self.service_moves:.2f} s when it moved"
        ) + "".join(
            f"\n{pair}: {gap.seconds:.1f} s in {[one for one, at in self._steps.items() if at.touches(gap)]}"
            for pair, found in self._silences.items()
            for gap in found
        )


def steps(lab: Lab, command: str, runs: int) -> dict[str, Interval]:
    """From the logs of the last runs."""
    logs = sorted(paths(lab.name).state.glob(f"runs/*-{command}.jsonl"))[-runs:]
    times: dict[tuple[str, str], float] = {}
    for line in (line for log in logs for line in log.read_text().splitlines()):
        event = json.loads(line)
        times.setdefault((event["event"], event.get("step", "")), datetime.fromisoformat(event["time"]).timestamp())
    ended = {step: at for (event, step), at in times.items() if event == "step_finished"}
    return {step: Interval(times.get(("step_started", step), at), at) for step, at in ended.items()}


def phases(lab: Lab, command: str, runs: int = 1) -> tuple[dict[str, Interval], dict[str, list[Interval]]]:
    """Each host's cycle, and when its instances moved."""
    at = steps(lab, command, runs)
    cycles = {n: Interval(at[f"survives@{n}"].start, at[f"healthy@{n}"].end) for n in NODES}
    moves = {n: (at[f"instances.drain@{n}"], at[f"instances.restore@{n}"]) for n in NODES}
    return cycles, {n: [Interval(one.start - 1, one.end + 5) for one in own] for n, own in moves.items()}
