"""An older file is recognised by the edits of another owner that it lacks."""

import pytest

from meshctl.topology.undone import undone_edits

BASE = "a: {x: 1, y: 1}\nlist: [p, q]\n"


@pytest.mark.parametrize(
    ("stored", "own", "expected"),
    [
        (BASE, "a: {x: 2}\nlist: []", []),
        ("a: {x: 2, y: 1}\nlist: [p, q]", BASE, ["a.x"]),
        ("a: {x: 2, y: 1}\nlist: [p, q]", "a: {x: 2, y: 5}\nlist: [p, q]", []),
        ("a: {x: 2, y: 1}\nlist: [p, q]", "a: {x: 3, y: 1}\nlist: [p, q]", []),
        ("a: {x: 1}\nlist: [p, q]\nnew: {z: 1}", f"{BASE}own: 1", ["a.y", "new"]),
        (f"{BASE}new: {{z: 1}}", f"{BASE}new: {{w: 1}}", ["new.z"]),
        ("a: {x: 1, y: 1}\nlist: [p, q, r]", "a: {x: 1, y: 1}\nlist: [p, q, s]", ["list"]),
        ("a: {x: 1, y: 1}\nlist: [p]", "a: {x: 1, y: 1}\nlist: [p, q, s]", ["list"]),
        ("a: {x: 1, y: 1}\nlist: [p, r]", "a: {x: 1, y: 1}\nlist: [p, r, s]", []),
        (f"# A comment\n{BASE}", BASE, []),
    ],
)
def test_the_keys_that_still_have_their_old_value_are_named(stored, own, expected):
    assert undone_edits(BASE, stored, own) == expected
