"""Each file in `scenarios/` has faults with their times, and the log of all healing agents that must follow.

A fault is `SECONDS HOST FAULT for SECONDS`, where FAULT is "power loss", "isolation", "card reset" or a fault of
`Faults.afflict`.
`tests/fakes/healing_cluster.py` describes the cluster. UPDATE_GOLDEN=1 rewrites the logs; read the diff afterwards.
"""

import os
import re
from functools import partial
from pathlib import Path

import pytest

from meshctl.agent import reserved
from tests.fakes.healing_faults import Faults
from tests.fakes.healing_outcome import assert_settles, simulation

SEPARATOR = "\n--- expected log\n"
FAULT = re.compile(r"^(\d+) (node\d) (.+) for (\d+)$", re.MULTILINE)


def begin(faults, host, fault, seconds):
    special = {
        "power loss": faults.power_off,
        "isolation": faults.isolate,
        "card reset": faults.reset_card,
        "lock": lambda host, time: faults.lock(time, reserved.host(host.name)),
    }
    special.get(fault, lambda host, seconds: faults.afflict(host, fault, seconds))(host, seconds)


def shortened(event):
    """Return a line of the log with whole seconds, and without the SQL that only marks an instance."""
    if re.search("instances_config|: SET ", event):
        return ""
    return re.sub(r', "losses".*| = datetime.*|\.\d s(?=  )', "", event).strip() + "\n"


@pytest.mark.parametrize("file", sorted(Path(__file__).with_name("scenarios").iterdir()), ids=lambda file: file.stem)
def test_the_agents_do_what_the_scenario_says(file):
    script, _, expected = file.read_text().partition(SEPARATOR)
    with simulation() as cluster:
        faults = Faults(cluster)
        for at, host, fault, seconds in FAULT.findall(script):
            cluster.scheduler.after(int(at), partial(begin, faults, cluster.hosts[host], fault, int(seconds)))
        cluster.scheduler.run(10)
        cluster.events[:] = [event for event in cluster.events if "FAULT" in event]
        cluster.scheduler.run(1500)
        assert_settles(cluster)
    log = "".join(map(shortened, cluster.events))
    if os.environ.get("UPDATE_GOLDEN"):
        file.write_text(f"{script}{SEPARATOR}{log}")
    else:
        assert log == expected
