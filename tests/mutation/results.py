"""Run mutmut in a workspace, and compare its results with the list of harmless mutants."""

import ast
import subprocess
import sys
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from tests.mutation.groups import Mutant
from tests.mutation.rewriting import without_switches
from tests.mutation.workspace import MUTANTS

_MUTMUT = Path(sys.executable).with_name("mutmut")
_MEMORY = 4 << 30
"""The limit for the address space, because a mutant can append to a list in an endless loop."""
_NOTICED = {"killed", "timeout"}
_CLASS_SEPARATOR = "\N{LATIN LETTER LATERAL CLICK}"


@dataclass(frozen=True)
class Outcome:
    """`status` is the word that mutmut prints. `original` is the statement before the mutation."""

    status: str
    mutant: Mutant
    original: str

    @property
    def is_noticed(self):
        return self.status in _NOTICED


def run_mutmut(directory, log):
    """Test the mutants, and return whether mutmut has succeeded."""
    assert _MUTMUT.exists(), "mutmut is not installed; run `make mutation-packages`"
    with log.open("w") as output:
        argv = ["prlimit", f"--as={_MEMORY}", _MUTMUT, "run", "--max-children=1"]
        return subprocess.run(argv, cwd=directory, stdout=output, stderr=output, check=False).returncode == 0


def read_outcomes(directory):
    listing = subprocess.check_output([_MUTMUT, "results", "--all=true"], cwd=directory, text=True)
    outcomes = []
    for line in listing.splitlines():
        name, _, status = line.strip().partition(": ")
        outcomes.append(_outcome(directory, name, status))
    return outcomes


def _outcome(directory, name, status):
    """Find the statement that a mutant changes. Its name is like `package.module.x_function__mutmut_1`."""
    dotted_module, _, generated_name = name.rpartition(".")
    module, prefix = f"{dotted_module.replace('.', '/')}.py", generated_name.rpartition("__mutmut_")[0]
    functions = _lines_by_function(directory / MUTANTS / module)
    pairs = zip(functions[f"{prefix}__mutmut_orig"], functions[generated_name], strict=False)
    original, mutated = next(pair for pair in pairs if pair[0] != pair[1])
    function = prefix[len("x_") :].replace(_CLASS_SEPARATOR, ".")
    return Outcome(status, Mutant(module, function, mutated), original)


@cache
def _lines_by_function(path):
    """Return the lines of each function in a mutated module, with the same name in every signature."""
    functions = {}
    for node in ast.walk(ast.parse(path.read_text())):
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
            source = ast.unparse(without_switches(node)).replace(f"def {node.name}(", "def _(")
            functions[node.name] = [line.strip() for line in source.splitlines()]
    return functions


def find_problems(outcomes, harmless):
    """Describe each survivor that is not among the `harmless` mutants, and each of those that has not survived."""
    problems, survivors = [], set()
    for outcome in outcomes:
        if outcome.is_noticed:
            continue
        mutant = outcome.mutant
        survivors.add(mutant)
        if outcome.status != "survived" or mutant not in harmless:
            change = f"  - {outcome.original}\n  + {mutant.statement}"
            problems.append(f"{mutant.module} {mutant.function}: {outcome.status}\n{change}")
    for mutant in sorted(set(harmless) - survivors):
        advice = "this mutant does not survive, so delete it from harmless.toml"
        problems.append(f"{mutant.module} {mutant.function}: {advice}\n  + {mutant.statement}")
    return problems
