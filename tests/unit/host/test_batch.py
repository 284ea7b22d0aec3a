import json
import os
import signal
import socket
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from meshctl.host import filing
from meshctl.host.batch import LIMIT, PERL, Answer, FramingError, Question, Reader, script
from meshctl.host.fake import FakeHost
from meshctl.host.merging import LONGEST, SHOW_UNITS, merged
from meshctl.services import ceph


def sent(number: int, answer: Answer) -> bytes:
    head = f"{number} {answer.status} {len(answer.stdout)} {len(answer.stderr)}\n"
    return head.encode() + answer.stdout + answer.stderr


def read(stream: bytes, piece: int) -> dict[int, Answer]:
    seen: dict[int, Answer] = {}
    reader = Reader(seen.__setitem__)
    for start in range(0, len(stream), piece):
        reader.feed(stream[start : start + piece])
    return seen


def asked(*questions: Question) -> dict[int, Answer]:
    """By the Perl of this machine."""
    done = subprocess.run(PERL, input=script(questions), capture_output=True, check=True, timeout=20)
    assert done.stderr == b""
    return read(done.stdout, 65536)


ANSWERS = st.dictionaries(
    st.integers(0, LIMIT - 1), st.builds(Answer, st.integers(0, 255), st.binary(max_size=2000), st.binary(max_size=50))
)


@settings(max_examples=50, deadline=None)
@given(ANSWERS, st.integers(1, 5000))
def test_any_output_in_any_pieces(answers: dict[int, Answer], piece: int) -> None:
    assert read(b"".join(sent(*item) for item in answers.items()), piece) == answers


@pytest.mark.parametrize("stream", [b"Welcome to node1!\n", b"\n", b"0 0 1\n", b"0 0 1 0\nxy0 0 0 0\n"])
def test_anything_else_is_an_error(stream: bytes) -> None:
    with pytest.raises(FramingError):
        read(stream, 100)


def test_a_full_batch_is_answered() -> None:
    answers = asked(*(Question(("sh", "-c", f"cat; echo {number}"), 10.0, b"-") for number in range(LIMIT)))
    assert answers == {number: Answer(0, f"-{number}\n".encode(), b"") for number in range(LIMIT)}


def test_a_batch_has_a_limit() -> None:
    with pytest.raises(ValueError, match="at most"):
        script([Question(("true",), 1.0)] * (LIMIT + 1))


INPUTS = [b"", b"one\n", b"no end", b"'$(false)' %s \\n -n\n\n", b"\xff\xfe\0\x04\x1a", b"x" * 200_000]


@pytest.mark.parametrize("stdin", INPUTS, ids=len)
def test_input_arrives_as_it_is(stdin: bytes) -> None:
    answers = asked(Question(("cat",), 5.0, stdin), Question(("cat",), 5.0), Question(("true",), 5.0, stdin))
    assert (answers[0].stdout, answers[1].stdout, answers[2].status) == (stdin, b"", 0)


def test_input_is_in_no_list_of_processes() -> None:
    listing = asked(Question(("sh", "-c", "cat >/dev/null; ps axww -o args"), 5.0, b"hunter2"))[0].stdout
    assert b"ps axww" in listing
    assert b"hunter2" not in listing


@pytest.mark.parametrize("cat", [("cat", "--"), ("cat",), ("cat", "-n")], ids=" ".join)
def test_files_are_read_as_cat_reads_them(tmp_path: Path, cat: tuple[str, ...]) -> None:
    for name, content in {"empty": b"", "zero": b"0", "large": bytes(range(256)) * 1000}.items():
        (tmp_path / name).write_bytes(content)
    for path in (*tmp_path.iterdir(), tmp_path, tmp_path / "missing", Path("/proc/version"), Path("/proc/self/mem")):
        real = subprocess.run([*cat, path], capture_output=True, check=False)
        assert asked(Question((*cat, str(path)), 5.0))[0] == Answer(real.returncode, real.stdout, real.stderr)


