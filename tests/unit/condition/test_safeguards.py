"""A cluster is not healthy while it lacks a safeguard that the owner has not waived."""

from pathlib import Path

import pytest

from meshctl.condition.gather import Examination
from meshctl.condition.safeguards import safeguards_condition
from meshctl.contract.condition import Condition, State
from meshctl.topology import loads
from tests.unit.topology.lint_cases import AGE, HEARD, TRIANGLE

KEYS = f"secrets: {{age_recipients: [{AGE}]}}\n"
REPOSITORY = f"{KEYS}backup: {{to: 'restic:/mnt/backups'}}\n"


def examination(more, *, has_instances=True):
    topology = loads(TRIANGLE + more, Path("my.yaml"))
    conditions = {"instances": Condition(State.HEALTHY, "", has_instances=has_instances)}
    return Examination(topology, conditions | safeguards_condition(topology, conditions))


@pytest.mark.parametrize(
    ("more", "issues"),
    [
        ("", ["no-backup", "no-alerts"]),
        (REPOSITORY + HEARD, []),
        (REPOSITORY + "monitoring: {}\n", ["no-alerts"]),
        (REPOSITORY + "monitoring: {page: {secret: token}, heartbeat: {url: 'https://a.example/b'}}\n", ["no-alerts"]),
        (f"{KEYS}{HEARD}backup: {{to: /mnt/backups, volumes: false}}\n", ["no-backup"]),
        ("accept: [no-backup]\n", ["no-alerts"]),
        ("accept: [no-backup, no-alerts]\n", []),
        (REPOSITORY + HEARD + "ceph: {replicas: 2}\n", ["unaccepted-risk"]),
        (REPOSITORY + HEARD + "ceph: {replicas: 2}\naccept: [writes-on-one-copy]\n", []),
    ],
)
def test_each_missing_safeguard_degrades_the_cluster(more, issues):
    found = examination(more)
    assert [finding.issue for finding in found.findings] == issues
    assert found.state is (State.DEGRADED if issues else State.HEALTHY)


def test_a_cluster_without_instances_needs_neither_backup_nor_alerts():
    assert examination("", has_instances=False).state is State.HEALTHY


def test_the_instances_of_the_topology_count_while_incus_is_silent():
    found = examination("incus: {instances: {web: {image: 'images:debian/13'}}}\n", has_instances=False)
    assert [finding.issue for finding in found.findings] == ["no-backup", "no-alerts"]
