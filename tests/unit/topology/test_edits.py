"""Every key of the schema has a class of edit, and a deleted key that stays in effect is named."""

import pytest

from meshctl.topology.deleted import kept_values
from meshctl.topology.edits import EDITS
from meshctl.topology.reference import json_schema
from tests.unit.topology.lint_cases import TOPOLOGIES, TRIANGLE


def test_every_key_has_a_class():
    schema = json_schema()
    keys = {name: set(model["properties"]) for name, model in {"Document": schema, **schema["$defs"]}.items()}
    assert {name: set(classes) for name, classes in EDITS.items()} == keys


@pytest.mark.parametrize(
    ("before", "after", "named"),
    [
        ("ceph: {replicas: 2}", "", ["ceph.replicas"]),
        ("ceph: {replicas: 2}", "ceph: {replicas: 3}", []),
        ("ceph: {pools: {incus: {class: ssd, quota: 1GiB}}}", "", ["ceph.pools.incus.class"]),
        ("ceph: {gateway: {users: [a, b]}}", "ceph: {gateway: {users: [b]}}", ["ceph.gateway.users[a]"]),
        ("incus: {projects: {a: {profiles: {default: {}}}}}", "incus: {projects: {a: {}}}", []),
    ],
)
def test_a_deleted_key_that_stays_in_effect_is_named(before, after, named):
    assert [note.split()[0] for note in kept_values(TRIANGLE + before, TRIANGLE + after)] == named


@pytest.mark.parametrize("file", sorted(TOPOLOGIES.glob("*.yaml")), ids=lambda file: file.stem)
def test_an_unchanged_topology_has_no_note(file):
    assert list(kept_values(file.read_text(), file.read_text())) == []
