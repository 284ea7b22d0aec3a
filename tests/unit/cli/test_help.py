"""The help of every command, its examples, and the manual page."""

import re
import shlex
import subprocess

import click
import pytest

from meshctl.cli.helptext import examples_of, walk_commands
from meshctl.cli.main import TASKS, root, run
from meshctl.cli.manual import manual_page
from tests.unit.cli.parsing import context_of

ROOT = click.Context(root, info_name="meshctl", **root.context_settings)
COMMANDS = {context.command_path: context.command for context in (ROOT, *walk_commands(ROOT))}


def parse(line):
    """Parse a shell command line without running it, and return the command that it selects."""
    return context_of(shlex.split(re.split(" [>|] ", line)[0])[1:]).command_path


@pytest.mark.parametrize("path", COMMANDS)
def test_every_command_has_examples_that_parse(path, monkeypatch):
    monkeypatch.setenv("MESHCTL_TOPOLOGY", __file__)
    selected = [parse(line) for line in examples_of(COMMANDS[path])]
    assert any(f"{command} ".startswith(f"{path} ") for command in selected)


@pytest.mark.parametrize("path", COMMANDS)
def test_help_fits_80_columns_with_whole_words_and_examples(path, capsys, monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    assert run([*path.split()[1:], "--help"]) == 0
    text, command = capsys.readouterr().out, COMMANDS[path]
    assert max(map(len, text.splitlines())) <= 80
    assert not re.search(r"\w-\n", text)
    assert set(command.help.split()) <= set(text.split())
    assert all(f"  {line}\n" in text for line in examples_of(command))


def test_commands_are_grouped_by_task_with_one_line_each(capsys, monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    assert run(["--help"]) == 0
    text = capsys.readouterr().out
    sections = [text.split(f"\n{task}:\n")[1].split("\n\n")[0] for task in TASKS]
    assert [line.split()[0] for section in sections for line in section.splitlines()] == list(root.commands)


def test_the_manual_is_reproducible(capsys, monkeypatch):
    page = manual_page(root)
    monkeypatch.setenv("COLUMNS", "40")
    assert run(["man"]) == 0
    assert capsys.readouterr().out == page
    assert page.startswith('.TH MESHCTL 1 "" ')
    assert page.isascii()


def test_the_manual_has_every_command_option_and_example():
    page = manual_page(root).replace(r"\-", "-").replace(r"\(ti", "~")
    for (path, command), section in zip(COMMANDS.items(), page.split("\n.SS "), strict=True):
        assert path in section
        assert all(f"\n{line}\n" in section for line in examples_of(command))
        own = [one for one in command.params if isinstance(one, click.Option) and one.expose_value]
        assert all(option.opts[0] in section for option in own)


@pytest.mark.needs("groff")
def test_groff_formats_the_manual_without_warnings():
    argv = ["groff", "-man", "-ww", "-Tutf8", "-P-cbou"]
    done = subprocess.run(argv, input=manual_page(root), capture_output=True, text=True, check=True, timeout=60)
    assert done.stderr == ""
    assert "meshctl init --example triangle\n" in done.stdout
