"""Run each file that has long tests from its first test to its last. A run resumes the previous one."""

import argparse
import sys
from pathlib import Path

from tests.lab.conftest import ROOT
from tests.long.files import current_commit, has_passed, long_files, run_file
from tests.vagrant.results import Results


def parse_arguments(words, names):
    parser = argparse.ArgumentParser(prog="make test-long LONG=…", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help="run tests/*/test_NAME.py, even if it has passed")
    parser.add_argument("--folder", type=Path, default=ROOT / "build/long", help="results (default %(default)s)")
    parser.add_argument("--list", action="store_true", help="print the files and their results")
    given = parser.parse_args(words)
    if unknown := [name for name in given.names if name not in names]:
        parser.error(f"no file with long tests is named {', '.join(unknown)}; --list prints the names")
    return given


def main(words):
    files = long_files(ROOT / "tests")
    given = parse_arguments(words, files)
    given.folder.mkdir(parents=True, exist_ok=True)
    results, names = Results(given.folder / "results.jsonl"), given.names or list(files)
    commit = current_commit()
    pending = given.names or [name for name in files if not has_passed(results, name, commit)]
    for name in () if given.list else pending:
        print(f"running {name}; its output is in {given.folder / name}.log", flush=True)
        results.add(name, **run_file(files[name], given.folder / name))
        print(results.table([name]), flush=True)
    print(results.table(names))
    return 0 if given.list or all(map(results.done, names)) else 1


sys.exit(main(sys.argv[1:]))
