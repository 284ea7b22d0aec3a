"""Read the groups of modules that are mutated, and the list of the mutants that may survive."""

import tomllib
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).parents[2]


@dataclass(frozen=True)
class Group:
    """`modules` has the names of the functions to mutate, by path. Without names, all functions are mutated."""

    name: str
    tests: list[str]
    modules: dict[str, list[str]]

    def has(self, mutant):
        """Return whether the group mutates the function of a mutant. Two groups may share a module."""
        functions = self.modules.get(mutant.module)
        return functions == [] or mutant.function.rpartition(".")[2] in (functions or ())


@dataclass(frozen=True, order=True)
class Mutant:
    """A mutant is identified by its changed statement, so that edits elsewhere in its file do not rename it."""

    module: str
    function: str
    statement: str


def _read_toml(name):
    return tomllib.loads(Path(__file__).with_name(name).read_text())


def read_groups():
    return {name: Group(name, **settings) for name, settings in _read_toml("groups.toml").items()}


def read_harmless_mutants():
    """Return the reason for each mutant that needs no test."""
    reasons = {}
    for module, functions in _read_toml("harmless.toml").items():
        for function, statements in functions.items():
            for statement, reason in statements.items():
                reasons[Mutant(module, function, statement)] = reason
    return reasons
