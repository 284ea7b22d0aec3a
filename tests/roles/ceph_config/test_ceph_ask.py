"""The program that hosts run for several Ceph commands at once, with a librados of our own beside it."""

import json
import os
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from meshctl.roles.ceph_config.role import ask_program
from meshctl.services.ceph import MGR_DUMP, STATUS

RADOS = """
import json, os
class Rados:
    def __init__(self, conffile, name, conf): pass
    def connect(self):
        with open(os.environ["SEEN"], "a") as seen:
            seen.write("connect\\n")
        if os.environ.get("REFUSE"):
            error = OSError("no quorum")
            error.errno = 110
            raise error
    def mon_command(self, line, data, timeout):
        command = json.loads(line)
        assert not {"keep", "to", "data"} & command.keys(), command
        if command["prefix"] == "auth get":
            return 0, json.dumps([{"entity": command["entity"], "key": "secret"}]).encode(), ""
        if data:
            return 0, data, ""
        return 0, json.dumps({"asked": command["prefix"], "active_name": "a", "available_modules": [1]}).encode(), ""
"""


@pytest.fixture
def monitors() -> Iterator[list[socket.socket]]:
    """Where the monitors a, b and c would listen."""
    with socket.socket() as a, socket.socket() as b, socket.socket() as c:
        for one in (a, b, c):
            one.bind(("127.0.0.1", 0))
        yield [a, b, c]


@pytest.fixture
def told(tmp_path: Path, monitors: list[socket.socket]) -> Any:
    """Runs the program; returns its answers and how often it opened a session."""
    (tmp_path / "rados.py").write_text(RADOS)
    program = tmp_path / "ceph-ask"
    program.write_text(ask_program({name: one.getsockname() for name, one in zip("abc", monitors, strict=True)}))
    seen = tmp_path / "seen"

    def run(*rounds: object, refuse: bool = False, given: str = "") -> tuple[list[dict[str, Any]], int]:
        environ = {**os.environ, "PYTHONPATH": str(tmp_path), "SEEN": str(seen), "REFUSE": "1" if refuse else ""}
        argv = [sys.executable, str(program), "5", *(json.dumps(commands) for commands in rounds)]
        done = subprocess.run(argv, env=environ, capture_output=True, text=True, check=True, timeout=30, input=given)
        answers: list[dict[str, Any]] = json.loads(done.stdout)
        return answers, len(seen.read_text().splitlines())

    return run


def test_a_round_is_one_session_and_answers_in_order(told: Any) -> None:
    answers, sessions = told([STATUS, MGR_DUMP], STATUS)
    assert [json.loads(answer["output"])["active_name"] for answer in answers] == ["a"] * 3
    assert json.loads(answers[0]["output"])["asked"] == "status"
    assert sessions == 1


def test_of_a_long_answer_only_what_is_wanted_travels(told: Any) -> None:
    (dump,), _ = told(MGR_DUMP)
    assert json.loads(dump["output"]) == {"active_name": "a"}


def test_a_key_stays_on_the_host(told: Any) -> None:
    (known,), _ = told({"prefix": "auth get", "entity": "mgr.a", "format": "json", "keep": ["entity"]})
    assert json.loads(known["output"]) == [{"entity": "mgr.a"}]


def test_standard_input_goes_with_the_command_that_asks_for_it(told: Any) -> None:
    answers, _ = told([{"prefix": "config-key set", "key": "k", "data": True}], STATUS, given="a secret")
    assert answers[0]["output"] == "a secret"


def test_without_quorum_it_waits_once_not_once_for_each_command(told: Any) -> None:
    answers, sessions = told([STATUS] * 8, refuse=True)
    assert [answer["status"] for answer in answers] == [-110] * 8
    assert "no quorum" in answers[7]["error"]
    assert sessions == 1


def test_without_quorum_the_silent_monitors_are_named(told: Any, monitors: list[socket.socket]) -> None:
    """One greets as a monitor does, one hangs (the kernel takes the connection), one is dead."""
    for server in monitors:
        server.listen()
    monitors[2].close()
    monitors[0].settimeout(10)

    def greet() -> None:
        with suppress(TimeoutError), monitors[0].accept()[0] as link:
            link.sendall(b"ceph v2\n")

    greeting = threading.Thread(target=greet)
    greeting.start()
    (answer,), _ = told(STATUS, refuse=True)
    greeting.join()
    assert answer["error"] == "OSError: no quorum; silent: mon.b, mon.c"
