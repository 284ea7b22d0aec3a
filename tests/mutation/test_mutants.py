"""The unit tests notice every mutant of the code that deletes, skips or kills, apart from the harmless ones."""

import pytest

from tests.mutation.groups import read_groups, read_harmless_mutants
from tests.mutation.results import find_problems, read_outcomes, run_mutmut
from tests.mutation.workspace import prepare_workspace

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.rotating]

GROUPS = read_groups()
ADVICE = "Give each survivor a test, or state in tests/mutation/harmless.toml why it needs none."


@pytest.mark.parametrize("name", GROUPS)
def test_group(name, tmp_path):
    group, directory, log = GROUPS[name], tmp_path / "workspace", tmp_path / "mutmut.log"
    prepare_workspace(group, directory)
    assert run_mutmut(directory, log), f"mutmut has failed; its output is in {log}"
    outcomes = read_outcomes(directory)
    timeouts = sum(outcome.status == "timeout" for outcome in outcomes)
    survivors = sum(not outcome.is_noticed for outcome in outcomes)
    print(f"{name}: mutants {len(outcomes)}, timeouts {timeouts}, survivors {survivors}")
    assert outcomes, "the group has no mutants"
    harmless = [mutant for mutant in read_harmless_mutants() if group.has(mutant)]
    if problems := find_problems(outcomes, harmless):
        pytest.fail("\n".join([*problems, ADVICE]), pytrace=False)
