"""Run a shell script in a network namespace of its own."""

import os
import subprocess

import pytest

UNSHARE = ("unshare", "--map-root-user", "--net", "--mount", "--pid", "--fork", "--kill-child", "bash", "-ec")
VETH = "mount -t sysfs sysfs /sys; ip link add name eth8 type veth peer name eth9"


def run_with_cable(script, *arguments):
    """Return the output of a script that has the interfaces eth8 and eth9, which are connected and down."""
    if os.geteuid() and subprocess.run([*UNSHARE, VETH], capture_output=True, check=False).returncode:
        pytest.skip("this kernel lets only root create network namespaces; `make test` runs as root")
    argv = [*UNSHARE, f"{VETH}\n{script}", "bash", *arguments]
    return subprocess.run(argv, stdout=subprocess.PIPE, text=True, check=True, timeout=90).stdout
