"""The releases that the hosts of a twin run."""

from dataclasses import replace

from meshctl.operations.rehearsal.original import from_file
from tests.roles import golden


def test_the_twin_of_a_mixed_cluster_runs_the_oldest_release():
    original = from_file(golden.topology("triangle"), ["bookworm", "node1=trixie"])
    assert set(original.releases.values()) == {"bookworm"}
    assert [note.partition(",")[0] for note in original.differences[1:]] == ["the twin of node1 runs Debian 12"]


def test_without_the_hosts_the_twin_gets_the_series_of_the_file():
    topology = replace(golden.topology("triangle"), incus_series="7.0")
    assert set(from_file(topology, []).releases.values()) == {"trixie-backports"}
