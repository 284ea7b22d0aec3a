"""Each YAML example of the how-to guides and the explanations passes `validate` when it is added to a topology."""

import re
import textwrap
from pathlib import Path

import pytest
import yaml
from pyrage import x25519

from meshctl.cli.main import run

ROOT = Path(__file__).parents[2]
PAGES = sorted([*ROOT.glob("docs/how-to/*.md"), *ROOT.glob("docs/explanation/*.md")])
YAML_BLOCK = re.compile(r"^ *```yaml\n(.*?)^ *```", re.MULTILINE | re.DOTALL)
PUBLIC_KEY = str(x25519.Identity.generate().to_public())


def examples():
    """Yield each example with its page and line. The rules for Prometheus and the files for Ansible are no topology."""
    for page in PAGES:
        text = page.read_text()
        for block in YAML_BLOCK.finditer(text):
            if not block[1].startswith(("groups:", "# incus.yml", "# guests.yml")):
                line = text.count("\n", 0, block.start()) + 1
                yield pytest.param(textwrap.dedent(block[1]), id=f"{page.name}:{line}")


def without_ellipses(example):
    """Return the example with a value in place of each ellipsis."""
    return example.replace("age1…", PUBLIC_KEY).replace("{…, ", "{").replace("-…", "-disk")


def merged(topology, addition):
    """Return the topology with the keys of the addition. Mappings are combined, and other values are replaced."""
    if not (isinstance(topology, dict) and isinstance(addition, dict)):
        return addition
    return topology | {key: merged(topology.get(key), value) for key, value in addition.items()}


def surroundings(example):
    """Return the topology to which an example is added: the triangle, with the key and the project that guides assume.

    An example that describes how the hosts are connected replaces the triangle's cables.
    """
    topology = yaml.safe_load((ROOT / "topologies/triangle.yaml").read_text())
    topology["secrets"] = {"age_recipients": [PUBLIC_KEY]}
    topology["incus"] = {"projects": {"shop": {"pools": ["remote"], "networks": ["overlay"]}}}
    if "cables" in example or "segment" in example:
        del topology["cables"]
    if "cables" in example and "nodes" in example:
        del topology["nodes"]
    elif "cables" in example:
        cables = str(example["cables"])
        topology["nodes"] = {name: node for name, node in topology["nodes"].items() if f"{name}:" in cables}
    return topology


@pytest.mark.parametrize("text", list(examples()))
def test_the_example_is_valid(text, tmp_path, capsys):
    example = yaml.safe_load(without_ellipses(text))
    file = tmp_path / "meshctl.yaml"
    file.write_text(yaml.safe_dump(merged(surroundings(example), example), sort_keys=False))
    assert run(["validate", str(file)]) == 0, capsys.readouterr().err
