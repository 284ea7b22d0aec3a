"""Write data before a recovery, and check the cluster after it."""

from typing import Any

from tests.lab.conftest import Lab
from tests.lab.guests import wait_for
from tests.lab.steps import ceph

SUM = "rbd --id incus --no-progress export incus/precious - | sha256sum"
WRITE = (
    "set -e; rbd --id incus create incus/precious --size 64M; head -c 64M /dev/urandom >/root/precious; "
    "rbd --id incus import --no-progress --dest-pool incus /root/precious incus/precious2; "
    "rbd --id incus rm --no-progress incus/precious; rbd --id incus mv incus/precious2 incus/precious; sync; "
    "sha256sum </root/precious"
)


def recovered_again(lab: Lab) -> dict[str, Any]:
    return lab.report("recover", lab.topology, "--no-backup", "--yes", "triangle")


def settled(lab: Lab, *words: str) -> str:
    """Return what `recover` shows before it asks, once the monitors have noticed that they are too few."""
    done = wait_for("the question", lambda: lab.call(*words), 120, accept=lambda done: done.returncode != 6, pause=3)
    assert done.returncode == 1, done.stderr
    return done.stderr


def mons(lab: Lab) -> set[str]:
    return set(ceph(lab, "quorum_status", "node3")["quorum_names"])
