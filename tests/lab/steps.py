"""The steps that lab tests share: build a cluster, edit its topology, run meshctl, and switch or replace hosts."""

import json
import os
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

from meshctl.lab.hosts.cgroups import host_cgroup
from meshctl.lab.names import lab_namespace, paths
from meshctl.lab.network.netns import call_in
from tests.fakes.inbox import Inbox
from tests.lab.accepting import accepting
from tests.lab.conftest import ROOT, TRIANGLE, running_lab
from tests.lab.guests import wait_for

NODES = ("node1", "node2", "node3")
CONTROLLER = "172.31.0.254"
"""The address of this machine in the triangle's management network."""
TRIANGLE_TEXT = (ROOT / TRIANGLE).read_text()


def others(node):
    return [other for other in NODES if other != node]


def write_triangle(directory, more=""):
    """Write the triangle with further sections, and return the path of the topology."""
    (directory / "my.yaml").write_text(TRIANGLE_TEXT + more)
    return str(directory / "my.yaml")


def running_cluster(name, *options, topology=TRIANGLE):
    """Yield a bootstrapped lab, and remove it afterwards. The name gets the ID of this process."""
    for lab in running_lab(f"{name}{os.getpid()}", *options, topology=topology):
        assert json.loads(lab.ok("-o", "json", "bootstrap", lab.topology, "--yes", timeout=1500))["ok"]
        yield lab


def edit(lab, old, new):
    """Replace a text, which must exist, in the lab's topology."""
    file = Path(lab.topology)
    assert old in file.read_text()
    file.write_text(file.read_text().replace(old, new))


def apply(lab, text):
    """Replace the lab's topology, and return the report of a bootstrap that must succeed."""
    Path(lab.topology).write_text(text)
    return lab.bootstrap()


def output_of(done):
    """Return both streams of a command without line breaks, so that a test can search them for a sentence."""
    return " ".join(f"{done.stdout} {done.stderr}".split())


def refused(lab, command, *options):
    """Run a command on the lab's topology that must exit with 6, and return its output without line breaks."""
    done = lab.call(command, lab.topology, *options)
    assert done.returncode == 6, done.stdout + done.stderr
    return output_of(done)


@contextmanager
def process(lab, *arguments):
    """Run meshctl in the background, and kill it on exit."""
    command = [sys.executable, "-m", "meshctl", f"--lab={lab.name}", *map(accepting, arguments)]
    with subprocess.Popen(command, cwd=ROOT, stdin=subprocess.DEVNULL) as run:
        try:
            yield run
        finally:
            run.kill()


def wait_for_step(lab, run, command, step, seconds=600):
    """Wait until the latest log of a command shows that a step has succeeded. This puts no load on a host."""

    def has_finished():
        assert run.poll() is None, f"{command} has exited with {run.returncode}"
        logs = sorted(paths(lab.name).state.glob(f"runs/*-{command}.jsonl"))
        lines = logs[-1].read_text().splitlines() if logs else []
        events = [json.loads(line) for line in lines if line.endswith("}")]
        states = [event["state"] for event in events if event["event"] == "step_finished" and event["step"] == step]
        assert set(states) <= {"ok", "changed"}, f"{step} has ended as {states}"
        return bool(states)

    wait_for(step, has_finished, seconds, pause=0.2)


def ceph(lab, command, node="node1"):
    """Return the JSON output of a command of Ceph."""
    return json.loads(lab.ssh(node, f"ceph --connect-timeout 20 -f json {command}"))


def wait_for_members(lab, offline=()):
    """Wait until Incus on node1 shows exactly these members as anything but online."""

    def missing_members():
        members = json.loads(lab.ssh("node1", "incus cluster list --format=json"))
        return {member["server_name"] for member in members if member["status"] != "Online"}

    wait_for("the members of Incus", missing_members, 180, accept=lambda missing: missing == set(offline))


def boot_id(lab, node):
    return lab.ssh(node, "cat /proc/sys/kernel/random/boot_id").strip()


def open_inbox(lab, greeting_delay=0):
    """Return a context manager with a web server and a mail server at `CONTROLLER`, on the ports 80 and 25."""
    return call_in(lab_namespace(lab.name), lambda: Inbox(CONTROLLER, (80, 25), greeting_delay))


def hardware(lab, action, *arguments):
    """Run a command of `meshctl lab`, such as `cut` or `power-off`."""
    lab.ok("lab", action, lab.topology, *arguments)


@contextmanager
def without_power(lab, node):
    hardware(lab, "power-off", node)
    try:
        yield
    finally:
        hardware(lab, "power-on", node)


@contextmanager
def frozen(lab, node):
    """Stop every process of a host. Its kernel still answers pings and accepts connections."""
    freezer = host_cgroup(lab.name, node) / "cgroup.freeze"
    freezer.write_text("1")
    try:
        yield
    finally:
        freezer.write_text("0")


@contextmanager
def cut_off(lab, node):
    """Cut both cables of a host of the triangle."""
    for other in others(node):
        hardware(lab, "cut", node, other)
    try:
        yield
    finally:
        for other in others(node):
            hardware(lab, "heal", node, other)


def fingerprint(lab, node):
    """Return the fingerprint of a host's SSH key, as its console would show it."""
    key = paths(lab.name).host(node).upper / "etc/ssh/ssh_host_ed25519_key.pub"
    return subprocess.run(["ssh-keygen", "-lf", key], capture_output=True, text=True, check=True).stdout.split()[1]


def replace_host(lab, node, *options):
    """Put a new machine in the place of a host, and return the report of `replace`. `options` go to `lab renew`."""
    hardware(lab, "renew", node, *options)
    return lab.report("replace", lab.topology, node, "--yes", node, "--host-key", fingerprint(lab, node))
