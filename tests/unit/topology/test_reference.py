import re
from pathlib import Path

import jsonschema
import pytest
import yaml

from meshctl.topology.reference import json_schema, lint_page, markdown, ports_page

ROOT = Path(__file__).parents[3]


@pytest.mark.parametrize("file", sorted((ROOT / "topologies").glob("*.yaml")), ids=lambda file: file.stem)
def test_an_example_matches_the_schema_and_tells_editors_where_it_is(file: Path) -> None:
    jsonschema.Draft202012Validator(json_schema()).validate(yaml.safe_load(file.read_text()))
    first = file.read_text().splitlines()[0]
    assert first.startswith("# yaml-language-server: $schema=")
    assert (file.parent / first.partition("=")[2]).exists()


def test_schema_refuses_unknown_keys() -> None:
    document = yaml.safe_load((ROOT / "topologies/triangle.yaml").read_text()) | {"clustr": 1}
    with pytest.raises(jsonschema.ValidationError, match="clustr"):
        jsonschema.Draft202012Validator(json_schema()).validate(document)


@pytest.mark.parametrize(("page", "text"), [("topology", markdown()), ("lint", lint_page()), ("ports", ports_page())])
def test_the_pages_are_up_to_date(page: str, text: str) -> None:
    assert (ROOT / f"docs/reference/{page}.md").read_text() == text, "run `make docs`"


def cells(section: str, key: str) -> tuple[str, str]:
    """Return the type and the default that the reference shows for a key."""
    table = markdown().partition(f"\n## {section}\n")[2].partition("\n## ")[0]
    (row,) = re.findall(rf"^\| `{key}` \| (.*?) \| (.*?) \| ", table, re.MULTILINE)
    return row


@pytest.mark.parametrize(
    ("section", "key", "shown"),
    [
        ("Install", "system_size", ("size", "`64GiB`")),
        ("InstanceDefaults", "memory", ("size", "`1GiB`")),
        ("Project", "instance", ("[InstanceDefaults](#instancedefaults)", "—")),
        ("The file", "ntp", ("list of (IP address or text)", "—")),
        ("Image", "projects", ("list of text", "`[default]`")),
        ("Instance", "config", ("name → text", "—")),
        ("Instance", "running", ("`true` or `false`", "`true`")),
        ("Uplink", "gateway", ("IPv4 address/length", "—")),
    ],
)
def test_the_reference_shows_values_as_an_owner_writes_them(section: str, key: str, shown: tuple[str, str]) -> None:
    assert cells(section, key) == shown


def test_no_two_sections_of_the_reference_share_an_anchor() -> None:
    headings = re.findall(r"^## (.*)$", markdown().lower(), re.MULTILINE)
    assert len(headings) == len(set(headings))
