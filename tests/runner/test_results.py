"""The runner records a pass only for a whole file, and counts it only on its own commit."""

import pytest

from tests.runner.labs import installed_incus

pytestmark = pytest.mark.needs("git")


def test_a_pass_counts_until_a_commit_changes_more_than_the_results(project):
    project.add("one", "record_testsuite_property('incus', '7.0.2')")
    tested = project.head()
    project.run()
    result = project.results()["one"]
    assert (result["commit"], result["incus"], result["seconds"] > 0) == (tested, "7.0.2", True)

    project.commit()
    project.run()
    assert project.started() == []

    project.write("README.md", "Any change counts.")
    project.commit()
    assert f"* one: not run; last passed on {tested}" in project.run("--not-run")
    project.run()
    assert project.results()["one"]["commit"] == project.head()


def test_a_changed_work_tree_neither_uses_nor_records_a_pass(project):
    project.add("one")
    project.run()
    before = project.results()
    project.write("untracked.py", "")
    assert "one is not recorded" in project.run()
    assert (project.started(), project.results()) == (["one"], before)


def test_a_file_is_not_recorded_if_the_code_changes_while_it_runs(project):
    project.add("one", "pathlib.Path('new.py').touch()")
    assert "one is not recorded" in project.run()
    assert project.results() == {}


def test_only_a_whole_file_passes_and_the_next_run_repeats_the_others(project, monkeypatch):
    monkeypatch.setenv("PYTEST_ADDOPTS", "-k second")
    project.add("good")
    project.add("failing", "assert os.path.exists('build/mended')")
    project.add("skipping", "pytest.skip('no browser')")
    project.add("leaving", "pytest.exit('enough', 0)")
    output = project.run(code=1)
    assert "test_first failed" in output
    assert "test_first was skipped: no browser" in output
    assert "of 2 tests have run" in output
    assert [name for name, result in project.results().items() if "commit" in result] == ["good"]

    project.write("build/mended", "")
    project.run("good", "fail*")
    assert project.started() == ["failing"]
    assert "failed_on" not in project.results()["failing"]


def test_a_failure_cancels_a_pass_on_the_same_commit(project):
    project.add("one", "assert not os.path.exists('build/broken')")
    project.run()
    project.write("build/broken", "")
    project.run("--again", code=1)
    assert f"* one: FAILED on {project.head()}" in project.run("--not-run")


def test_the_stages_after_a_failed_one_do_not_run(project):
    project.add("staged", "assert False", "stages")
    project.add("plain", "assert False")
    project.run(code=1)
    assert [event for event in project.events() if event.endswith("second")] == ["plain second"]


def test_the_table_marks_estimates_and_sums_the_durations(project):
    project.add("one", seconds=7200)
    project.add("two", "pass", "alone", seconds=1800)
    project.write("tests/test_unit.py", "def test_needs_no_lab(): pass")
    lines = [" ".join(line.split()) for line in project.run("--list").splitlines()]
    assert lines[1:4] == [
        "one 2 120.0~ no recorded pass",
        "two 2 30.0~ alone no recorded pass",
        "Sum: 2 files with 4 tests take 2.5 h, or 1.5 h with 2 at once. The budget is 10 h.",
    ]


def test_an_unknown_name_and_a_broken_file_are_errors(project):
    project.add("one")
    assert "No file matches two" in project.run("two", code=1)
    project.write("tests/test_broken.py", "import missing_module")
    assert "missing_module" in project.run(code=1)
    assert project.started() == []


def test_the_version_of_incus_is_the_one_that_the_host_has_installed(tmp_path):
    def install(layer, status, version):
        database = tmp_path / layer / "var/lib/dpkg/status"
        database.parent.mkdir(parents=True, exist_ok=True)
        package = f"Package: incus-base\nStatus: {status}\nPriority: optional\nVersion: {version}\n"
        database.write_text(f"{package}\nPackage: jq\nStatus: install ok installed\nVersion: 1.7\n")
        return installed_incus(tmp_path / "upper", tmp_path / "image")

    assert install("image", "install ok installed", "6.0.4-2+deb13u1") == {"6.0.4"}
    assert install("upper", "hold ok installed", "7.0.2-1~bpo13+1") == {"7.0.2"}
    assert install("upper", "deinstall ok config-files", "7.0.2-1~bpo13+1") == set()
