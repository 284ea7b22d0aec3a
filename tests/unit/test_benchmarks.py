"""No test runs the benchmarks, so check at least that each one finds the helpers that it imports."""

import importlib
from pathlib import Path

import pytest

BENCHMARKS = sorted(file.stem for file in Path(__file__).parents[1].glob("bench/*.py"))


@pytest.mark.parametrize("name", BENCHMARKS)
def test_a_benchmark_can_be_imported(name):
    assert importlib.import_module(f"tests.bench.{name}").__doc__
