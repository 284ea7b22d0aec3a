"""Compiled templates are kept between runs, and never decide what a host gets."""

import sys

import jinja2
import pytest

from meshctl.services.templates import environment


@pytest.fixture
def package(tmp_path, monkeypatch):
    folder = tmp_path / "greeter"
    for name in ("templates", "__pycache__"):
        (folder / name).mkdir(parents=True)
    (folder / "__init__.py").touch()
    (folder / "templates/a.j2").write_text("hello {{ who }}")
    monkeypatch.syspath_prepend(tmp_path)
    yield folder
    del sys.modules["greeter"]
    environment.cache_clear()


def rendered():
    """As by a new run."""
    environment.cache_clear()
    return environment("greeter").get_template("a.j2").render(who="node1")


@pytest.mark.usefixtures("package")
def test_a_second_run_compiles_nothing(monkeypatch):
    rendered()
    monkeypatch.delattr(jinja2.Environment, "compile")
    assert rendered() == "hello node1"


def test_another_text_is_compiled(package):
    rendered()
    (package / "templates/a.j2").write_text("howdy {{ who }}")
    assert rendered() == "howdy node1"


def test_what_is_cut_off_anywhere_is_compiled_again(package):
    rendered()
    (kept,) = package.glob("__pycache__/*.jinja")
    whole = kept.read_bytes()
    for length in (*range(80), len(whole) - 1):
        kept.write_bytes(whole[:length])
        assert rendered() == "hello node1"


def test_nothing_needs_to_be_kept(package):
    (package / "__pycache__").rmdir()
    (package / "__pycache__").touch()
    assert rendered() == "hello node1"
