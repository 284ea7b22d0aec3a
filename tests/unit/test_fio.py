"""The benchmarks read the right figures from fio's report."""

import json

from tests.bench import fio

IDLE = {"total_ios": 0, "iops": 0.0, "bw_bytes": 0, "lat_ns": {}}
BUSY = {"total_ios": 698, "iops": 697.3, "bw_bytes": 2856151, "lat_ns": {"percentile": {"99.000000": 8000000}}}


def test_the_figures_of_the_direction_with_requests_are_read_after_any_notes():
    for job in ({"read": IDLE, "write": BUSY}, {"read": BUSY, "write": IDLE}):
        assert fio.parse("note: a remark\n" + json.dumps({"jobs": [job]})) == (697.3, 2856151, 0.008)