@pytest.fixture
def incus(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[socket.socket]:
    """The socket of an Incus, whose client says that it was started."""
    (tmp_path / "incus").write_text("#!/bin/sh\necho client\n")
    (tmp_path / "incus").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setenv("INCUS_DIR", str(tmp_path))
    with socket.socket(socket.AF_UNIX) as server:
        server.bind(str(tmp_path / "unix.socket"))
        server.listen()
        server.settimeout(20)
        yield server


def reply(server: socket.socket, status: str, body: str) -> bytes:
    with server.accept()[0] as client:
        request = client.recv(4096)
        client.sendall(f"HTTP/1.0 {status}\r\nContent-Type: application/json\r\n\r\n{body}".encode())
    return request


SYNC = '{"type":"sync","status":"Success","status_code":200,"operation":"","error_code":0,"error":"","metadata":'


@pytest.mark.parametrize(
    ("status", "body", "printed"),
    [
        ("200 OK", SYNC + '[{"metadata":"é"}]}\n', '[{"metadata":"é"}]\n'),
        ("200 OK", SYNC + "{}}\n", ""),
        ("200 OK", SYNC + "null}\n", ""),
        ("200 OK", SYNC + '{"cut":{"off":1}}', "client\n"),
        ("200 OK", "a log\n", "client\n"),
        ("404 Not Found", '{"type":"error","error":"Not found","metadata":null}\n', "client\n"),
    ],
)
def test_incus_is_read_without_its_client_where_all_is_plain(
    incus: socket.socket, status: str, body: str, printed: str
) -> None:
    with ThreadPoolExecutor() as pool:
        request = pool.submit(reply, incus, status, body)
        assert asked(Question(("incus", "query", "/1.0/a?b=1"), 10.0))[0] == Answer(0, printed.encode(), b"")
    assert request.result().startswith(b"GET /1.0/a?b=1 HTTP/1.0\r\n")


@pytest.mark.usefixtures("incus")
def test_an_incus_that_hangs_holds_up_nobody() -> None:
    answers = asked(Question(("cat",), 10.0, b"in"), Question(("incus", "query", "/1.0"), 2.0))
    assert list(answers.items()) == [(0, Answer(0, b"in", b"")), (1, Answer(124, b"", b""))]


async def asked_of_a_monitor(path: Path) -> Question:
    host = FakeHost("node1").on("*", json.dumps([{"status": 0, "output": "", "error": ""}]))
    seen = []
    real = host.query
    host.query = lambda argv, **more: seen.append(tuple(argv)) or real(argv, **more)
    await ceph.ask(host, {"prefix": "mon_status", "to": str(path)})
    return Question(seen[0], 10.0)


def answer_once(server: socket.socket, answer: bytes) -> bytes:
    with server.accept()[0] as client:
        request = client.recv(4096)
        client.sendall(answer)
    return request


@pytest.mark.parametrize(
    ("text", "missing", "plain"), [('{"a": "\\"b\\""}\n', 0, True), ("{}", 1, False), ('"é"', 0, False), ("", 0, False)]
)
async def test_a_monitor_is_asked_without_python_where_all_is_plain(
    tmp_path: Path, incus: socket.socket, text: str, missing: int, *, plain: bool
) -> None:
    question = await asked_of_a_monitor(tmp_path / "unix.socket")
    with ThreadPoolExecutor() as pool:
        request = pool.submit(answer_once, incus, (len(text.encode()) + missing).to_bytes(4) + text.encode())
        (answer,) = asked(question).values()
    assert request.result() == b'{"format": "json", "prefix": "mon_status"}\0'
    if plain:
        assert ceph.parse("node1", (), answer.stdout.decode()) == [ceph.Answer(0, text, "")]
    else:
        assert answer.stderr == f"{ceph.ASK}: not found\n".encode()


@pytest.mark.usefixtures("incus")
async def test_a_monitor_that_hangs_is_left_to_the_program_that_says_so(tmp_path: Path) -> None:
    (answer,) = asked(await asked_of_a_monitor(tmp_path / "unix.socket")).values()
    assert answer.stderr == f"{ceph.ASK}: not found\n".encode()


def test_all_that_a_large_pipe_holds_at_the_end_arrives() -> None:
    """Pipes hold 1 MiB where pages have 64 KiB, and where a program asks for it (F_SETPIPE_SZ)."""
    write = "fcntl STDOUT, 1031, 1 << 20; syswrite STDOUT, 'x' x 1e6"
    answers = asked(*[Question(("perl", "-e", write), 10.0)] * 8)
    assert [len(answer.stdout) for answer in answers.values()] == [1_000_000] * 8


def test_statuses_are_those_of_a_shell(tmp_path: Path) -> None:
    commands = [("sh", "-c", "kill -9 $$"), ("meshctl-no-such-command",), (str(tmp_path),), ("echo a; echo b",)]
    answers = asked(*(Question(argv, 5.0) for argv in commands))
    assert [answers[number].status for number in range(4)] == [137, 127, 126, 127]


def test_a_deadline_ends_a_commands_children_too(tmp_path: Path) -> None:
    lock = str(tmp_path / "lock")
    assert asked(Question(("flock", lock, "sh", "-c", "sleep 60 & sleep 60"), 0.3))[0].status == 124
    subprocess.run(["flock", "--wait", "10", lock, "true"], check=True)


def test_no_command_stays_when_the_program_is_hung_up(tmp_path: Path) -> None:
    lock, begun = str(tmp_path / "lock"), tmp_path / "begun"
    os.mkfifo(begun)
    question = Question(("flock", lock, "sh", "-c", f"echo >{begun}; sleep 60"), 60.0)
    with subprocess.Popen(PERL, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as program:
        assert program.stdin
        program.stdin.write(script([question]))
        program.stdin.flush()
        subprocess.run(["cat", begun], check=True, timeout=20)
        program.send_signal(signal.SIGHUP)
    subprocess.run(["flock", "--wait", "10", lock, "true"], check=True)


def show(*names: str, seconds: float = 20.0) -> Question:
    return Question((*SHOW_UNITS, *names), seconds)


def look(*paths: str) -> Question:
    return Question(tuple(filing.look(paths)), 20.0)


def test_the_same_question_about_other_things_is_merged() -> None:
    assert merged(show("a.service", "ceph.target"), show("ceph.target", "b")) == show("a.service", "ceph.target", "b")
    assert merged(look("/a"), look("/b")) == look("/a", "/b")


@pytest.mark.parametrize(
    "other",
    [show("ceph-osd@*"), show(), show("b", seconds=1.0), look("/b"), show("b" * LONGEST), Question(("true",), 20.0)],
)
def test_anything_else_is_not(other: Question) -> None:
    assert merged(show("a"), other) is None
    assert merged(other, show("a")) is None
