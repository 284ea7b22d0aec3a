"""`init --example` writes topologies that work outside the repository."""

from pathlib import Path

import pytest

from meshctl.cli.examples import DIRECTORY, SUMMARIES
from meshctl.cli.main import run
from meshctl.topology import load
from meshctl.topology.named_files import named_files
from tests.unit.cli.schemas import check
from tests.unit.cli.terminal import on_terminal


@pytest.fixture(autouse=True)
def _empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def test_every_shipped_example_has_a_summary():
    assert set(SUMMARIES) == {file.stem for file in DIRECTORY.glob("*.yaml")}


@pytest.mark.parametrize("name", SUMMARIES)
def test_a_written_example_is_valid_and_complete(name):
    Path("site").mkdir()
    assert run(["init", "--example", name, "--out", "site/t.yaml"]) == 0
    assert run(["validate", "site/t.yaml"]) == 0
    Path("site/windows.iso").touch()  # The owner must bring it, as the example `home` says.
    assert all(file.path.exists() for file in named_files(load(Path("site/t.yaml"))))
    assert load(Path("site/t.yaml")).incus_series == "7.0"
    assert "topology.schema.json" not in Path("site/t.yaml").read_text()


@pytest.mark.parametrize("name", SUMMARIES)
def test_a_printed_example_needs_no_other_file(name, capsys):
    assert run(["init", "--example", name]) == 0
    assert not list(Path().iterdir())
    Path("t.yaml").write_text(capsys.readouterr().out)
    assert run(["validate", "t.yaml"]) == 0
    assert load(Path("t.yaml")).incus_series == "7.0"


def test_an_existing_topology_is_kept_and_nothing_is_written():
    Path("t.yaml").write_text("mine")
    assert run(["init", "--example", "colo", "--out", "t.yaml"]) == 1
    assert [file.read_text() for file in Path().iterdir()] == ["mine"]


def test_an_existing_certificate_is_kept_and_samples_are_pointed_out(capsys):
    mine = (DIRECTORY / "anna.crt").read_text() + "\n"
    Path("anna.crt").write_text(mine)
    assert run(["-o", "json", "init", "--example", "colo", "--out", "t.yaml"]) == 0
    out, err = capsys.readouterr()
    assert check(out, "meshctl/init/1")["topology"] == Path("t.yaml").read_text()
    assert Path("anna.crt").read_text() == mine
    assert "anna.crt already exists and was kept" in err
    assert "grafana.crt was created and is only a sample" in err


@pytest.mark.parametrize("name", ["triangel", "", "../examples/triangle"])
def test_an_unknown_name_lists_the_examples(name, capsys):
    assert run(["init", "--example", name]) == 1
    assert dict(line.split(maxsplit=1) for line in capsys.readouterr().err.splitlines()[2:]) == SUMMARIES


def test_answers_are_not_silently_ignored(capsys):
    assert run(["init", "--example", "triangle", "--name", "mine"]) == 1
    assert "cannot be combined" in capsys.readouterr().err


def test_a_terminal_is_asked_for_the_file_only_if_the_default_is_taken(tmp_path):
    code, shown = on_terminal(["init", "--example", "dual"], "", tmp_path)
    assert (code, shown.count(" bootstrap\r\n")) == (0, 1)
    assert on_terminal(["init", "--example", "ring"], "\n", tmp_path)[0] == 0
    assert [len(load(Path(name)).nodes) for name in ("meshctl.yaml", "ring.yaml")] == [3, 4]
