"""The operator's folder, where the disk has something against it; who may enter is in test_certs.py."""

from pathlib import Path

import pytest

from meshctl.cli.main import run
from meshctl.errors import SecretsError
from meshctl.operations.operator import Operator
from meshctl.state import StateFolder
from meshctl.topology import loads

TRIANGLE = str(Path(__file__).parents[2] / "topologies/triangle.yaml")


def test_a_folder_that_can_not_be_made(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    with pytest.raises(SecretsError, match="file/below can't be created: Not a directory") as caught:
        StateFolder(tmp_path / "file" / "below").ensure()
    assert "--state-dir" in caught.value.advice


def test_a_file_that_can_not_be_written_or_read(tmp_path: Path) -> None:
    state = StateFolder(tmp_path / "state")
    state.write_secret("x", b"old")
    (state.path / "ca.pem").mkdir(mode=0o700)
    with pytest.raises(SecretsError, match=r"ca\.pem can't be written: Is a directory"):
        state.write_secret("ca.pem", b"new")
    with pytest.raises(SecretsError, match=r"ca\.pem can't be read: Is a directory"):
        state.read_secret("ca.pem")
    assert state.read_secret("x") == b"old"


@pytest.mark.parametrize(
    "words",
    [
        ("bootstrap", TRIANGLE, "--yes"),
        ("verify", TRIANGLE),
        ("destroy", TRIANGLE),
        ("discover", "--host", "127.0.0.1"),
    ],
    ids=lambda words: words[0],
)
def test_no_command_takes_that_for_a_defect(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], words: tuple[str, ...]
) -> None:
    (tmp_path / "file").touch()
    assert run(["--state-dir", str(tmp_path / "file/below"), *words]) == 1
    said = capsys.readouterr().err
    assert "can't be created: Not a directory" in said
    assert "defect" not in said


HOME, OFFICE = ["192.0.2.11", "192.0.2.12"], ["198.51.100.11", "198.51.100.12"]


@pytest.fixture
def directories(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    return tmp_path / "meshctl"


def used(addresses: list[str]) -> StateFolder:
    """Return the default directory of a cluster called mesh, after a run that has reached its hosts."""
    state = StateFolder.default("mesh", addresses=addresses)
    state.ensure()
    state.record_addresses()
    return state


def keys_of(addresses: list[str]) -> bytes:
    return "".join(f"{address} ssh-ed25519 AAAA node\n" for address in addresses).encode()


def test_two_clusters_of_one_name_get_two_directories(directories: Path) -> None:
    def state_of(text: str) -> StateFolder:
        return Operator().state(loads(text.replace("cluster: triangle", "cluster: mesh"), Path("meshctl.yaml")))

    text = Path(TRIANGLE).read_text()
    first = state_of(text)
    first.write_secret("known_hosts", keys_of(["172.31.0.11"]))
    first.write_secret("routing.key", b"first")
    second = state_of(text.replace("172.31.0.", "172.30.0."))
    second.ensure()
    assert (first.path, second.path) == (directories / "mesh", directories / "mesh@172.30.0.11")
    assert list(second.path.iterdir()) == []


def test_a_directory_follows_its_cluster_while_the_hosts_change(directories: Path) -> None:
    paths = {used(HOME).path, used(OFFICE).path}
    used([OFFICE[1], "198.51.100.13"])
    assert {used(["198.51.100.13", "198.51.100.14"]).path, used(HOME[1:]).path} == paths
    assert len(list(directories.iterdir())) == 2


@pytest.mark.parametrize("known", [HOME, ["alias-from-ssh-config"], []])
def test_the_directory_of_an_earlier_release_stays_in_use(directories: Path, known: list[str]) -> None:
    StateFolder(directories / "mesh").write_secret("known_hosts", keys_of(known))
    assert used(HOME).path == directories / "mesh"


def test_a_shared_directory_of_an_earlier_release_is_split(directories: Path) -> None:
    StateFolder(directories / "mesh").write_secret("known_hosts", keys_of(HOME + OFFICE))
    assert used(HOME).path == directories / "mesh"
    assert used(OFFICE).known_hosts.read_bytes() == keys_of(OFFICE)
