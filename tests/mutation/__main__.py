"""Mutate the code that deletes, skips or kills, and fail if its tests miss a mutant. A run resumes the previous one."""

import argparse
import sys

from tests.mutation.groups import ROOT, read_groups, read_harmless_mutants
from tests.mutation.results import find_problems, read_outcomes, run_mutmut
from tests.mutation.workspace import prepare_workspace

FOLDER = ROOT / "build/mutation"


def parse_arguments(words, groups):
    parser = argparse.ArgumentParser(prog="make test-mutation MUTATION=…", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="GROUP", help=f"run only these of: {', '.join(groups)}")
    given = parser.parse_args(words)
    if unknown := [name for name in given.names if name not in groups]:
        parser.error(f"no group is named {', '.join(unknown)}; the groups are {', '.join(groups)}")
    return given


def check_group(group):
    """Print the figures and the problems of a group, and return whether it has passed."""
    directory, log = FOLDER / group.name, FOLDER / f"{group.name}.log"
    print(f"{group.name}: ", end="", flush=True)
    prepare_workspace(group, directory)
    if not run_mutmut(directory, log):
        print(f"mutmut has failed; its output is in {log}", flush=True)
        return False
    outcomes = read_outcomes(directory)
    harmless = [mutant for mutant in read_harmless_mutants() if mutant.module in group.modules]
    problems = find_problems(outcomes, harmless)
    timeouts = sum(outcome.status == "timeout" for outcome in outcomes)
    survivors = sum(not outcome.is_noticed for outcome in outcomes)
    figures = f"mutants {len(outcomes)}, timeouts {timeouts}, survivors {survivors}, problems {len(problems)}"
    print(figures, *problems, sep="\n", flush=True)
    return not problems


def main(words):
    groups = read_groups()
    names = parse_arguments(words, groups).names or list(groups)
    failed = [name for name in names if not check_group(groups[name])]
    if failed:
        print(f"These groups have failed: {' '.join(failed)}")
        print("Give each survivor a test, or state in tests/mutation/harmless.toml why it needs none.")
    return 1 if failed else 0


sys.exit(main(sys.argv[1:]))
