"""`meshctl graph` draws every cable and every dependency."""

import re
from html import unescape
from pathlib import Path

import pytest

from meshctl.cli.main import run
from meshctl.contract.layers import layer_of
from meshctl.diagrams import formats, views
from meshctl.engine.discovery import all_needs, roles_of
from meshctl.topology import load

ROOT = Path(__file__).parents[3]
TRIANGLE = ROOT / "topologies/triangle.yaml"


def texts(image):
    return sorted(unescape(text) for text in re.findall(r"<text[^>]*>([^<]*)<", image) if text.strip())


@pytest.mark.parametrize("file", sorted(ROOT.glob("topologies/*.yaml")), ids=lambda file: file.stem)
@pytest.mark.needs("dot")
def test_every_plug_is_drawn(file):
    topology = load(file)
    diagram = views.cabling(topology)
    plugs = [f"{node.name}:{plug.nic}" for node in topology.nodes for plug in node.plugs]
    assert all(plug in formats.mermaid([diagram]) for plug in plugs)
    assert set(plugs) <= set(texts(formats.svg([diagram])))


def test_each_arrow_is_a_dependency_and_each_role_is_in_one_layer():
    topology = load(TRIANGLE)
    roles, diagram = {role.name: role for role in roles_of(topology)}, views.layers(topology)
    needed = {views.Line(layer_of(need), layer_of(name)) for name in roles for need in all_needs(name, roles)}
    assert set(diagram.lines) <= needed
    listed = re.findall(r"[a-z0-9_]+", " ".join(line for box in diagram.boxes.values() for line in box))
    assert sorted(listed) == sorted(name for name, role in roles.items() if role.is_in_topology())
    assert views.Line("frr@node2", "frr.verify") in views.steps(topology).lines


@pytest.mark.needs("dot")
def test_text_stays_text():
    odd = 'a"] <b>&'
    diagram = views.Diagram("title", {odd: (odd,)}, (), directed=True)
    assert odd in texts(formats.svg([diagram]))
    assert '["a#34;#93; #60;b#62;#38;"]' in formats.mermaid([diagram])


@pytest.mark.parametrize(("view", "picture"), [("cabling", "triangle"), ("layers", "layers")])
@pytest.mark.needs("dot")
def test_the_pictures_of_the_manual_are_current(view, picture, tmp_path):
    assert run(["graph", str(TRIANGLE), "--view", view, "--out", str(tmp_path / "a.svg")]) == 0
    assert texts((tmp_path / "a.svg").read_text()) == texts((ROOT / f"docs/images/{picture}.svg").read_text())


def test_only_an_earlier_drawing_is_overwritten(tmp_path):
    argv = ["graph", str(TRIANGLE), "--out", str(tmp_path / "a")]
    assert [run(argv), run(argv)] == [0, 0]
    (tmp_path / "a").write_text("my notes")
    assert run(argv) == 1
    assert (tmp_path / "a").read_text() == "my notes"


def test_missing_graphviz_is_named_and_the_advice_works(monkeypatch, capsys):
    monkeypatch.setenv("PATH", "/nonexistent")
    assert run(["graph", str(TRIANGLE), "--format", "svg"]) == 1
    assert "apt-get install graphviz" in capsys.readouterr().err
    assert run(["graph", str(TRIANGLE), "--format", "mermaid"]) == 0
