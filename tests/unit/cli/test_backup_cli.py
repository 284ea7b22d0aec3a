"""`backup`: what is refused before any host is asked; what it collects is in tests/unit/operations and tests/lab."""

from pathlib import Path

import pytest

RECIPIENT = "age1jysr4nsa8x6u38yzfs97dul0kmrc98ud9keu8gtv0s0x4j82rp7q9l4dr6"


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    for name, mode in (("pass", 0o600), ("loose", 0o644)):
        (tmp_path / name).write_text("correct horse\n")
        (tmp_path / name).chmod(mode)
    (tmp_path / "empty").touch(mode=0o600)
    return tmp_path


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("", "an archive with the guests' data needs a public key"),
        ("--passphrase-file {}/pass", "cannot use a passphrase"),
        (f"--to {RECIPIENT} --out {{}}/file", "file is not a directory"),
        ("--no-volumes --out restic:/mnt/nas", "a repository always has the volumes"),
        ("--no-volumes", "the archive has no recipient"),
        ("--to age1nonsense", "age1nonsense is not a valid age recipient"),
        ("--no-volumes --passphrase-file {}/none", "No such file"),
        ("--no-volumes --passphrase-file {}/loose", "has mode 0644; only its owner may have access"),
        ("--no-volumes --passphrase-file {}/empty", "has no passphrase in its first line"),
        ("--no-volumes --passphrase-file {}/pass --out {}/t.yaml", "already exists and is not overwritten"),
        ("--no-volumes --passphrase-file {}/pass --out {}/no/where", "no such directory"),
        *(
            (f"--passphrase-file {{}}/pass --out {place}", "--out must be a file, a directory or an rclone remote")
            for place in ("-", "nas@host:backups", "s3://bucket/d")
        ),
        ("--verify {}/t.yaml", "there is no key or passphrase to decrypt the archive with"),
        ("--passphrase-file {}/pass --verify {}/t.yaml", "cannot be decrypted with this passphrase"),
        ("--passphrase-file {}/pass --verify {}/none", "can't be read: No such file"),
    ],
)
def test_wrong_words(folder: Path, run_unreachable, words: str, said: str, capsys: pytest.CaptureFixture[str]) -> None:
    given = [word.replace("{}", str(folder)) for word in words.split()]
    assert run_unreachable("backup", *given) == 1
    captured = capsys.readouterr()
    assert said in captured.err
    assert "connecting" not in captured.err
    assert "internal error" not in captured.err
    assert captured.out == ""
