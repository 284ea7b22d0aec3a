"""A file of long tests passes only if every test has run and passed."""

import pytest

from tests.lab.conftest import ROOT
from tests.long.files import has_passed, long_files, run_file
from tests.vagrant.results import Results


@pytest.mark.parametrize(
    ("second", "ending"),
    [
        ("pass", ", 2 tests"),
        ("assert False", "; test_second failed"),
        ("pytest.skip('no browser')", "; test_second was skipped: no browser"),
        ("pytest.exit('interrupted', 2)", "; pytest exited with 2"),
    ],
)
def test_the_result_names_what_has_not_passed(tmp_path, second, ending):
    """`second` is the body of a test in the sample file, so its skip is an input and skips nothing here."""
    file = tmp_path / "test_sample.py"
    file.write_text(f"import pytest\ndef test_first(): pass\ndef test_second(): {second}\n")
    result = run_file(file, tmp_path / "sample")
    assert (result["ok"], result["found"][-len(ending) :]) == (second == "pass", ending)


def test_files_with_some_long_tests_are_found_in_both_directories():
    names = long_files(ROOT / "tests").keys()
    assert names >= {"plan", "healing", "first_week"}
    assert "short_life" not in names


def test_a_pass_counts_only_on_its_own_commit(tmp_path):
    results = Results(tmp_path / "results.jsonl")
    results.add("healing", ok=True, seconds=1, found="abc1234, 8 tests")
    results.add("crashes", ok=False, seconds=1, found="abc1234, 10 tests; test_a failed")
    results.add("witness", ok=True, seconds=1, found="abc1234-dirty, 3 tests")
    assert [name for name in results.last if has_passed(results, name, "abc1234")] == ["healing"]
    assert not has_passed(results, "healing", "def5678")
    assert not has_passed(results, "witness", "abc1234-dirty")
