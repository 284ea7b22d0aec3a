"""Under seeded faults, the healing agents keep one writer per disk, and the cluster settles afterwards."""

import os

import pytest

from tests.fakes.healing_faults import SeededFaults
from tests.fakes.healing_outcome import assert_settles, simulation
from tests.fuzz.budget import TIMES

FAULTY_SECONDS = 450
SEEDS = [int(os.environ["MESHCTL_SEED"])] if "MESHCTL_SEED" in os.environ else range(50 * TIMES)


def run_seed(seed):
    with simulation(f"Replay with MESHCTL_SEED={seed} pytest tests/fuzz/test_healing.py. Events:") as cluster:
        faults = SeededFaults(cluster, seed, FAULTY_SECONDS)
        cluster.scheduler.run(FAULTY_SECONDS)
        faults.lose_a_host_for_good()
        assert_settles(cluster)
    return cluster.events


@pytest.mark.parametrize("seed", SEEDS)
def test_no_disk_has_two_writers_and_the_cluster_settles(seed):
    run_seed(seed)


def test_a_seed_has_the_same_events_in_every_run():
    assert run_seed(1) == run_seed(1) != run_seed(2)
