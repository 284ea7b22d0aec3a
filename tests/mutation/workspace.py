"""Prepare the directory in which mutmut runs for one group."""

import configparser
import shutil

from tests.mutation.groups import ROOT
from tests.mutation.rewriting import source_for_mutmut

MUTANTS = "mutants"
"""The subdirectory in which mutmut writes the mutated modules and runs the tests."""

_SETTINGS = {
    # Most strings are messages, and most mutants that pass None for an argument or a variable only crash.
    "disable_mutation_types": ["string", "argument", "assignment"],
    "do_not_mutate_patterns": [r"^\s*raise\b", r"^\s*_log\.", r"^\s*report\("],
    # A timeout counts as a failed test, so a busy machine must not cause one.
    "timeout_constant": ["5"],
    "use_git_change_detection": ["false"],
    "pytest_add_cli_args": ["-pno:xdist", "-pno:cacheprovider", "-pno:hypothesispytest", "--tb=no"],
}


def prepare_workspace(group, directory):
    for module, functions in group.modules.items():
        (directory / module).parent.mkdir(parents=True, exist_ok=True)
        (directory / module).write_text(source_for_mutmut((ROOT / module).read_text(), functions))
    for name in ("tests", "pyproject.toml"):
        (directory / name).symlink_to(ROOT / name)
    _copy_other_sources(group, directory / MUTANTS)
    _write_settings(group, directory / "setup.cfg")


def _copy_other_sources(group, target):
    mutated = {str(ROOT / module) for module in group.modules}

    def ignore_mutated(directory, names):
        return [name for name in names if f"{directory}/{name}" in mutated]

    for name in ("meshctl", "topologies", "docs"):
        shutil.copytree(ROOT / name, target / name, ignore=ignore_mutated, dirs_exist_ok=True)


def _write_settings(group, path):
    settings = {"source_paths": group.modules, "pytest_add_cli_args_test_selection": group.tests, **_SETTINGS}
    parser = configparser.ConfigParser()
    parser["mutmut"] = {key: "\n".join(values) for key, values in settings.items()}
    with path.open("w") as file:
        parser.write(file)
