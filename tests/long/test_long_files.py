"""A file of long tests passes only if every test has run and passed."""

import pytest

from tests.lab.conftest import ROOT
from tests.long.files import long_files, run_file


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
