"""The topology's path is optional, and every released form of a command line means what it meant."""

from pathlib import Path

import click
import pytest

from meshctl.cli.main import run
from tests.unit.cli.parsing import context_of

TRIANGLE = Path(__file__).parents[3] / "topologies/triangle.yaml"


@pytest.fixture(autouse=True)
def directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("MESHCTL_TOPOLOGY", raising=False)
    for name in ("meshctl.yaml", "plain"):
        Path(name).write_text(TRIANGLE.read_text())
    Path("archive").write_text("age-encryption.org/v1\n")


def arguments_of(line):
    """Return the values of a command's arguments, joined with commas."""
    context = context_of(line.split())
    found = [context.params[one.name] for one in context.command.params if isinstance(one, click.Argument)]
    return ",".join(" ".join(one) if isinstance(one, tuple) else str(one) for one in found)


@pytest.mark.parametrize(
    ("line", "values"),
    [
        ("status", "meshctl.yaml"),
        ("status other", "other"),
        ("bootstrap --only frr ovn", "meshctl.yaml"),
        ("evacuate node2 --yes", "meshctl.yaml,node2"),
        ("evacuate plain", "meshctl.yaml,plain"),
        ("evacuate other node2", "other,node2"),
        ("power all on", "meshctl.yaml,all,on"),
        ("restore-backup archive", "meshctl.yaml,archive"),
        ("extract archive web", "meshctl.yaml,archive,web,"),
        ("extract archive web /etc/hosts", "meshctl.yaml,archive,web,/etc/hosts"),
        ("extract rclone:nas:a web /etc/hosts", "meshctl.yaml,rclone:nas:a,web,/etc/hosts"),
        ("extract plain archive web", "plain,archive,web,"),
        ("extract missing.yaml archive web", "missing.yaml,archive,web,"),
        ("lab ssh node1 ls -l", "meshctl.yaml,node1,ls -l"),
        ("lab ssh plain node1 ls -l", "plain,node1,ls -l"),
        ("lab replug node1:eth1 node2:eth1", "meshctl.yaml,node1:eth1 node2:eth1"),
        ("lab replug plain", "plain,"),
    ],
)
def test_the_words_reach_the_right_arguments(line, values):
    assert arguments_of(line) == values


def test_a_topology_is_not_taken_for_a_forgotten_node(capsys):
    assert run(["evacuate", "other.yaml"]) == 1
    assert "Missing argument 'NODE'" in capsys.readouterr().err


def test_the_variable_comes_before_the_file_and_after_the_argument(monkeypatch):
    monkeypatch.setenv("MESHCTL_TOPOLOGY", "plain")
    assert (arguments_of("status"), arguments_of("status other")) == ("plain", "other")


def test_a_wrong_variable_does_not_select_another_cluster(monkeypatch, capsys):
    monkeypatch.setenv("MESHCTL_TOPOLOGY", "gone.yaml")
    assert run(["validate"]) == 1
    assert "$MESHCTL_TOPOLOGY names gone.yaml, which does not exist" in capsys.readouterr().err


def test_a_pipe_gets_the_new_topology_and_no_file_is_left(capsys):
    Path("meshctl.yaml").unlink()
    assert run(["init", "--example", "triangle"]) == 0
    assert "cluster: triangle" in capsys.readouterr().out
    assert not Path("meshctl.yaml").exists()


@pytest.mark.parametrize("line", ["restore-backup gone.age --yes", "extract gone.age web", "backup --verify gone.age"])
def test_a_missing_archive_is_named_before_a_key_is_asked_for(line, capsys):
    assert run(line.split()) == 1
    assert "gone.age can't be read: No such file" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("line", "advice"),
    [
        ("shutdown node2", "meshctl evacuate node2"),
        ("bootstrap node2", "--node node2"),
        ("import mail.ova", "meshctl instance import mail.ova"),
        ("restore backup.tar.age", "meshctl restore-backup backup.tar.age"),
        ("apply", "meshctl bootstrap"),
        ("graph --out g.png", "--out g.svg"),
        ("discover --host a@192.0.2.1 --host b@192.0.2.2", "different users: a, b"),
    ],
)
def test_a_mistake_is_answered_with_what_was_meant(line, advice, capsys):
    assert run(line.split()) == 1
    assert advice in " ".join(capsys.readouterr().err.split())


def test_a_host_is_rebooted_by_its_name_and_the_file_may_end_in_yml():
    Path("meshctl.yaml").rename("meshctl.yml")
    assert (arguments_of("reboot node2"), arguments_of("reboot plain")) == ("meshctl.yml,node2", "plain,")
