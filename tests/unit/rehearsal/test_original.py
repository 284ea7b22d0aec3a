"""The releases that the hosts of a twin run."""

from meshctl.operations.rehearsal.original import from_file
from tests.roles import golden


def test_the_twin_of_a_mixed_cluster_runs_the_oldest_release():
    original = from_file(golden.topology("triangle"), ["bookworm", "node1=trixie"])
    assert set(original.releases.values()) == {"bookworm"}
    assert [note.partition(",")[0] for note in original.differences[1:]] == ["the twin of node1 runs Debian 12"]
