"""Each statement of docs/reference/security.md names a test that exists, or is marked as untested."""

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
PAGE = (ROOT / "docs/reference/security.md").read_text()
FOOTNOTES = dict(re.findall(r"^\[\^([\w-]+)\]: (.*)$", PAGE, re.MULTILINE))
BODY = PAGE[PAGE.index("\n## ") : PAGE.index("\n[^")]
ADVICE = ("Consider ",)
"""The first words of the paragraphs that only give advice."""


def statements():
    """Return each paragraph, list item and table row below the first heading, without the heads of tables."""
    text = re.sub(r"^(#.*|\|.*\n\|---.*)$", "", BODY, flags=re.MULTILINE)
    parts = (part.strip() for part in re.split(r"\n\n|\n(?=\* |\| )", text))
    return [part for part in parts if part and not part.startswith(ADVICE)]


def named_tests(footnote):
    """Return the file and the function of each test in a footnote, which writes them as `FILE`: `NAME`, `NAME`."""
    groups = re.findall(r"`(tests/\S+\.py)`: ((?:`\w+`(?:, )?)+)", footnote)
    return [(file, name) for file, names in groups for name in re.findall(r"\w+", names)]


def test_each_statement_has_a_footnote_or_is_marked_as_untested():
    assert statements()
    assert [one for one in statements() if not re.search(r"\[\^[\w-]+\]|\*[Uu]ntested\.?\*", one)] == []


def test_each_footnote_is_defined_and_used():
    assert set(re.findall(r"\[\^([\w-]+)\]", BODY)) == FOOTNOTES.keys()


@pytest.mark.parametrize("label", FOOTNOTES)
def test_the_named_tests_exist(label):
    tests = named_tests(FOOTNOTES[label])
    assert tests
    assert set(re.findall(r"`(test_\w+)`", FOOTNOTES[label])) <= {name for _, name in tests}
    for file, name in tests:
        assert re.search(rf"^ *(async )?def {name}\(", (ROOT / file).read_text(), re.MULTILINE), f"{file} has no {name}"
