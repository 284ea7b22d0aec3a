"""Compare `why` on one day of logs and on ten times as much, in alternating runs: `python -m tests.bench.why`.

Each day has the nine captured incidents among routine messages. The real reader and journalctl read real journal files,
but on this machine, without SSH. Creating the files needs the Debian package systemd-journal-remote.
"""

import json
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
import uuid
from datetime import UTC, datetime
from pathlib import Path

from meshctl.cli.view.timeline import timeline_lines
from meshctl.condition.timeline import reader
from meshctl.condition.timeline.build import LIMIT
from meshctl.condition.timeline.logs import LogMessage, host_log
from meshctl.condition.timeline.rules import CEPH, PATTERNS
from tests.unit.timeline.captures import START, captured, explain

DAY, PAIRS = 86400, 5
ROUTINE = (
    (2, CEPH, "mgr.node1 (mgr.4107) 1 : cluster [DBG] pgmap v1: 65 pgs: 65 active+clean; 93 MiB data, 29 GiB avail"),
    (20, "systemd", "session-1.scope: Deactivated successfully."),
    (20, "ssh", "pam_unix(sshd:session): session closed for user root"),
)
"""The interval in seconds, the source and the text of each routine message."""
FIELDS = {"systemd": "_PID=1", "meshctl-run": "SYSLOG_IDENTIFIER=meshctl-run\n_UID=0"}
REPORT_MEMORY = """
import resource
print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss, Path("/proc/self/status").read_text(), file=sys.stderr)
"""


def records_of_day(incidents, day):
    records = [
        LogMessage(one.at + day * DAY, one.source, one.message.replace("2026", str(2026 + day))) for one in incidents
    ]
    start = START.timestamp() + day * DAY
    records += (LogMessage(start + at, source, text) for step, source, text in ROUTINE for at in range(3600, DAY, step))
    return sorted(records, key=lambda one: one.at)


def write_logs(root, incidents, days):
    for directory in ("journal", "ceph", "ovn"):
        (root / directory).mkdir(parents=True)
    boot, entries, files = uuid.uuid4().hex, [], {}
    for one in (one for day in range(days) for one in records_of_day(incidents, day)):
        if one.source.endswith(".log"):
            stamp = f"{datetime.fromtimestamp(one.at, UTC):%Y-%m-%dT%H:%M:%S.%f%z}"
            files.setdefault(one.source, []).append(f"{stamp} {one.message}\n")
            continue
        boot = uuid.uuid4().hex if one.message == "first entry of a boot" else boot
        origin = FIELDS.get(one.source, f"_SYSTEMD_UNIT={one.source.replace('journal', 'other')}.service")
        times = f"__REALTIME_TIMESTAMP={one.at * 1e6:.0f}\n__MONOTONIC_TIMESTAMP={one.at * 1e6:.0f}"
        entries.append(f"{times}\n_BOOT_ID={boot}\n{origin}\nMESSAGE={one.message}\n\n")
    for name, lines in files.items():
        (root / name).write_text("".join(lines))
    program = shutil.which("systemd-journal-remote", path=f"{os.environ['PATH']}:/usr/lib/systemd")
    assert program, "Run: apt-get install systemd-journal-remote"
    subprocess.run([program, "-o", root / "journal/system.journal", "-"], input="".join(entries).encode(), check=True)


def peak_memory(status):
    """Return the peak resident size in MiB. Unlike ru_maxrss, VmHWM does not include the parent's size."""
    return int(status.partition("VmHWM:")[2].split()[0]) / 1024


def measure(directory):
    began, cpu, logs, peaks = time.monotonic(), sum(os.times()[:4]), {}, []
    for root in sorted(directory.iterdir()):
        request = json.dumps({"since": START.timestamp(), "patterns": PATTERNS, "limit": LIMIT, "root": str(root)})
        script = Path(reader.__file__).read_text() + REPORT_MEMORY
        argv = [sys.executable, "-IS", "-", request]
        done = subprocess.run(argv, input=script, capture_output=True, text=True, check=True)
        logs[root.name] = host_log(done.stdout)
        assert not logs[root.name].gaps
        peaks.append(peak_memory(done.stderr) + int(done.stderr.split()[0]) / 1024)
    timeline = explain(logs)
    assert list(timeline_lines(timeline, style=lambda text, _: text, columns=80, evidence=False))
    return {
        "incidents": len(timeline.incidents),
        "seconds": time.monotonic() - began,
        "CPU seconds": sum(os.times()[:4]) - cpu,
        "MiB in meshctl": peak_memory(Path("/proc/self/status").read_text()),
        "MiB on a host (reader and journalctl)": max(peaks),
    }


def compare(directory):
    for days in (1, 10):
        for host, log in captured(release="trixie").items():
            write_logs(directory / f"{days}/{host}/var/log", log.records, days)
    command = [sys.executable, "-m", "tests.bench.why"]
    pairs = [
        [json.loads(subprocess.check_output([*command, directory / days])) for days in ("1", "10")]
        for _ in range(PAIRS)
    ]
    for key in pairs[0][0]:
        ratios = [large[key] / usual[key] for usual, large in pairs]
        medians = " and ".join(
            f"{statistics.median(one[key] for one in runs):.1f}" for runs in zip(*pairs, strict=True)
        )
        print(f"{key}: {medians}; ratio {statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})")


if __name__ == "__main__":
    if sys.argv[1:]:
        print(json.dumps(measure(Path(sys.argv[1]))))
    else:
        with tempfile.TemporaryDirectory() as temporary:
            compare(Path(temporary))
