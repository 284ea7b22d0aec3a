"""Interrupt bootstraps at chosen points, and compare the clusters with one whose bootstrap was not interrupted."""

import os
import re
from contextlib import closing
from functools import partial

import pytest

from tests.matrix.arena import ROOT, Arena
from tests.matrix.points import points
from tests.matrix.trial import trial, try_points
from tests.qemu import empty_directory


@pytest.fixture
def check_points(request, seed):
    """Return a function that tries those points of a topology's bootstrap for which `is_wanted` is true."""
    pattern = request.config.option.points
    folder = empty_directory(ROOT / "build/matrix" / request.path.stem.removeprefix("test_"))

    def check_points(is_wanted, topology="topologies/triangle.yaml"):
        with closing(Arena(f"matrix{os.getpid()}", ROOT / topology, folder)) as arena:
            arena.open()
            wanted = [point for point in points(arena.journal) if is_wanted(point) and re.search(pattern, str(point))]
            verdicts = try_points(wanted, seed, partial(trial, arena))
        met = {point for verdict in verdicts for point in verdict.struck}
        print(f"{len(met)} of {len(wanted)} points were met.")
        assert [(list(map(str, one.struck)), one.faults[:10]) for one in verdicts if not one.ok] == []
        assert met, "no point was met"

    return check_points
