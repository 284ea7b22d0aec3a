"""Run fio on a lab's host, through librbd or on a block device or file, and read its report.

All jobs use direct I/O, which also turns off librbd's cache. A write through librbd therefore ends only when all OSDs
have committed it. On a device or file, synced writes use O_SYNC, so the latency of a write includes its sync.
"""

import json
import shlex
from typing import NamedTuple

SIZE = "256M"
"""The size of the image, device or file that the jobs use."""

FILL = "first large writes"
"""The job that writes the whole target once. It must run first, because reads of unwritten ranges use no disk."""

JOBS = {
    FILL: "--rw=write --bs=4M --iodepth=4",
    "single synced writes": "--rw=randwrite --bs=4k --iodepth=1 --sync=1",
    "parallel small reads": "--rw=randread --bs=4k --iodepth=16",
    "parallel small writes": "--rw=randwrite --bs=4k --iodepth=16",
    "large reads": "--rw=read --bs=4M --iodepth=4",
    "large writes": "--rw=write --bs=4M --iodepth=4",
}


class Result(NamedTuple):
    """The figures of one job. `p99` is the 99th percentile of the latency, in seconds."""

    iops: float
    bytes_per_second: float
    p99: float


def install(lab, node):
    """Install fio from the local repository of the image `monitored`. The image `kernel` already has it."""
    lab.ssh(node, "command -v fio || { apt-get update && apt-get install --yes --no-install-recommends fio; }")


def through_librbd(image, pool="incus"):
    """Return the target for an existing RBD image, whose data the jobs overwrite."""
    return ["--ioengine=rbd", "--clientname=admin", f"--pool={pool}", f"--rbdname={image}"]


def on_path(path):
    """Return the target for a block device or file, whose data the jobs overwrite. fio creates a missing file."""
    return ["--ioengine=libaio", "--filename=" + path.replace(":", r"\:")]


def command(job, target, seconds):
    """Return the fio command for one of `JOBS`. `FILL` runs until the target is written, whatever the seconds."""
    duration = [] if job == FILL else ["--time_based", f"--runtime={seconds}"]
    options = ["--output-format=json", "--name=job", "--direct=1", "--lat_percentiles=1", f"--size={SIZE}"]
    return shlex.join(["fio", *options, *target, *JOBS[job].split(), *duration])


def run(lab, node, job, target, seconds=3):
    """Run one of `JOBS` on a host, on a target from `through_librbd` or `on_path`, and return its `Result`."""
    return parse(lab.ssh(node, command(job, target, seconds)))


def parse(output):
    """Return the `Result` in fio's JSON report, which notes may precede."""
    (job,) = json.loads(output[output.index("{") :])["jobs"]
    (figures,) = (job[direction] for direction in ("read", "write") if job[direction]["total_ios"])
    return Result(figures["iops"], figures["bw_bytes"], figures["lat_ns"]["percentile"]["99.000000"] / 1e9)
