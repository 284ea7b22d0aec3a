"""Topologies that differ a little from the triangle."""

from tests.lab.steps import TRIANGLE_TEXT


def variant(folder, name, *changes, more=""):
    """Write the triangle with further sections, and return its path. Each change is an old text and a new one."""
    text = TRIANGLE_TEXT
    for old, new in changes:
        assert old in text
        text = text.replace(old, new, 1)
    (folder / f"{name}.yaml").write_text(text + more)
    return str(folder / f"{name}.yaml")
