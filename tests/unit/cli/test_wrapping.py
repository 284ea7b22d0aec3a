"""Terminal output wraps at spaces, keeps commands whole, and shows each note once."""

from dataclasses import replace

import click
import pytest
from hypothesis import given
from hypothesis import strategies as st

from meshctl.cli.main import run
from meshctl.cli.view import diffs
from meshctl.cli.view.notes import merge_notes
from meshctl.cli.view.plain import PlainLines
from meshctl.cli.view.summary import summarize
from meshctl.cli.view.wrapping import shorten, wrap_lines
from meshctl.contract.condition import Finding
from meshctl.contract.role import Problem
from meshctl.engine.events import Change, Noted
from meshctl.engine.preview import Preview
from tests.unit.cli import recorded
from tests.unit.cli.conditions import HEALTHY, OVN, plain, report
from tests.unit.cli.terminal import on_terminal

COMMAND = "find /var/lib/a-long-directory -name 'two  spaces' -newer /etc/hosts -print -quit"
PROBLEM = Problem("node1", "it is broken " * 9, "a", "b", COMMAND, f"First run `{COMMAND}`, then try again.")
NOTES = tuple(f"node{number}: KVM is not available" for number in (1, 2, 3))


@given(st.lists(st.text("ab-/.:", min_size=1, max_size=50), min_size=1), st.integers(20, 100))
def test_words_stay_whole_and_only_a_single_word_overflows(words, columns):
    text = wrap_lines(["  note: " + " ".join(words)], columns)
    assert text.split() == ["note:", *words]
    assert all(len(line) <= columns or len(line.split()) == 1 for line in text.splitlines())


@pytest.mark.parametrize("columns", [30, 60, 80])
@pytest.mark.parametrize(
    "command",
    [
        f"`{COMMAND}`",
        "meshctl --lab plan t --only frr ovn",
        "meshctl disk replace my.yaml node1:/dev/sdb",
        "meshctl bootstrap cluster",
        "incus remote set-url mesh https://192.0.2.12:8443",
    ],
)
def test_commands_stay_on_one_line(command, columns):
    assert command in wrap_lines([f"Fix the problem that is shown above, then run: {command}"], columns)


def test_a_command_inside_a_sentence_stays_whole():
    text = wrap_lines(["If that fails, run ceph osd tree down to see which OSDs are down."], 30)
    assert text.splitlines() == ["If that fails, run", "ceph osd tree down to see", "which OSDs are down."]


@pytest.mark.parametrize(
    ("sentence", "columns"),
    [
        ("error: meshctl did not create " + "this " * 20, 40),
        ("meshctl marked osd.2 on node3 as down, because its host has not answered on any cable for 4 s", 60),
    ],
)
def test_a_sentence_about_meshctl_is_not_a_command(sentence, columns):
    assert all(0 < len(line) <= columns for line in wrap_lines([sentence], columns).splitlines())


def test_colours_take_no_room():
    text = " word" * 30
    coloured = wrap_lines([click.style("error:", fg="red", bold=True) + text], 40)
    assert click.unstyle(coloured) == wrap_lines([f"error:{text}"], 40)


def test_the_live_view_never_shows_half_a_command():
    assert shorten(f"note: first run `{COMMAND}`", 60) == "note: first run ..."


def test_plan_doctor_and_summary_keep_commands_and_diffs():
    change = Change("a@node1", "node1", "file", "/x", "differs", f"+{COMMAND}\n")
    plan = wrap_lines(diffs.lines(Preview((change,), (), (("a.verify", PROBLEM),)), style=plain), 50)
    doctor = "\n".join(report(replace(HEALTHY, conditions={"ovn": replace(OVN, problems=(PROBLEM,))}), 50))
    failed = recorded.same_problem_everywhere()
    failed = replace(failed, results=(replace(failed.results[0], problems=(PROBLEM,)),))
    summary = summarize(failed, again="meshctl bootstrap t.yaml", log="log", style=plain, columns=50)
    for text, count in ((plan, 3), (doctor, 2), (summary, 2)):
        assert [COMMAND in line for line in text.splitlines() if len(line) > 50] == [True] * count


def test_errors_wrap_on_a_terminal_but_not_in_a_pipe(tmp_path, monkeypatch, capsys):
    monkeypatch.setenv("COLUMNS", "40")
    words = ["init", "--example=ring", "--name=x"]
    assert max(map(len, click.unstyle(on_terminal(words, "", tmp_path)[1]).splitlines())) <= 40
    assert run(words) == 1
    assert len(capsys.readouterr().err.splitlines()[0]) > 40


def test_only_notes_with_the_same_text_are_merged():
    notes = ["a: slow", "a gets a key", "b, c: slow", "d: fast", "b gets a key", "a: slow"]
    assert merge_notes(notes) == ["a, b, c: slow", "a (and b) gets a key", "d: fast"]
    assert merge_notes(["a: slow", "a, b: slow"]) == ["a, b: slow"]


def test_plan_doctor_and_summary_show_a_note_once():
    findings = tuple(
        Finding("no-vms", host, "KVM is not available", "", "", advisory=True) for host in recorded.nodes(3)
    )
    for text in (
        "\n".join(diffs.lines(Preview((), (), (), NOTES), style=plain)),
        "\n".join(report(replace(HEALTHY, conditions={"ovn": replace(OVN, findings=findings)}))),
        summarize(replace(recorded.finished(), notes=NOTES), again="", log="", style=plain),
    ):
        assert text.count("KVM") == text.count("node1, node2, node3") == 1


@pytest.mark.parametrize(("verbose", "count"), [(False, 1), (True, 3)])
def test_progress_repeats_a_note_only_when_verbose(verbose, count):
    lines = []
    progress = PlainLines(lines.append, verbose=verbose)
    for note in NOTES:
        progress.take(Noted(recorded.steps()[0], note, 0))
    assert len(lines) == count
