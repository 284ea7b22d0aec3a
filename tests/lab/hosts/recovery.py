"""Write data before a recovery, and check the cluster after it."""

import json
import time
from typing import Any

from tests.lab.conftest import Lab

CEPH = ("ceph", "--connect-timeout", "20", "-f", "json")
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
    """What it shows before it asks, once the monitors have noticed that they are too few."""
    deadline = time.monotonic() + 120
    while True:
        done = lab.call(*words)
        if done.returncode == 1:
            return done.stderr
        assert done.returncode == 6, done.stderr
        assert time.monotonic() < deadline, done.stderr
        time.sleep(3)


def mons(lab: Lab) -> set[str]:
    told: dict[str, Any] = json.loads(lab.ssh("node3", " ".join((*CEPH, "quorum_status"))))
    return set(told["quorum_names"])
