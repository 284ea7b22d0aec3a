"""The lists of `make test-mutation` match the sources, and its rewriting and its verdict are right."""

import ast

import pytest

from tests.mutation.groups import ROOT, Mutant, read_groups, read_harmless_mutants
from tests.mutation.results import Outcome, find_problems
from tests.mutation.rewriting import source_for_mutmut, without_switches

GROUPS = read_groups()
SOURCE = """
class Disk:
    @property
    def name(self):
        return self.label or 'unknown'

    def size(self):
        return 1 if self.label else 0

def large(sizes):
    return [size for size in sizes if size > 9 and size % 2]
"""


def function_names(module):
    nodes = ast.walk(ast.parse((ROOT / module).read_text()))
    return {node.name for node in nodes if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)}


@pytest.mark.parametrize("name", GROUPS)
def test_the_files_and_functions_of_a_group_exist(name):
    assert [file for file in GROUPS[name].tests if not (ROOT / file).is_file()] == []
    for module, functions in GROUPS[name].modules.items():
        assert set(functions) <= function_names(module), module


def test_each_harmless_mutant_is_in_a_mutated_function_and_has_a_reason():
    for mutant, reason in read_harmless_mutants().items():
        assert any(group.has(mutant) for group in GROUPS.values()), mutant
        assert reason.partition(": ")[0] in {"equivalent", "boundary", "timing", "cost"}, mutant


def test_the_rewritten_module_behaves_like_the_source():
    rewritten = source_for_mutmut(SOURCE, ["name", "large"])
    assert "if (True and size > 9) and (True and size % 2)" in rewritten
    assert [line.strip() for line in rewritten.splitlines() if "@" in line] == ["@lambda function: function"]
    exec(rewritten, names := {})  # noqa: S102  (the source is above)
    disk = names["Disk"]()
    disk.label = ""
    assert (disk.name, disk.size(), names["large"]([9, 10, 11])) == ("unknown", 0, [11])


def test_only_the_changed_switch_shows_in_a_mutant():
    mutated = ast.parse("(True or size > 9) and (True and size % 2)")
    assert ast.unparse(without_switches(mutated)) == "(True or size > 9) and size % 2"


@pytest.mark.parametrize(
    ("status", "is_listed", "problems"),
    [
        ("killed", False, 0),
        ("timeout", False, 0),
        ("survived", True, 0),
        ("survived", False, 1),
        ("killed", True, 1),
        ("no tests", True, 1),
        ("not checked", True, 1),
    ],
)
def test_only_a_listed_mutant_may_survive(status, is_listed, problems):
    mutant = Mutant("disk.py", "large", "size >= 9")
    harmless = [mutant] if is_listed else []
    assert len(find_problems([Outcome(status, mutant, "size > 9")], harmless)) == problems
