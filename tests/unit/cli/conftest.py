import pytest

from meshctl.cli.main import run
from tests.unit.cli.recorded import UNREACHABLE


@pytest.fixture
def run_unreachable(tmp_path):
    """Return a function that runs a command on the cluster of t.yaml, whose hosts are all off."""
    (tmp_path / "t.yaml").write_text(UNREACHABLE)

    def invoke(command, *arguments):
        return run([f"--state-dir={tmp_path}/state", command, f"{tmp_path}/t.yaml", *map(str, arguments)])

    return invoke
