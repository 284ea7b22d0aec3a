"""Every retained backup restores to its checksum, whatever has happened to the disks. $SEED chooses the events."""

import json
import os
import random
from pathlib import Path

import pytest

from tests.lab.conftest import running_lab
from tests.lab.guests import wait_for
from tests.lab.nas import Nas, write_topology

pytestmark = [pytest.mark.lab, pytest.mark.long]

SEED, ROUNDS, KEPT = os.environ.get("SEED", "1"), 8, 5
NAMES = [f"disk{number}" for number in range(4)]
PROGRAM = Path(__file__).with_name("disk_changes.py").read_text()


@pytest.fixture(scope="module")
def nas(tmp_path_factory):
    topology = write_topology(directory := tmp_path_factory.mktemp("seeded"))
    for lab in running_lab(f"seeded{os.getpid()}", topology=topology):
        (nas := Nas(lab, directory)).run("bootstrap", "--yes")
        with nas.serving():
            yield nas


def change(lab, seed, count):
    images = (f"custom_default_{name}.block" for name in NAMES)
    print(output := lab.ssh("node1", f"python3 - {seed} {count}", *images, given=PROGRAM))
    return json.loads(output.splitlines()[-1])


def for_all(lab, command):
    lab.ssh("node1", f"xargs -P4 -I@ sh -ec '{command}'", given="\n".join(NAMES))


def kill_a_backup(nas, written):
    """Kill a backup when it has written this many files."""

    def files():
        return {*nas.path("seeded").glob("data/*/*"), *nas.path("seeded").glob("snapshots/*")}

    before = files()
    with nas.started("backup", f"--out={nas.url('seeded')}"):
        wait_for("the upload", lambda: len(files() - before) >= written, 300)


def test_every_retained_backup_restores_to_its_checksum(nas):
    lab, url, chance, checksums = nas.lab, nas.url("seeded"), random.Random(SEED), []  # noqa: S311  (it must repeat)
    image = "incus/custom_default_@.block"  # The lab's images have larger objects than real ones.
    for_all(lab, f"incus storage volume create remote @ --type block size=24MiB; rbd unmap {image} || true")
    for_all(lab, f"rbd rm --no-progress {image}; rbd create -s 24M {image}")
    for number in range(ROUNDS):
        if number % 3 == 1:
            change(lab, f"{SEED}-killed-{number}", 10)
            kill_a_backup(nas, chance.randint(1, 4))
        checksums.append(change(lab, f"{SEED}-{number}", 10 if number else 30))
        nas.run("backup", f"--out={url}", f"--keep={KEPT}")
    backups = nas.run("repository list", url)["backups"][:KEPT]  # A recreated volume keeps older ones too.
    for backup, expected in zip(reversed(backups), checksums[-KEPT:], strict=True):
        for_all(lab, f"rbd snap purge --no-progress {image}; incus storage volume delete remote @")
        nas.run("restore-backup", url, f"--at={backup['at']}")
        assert change(lab, 0, 0) == expected, f"the backup of {backup['at']} with the seed {SEED}"
