"""Find the files with long tests, and run one of them."""

import signal
import subprocess
import sys
import time
from xml.etree import ElementTree as ET

from tests.lab.conftest import ROOT

_LONGEST = 3 * 3600
_CLEANUP = 300


def long_files(tests):
    """Return the files with long tests, by their name without `test_`."""
    files = sorted((*tests.glob("lab/*/test_*.py"), *tests.glob("kernel/test_*.py"), *tests.glob("life/test_*.py")))
    return {file.stem.removeprefix("test_"): file for file in files if "pytest.mark.long" in file.read_text()}


def current_commit():
    """Return the name of the checked-out commit, which ends with `-dirty` if files have changed since."""
    describe = ["git", "describe", "--always", "--dirty", "--exclude=*"]
    return subprocess.run(describe, cwd=ROOT, capture_output=True, text=True, check=True).stdout.strip()


def has_passed(results, name, commit):
    """Return whether a file has passed on exactly this code."""
    return results.done(name) and results.last[name]["found"].startswith(f"{commit},") and "dirty" not in commit


def run_file(file, output):
    """Run all tests of a file, and write `output`.log. The file passes only if none fails and none is skipped."""
    report, began = output.with_suffix(".xml"), time.monotonic()
    report.unlink(missing_ok=True)
    commit = current_commit()
    # After SIGINT, pytest takes its labs down.
    limit = ["timeout", "--foreground", f"--signal={signal.SIGINT.name}", f"--kill-after={_CLEANUP}", str(_LONGEST)]
    pytest = [sys.executable, "-um", "pytest", "-v", "-rA", "--durations=0", f"--junit-xml={report}", file]
    with output.with_suffix(".log").open("w") as log:
        code = subprocess.run([*limit, *pytest], cwd=ROOT, stdout=log, stderr=log, check=False).returncode
    cases = list(ET.parse(report).iter("testcase")) if report.exists() else []  # noqa: S314  (pytest wrote it)
    faults = [fault for case in cases for fault in _faults(case)]
    if code and not faults:
        faults = [f"pytest exited with {code}"]
    found = "; ".join((f"{commit}, {len(cases)} tests", *faults))
    return {"ok": not faults, "seconds": time.monotonic() - began, "found": found}


def _faults(case):
    for outcome in case:
        if outcome.tag == "skipped":
            yield f"{case.get('name')} was skipped: {outcome.get('message')}"
        elif outcome.tag in {"failure", "error"}:
            yield f"{case.get('name')} failed"
