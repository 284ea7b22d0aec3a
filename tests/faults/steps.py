"""The steps that the cells share: inject a fault that a timer ends, read the reports, and follow the advice."""

import json
import os
import re
import shlex
import subprocess
import time
from contextlib import contextmanager

from meshctl.agent.observer import record
from meshctl.lab.names import lab_namespace
from tests.lab.guests import wait_for
from tests.life import failures
from tests.life.checker import wait_until_none
from tests.life.topologies import ROUTER

LONGEST = 900
"""The seconds after which a timer ends each fault."""
SERVICES = {
    "ceph": {"filesystems": {"shared": {}}, "gateway": {}},
    "monitoring": {"webhook": {"url": f"http://{ROUTER}/hook"}},
}


@contextmanager
def on_host(cluster, host, inject, undo):
    timer = f"undo-{time.time_ns()}"
    cluster.lab.ssh(host, f"systemd-run -q --unit={timer} --on-active={LONGEST} sh -c {shlex.quote(undo)}; {inject}")
    try:
        yield
    finally:
        cluster.lab.there(host, f"systemctl stop {timer}.timer; {undo}", timeout=120)


@contextmanager
def in_switch(cluster, inject, undo):
    """Inject a fault into the lab's switches. The shell undoes it when its input ends, or else after `LONGEST`."""
    script = f"trap {shlex.quote(undo)} EXIT; {inject} && echo injected && read -rt {LONGEST}"
    argv = ["ip", "netns", "exec", lab_namespace(cluster.lab.name), "bash", "-c", script]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as shell:
        assert shell.stdout.readline() == "injected\n"
        yield


def observed(cluster, host):
    return json.loads(cluster.lab.ssh(host, f"cat {record.FILE}"))


def wait_until_observed(cluster, host, issue, seconds=120):
    search = f"""timeout {seconds} sh -c 'until grep -qs "\\"{issue}\\"" {record.FILE}; do sleep 0.5; done'"""
    assert not cluster.lab.there(host, search).returncode, f"{host} has not found {issue}: {observed(cluster, host)}"


def diagnosis(cluster, seconds=40):
    return cluster.owner.attempt("doctor", f"--timeout={seconds}").report


def first_finding(report):
    """Return the host, the text and the advice of the first fault that `doctor` prints."""
    found = [(one["host"], f"{one['issue']}: {one['evidence']}", one["fix"]) for one in report["issues"]]
    found += [
        (one["host"], f"{one['layer']}: {one['what']} {one['expected']}", one["advice"]) for one in report["problems"]
    ]
    assert found, f"doctor says {report['state']}, and names no fault"
    return found[0]


def check_named(cluster, host, pattern, state=None):
    """Check that the first finding names the part and its host, if it has one. Return its advice."""
    report = diagnosis(cluster, 40 if state else 15)  # A hung daemon uses up the whole time.
    where, text, advice = first_finding(report)
    cluster.say(f"  {report['state']} ({report['effect']}); first finding on {where}: {text}")
    assert re.search(pattern, text), f"the first finding does not name {pattern}: {where}: {text}"
    assert host in {None, where}, f"the first finding names {where}: {text}"
    assert state in {None, report["state"]}, f"the state is {report['state']} instead of {state}"
    return advice


def check_explained(cluster, since, pattern):
    """Check that `why` names a fault that has been repaired too quickly for `doctor`."""
    text = cluster.lab.ok("why", cluster.lab.topology, f"--since={time.time() - since + 5:.0f}s", "--timeout=30")
    assert re.search(pattern, " ".join(text.split())), f"why does not name {pattern}: {text}"


def commands(advice):
    return [f"`{command}`" for command in advice.split("`")[1::2]]


def wait_until_healthy(cluster, seconds=150):
    def complaints():
        report = diagnosis(cluster)
        return [] if report["state"] == "healthy" else [str(report["unreachable"] or first_finding(report)[:2])]

    wait_until_none(cluster.checker.daemons.faults, seconds)
    wait_until_none(complaints, seconds, pause=5)


@contextmanager
def without_bypass(cluster):
    """Check that no host bypasses or restarts anything meanwhile."""
    since = int(time.time())
    yield
    for host in cluster.hosts:
        log = cluster.lab.ssh(host, f"journalctl -o cat --since=@{since} -u {record.UNIT} -u meshctl-gateway-watch")
        assert not re.search("kept down|restarting|uplink-silent|becomes the gateway", log), f"{host}: {log}"


def wait_for_writes(cluster, *names):
    """Wait until these guests, or all, have reported two more records."""
    times, now = cluster.workload.history.times, time.time()
    for name in names or cluster.guests:
        wait_for(f"a write of {name}", lambda mac=cluster.guests[name].mac: times[mac, "root"][-2] > now, 150)


def describe_pause(cluster, names, since):
    """Describe the longest pause of these guests, with the machine's load, on which it depends."""
    pause = max(cluster.workload.history.longest_pause(cluster.guests[name].mac, "root", since) for name in names)
    return f"{pause:.1f} s at a load of {os.getloadavg()[0]:.1f}"


def lose_power(cluster, host):
    """Cut the power of a host until its guests run elsewhere, and report what that has cost the guests."""
    own, since = cluster.guests_on(host), time.time()
    failures.lose_host(cluster, host, lambda: cluster.hardware("power-off", host))
    for whose, names in (("its own", own), ("the other", cluster.guests.keys() - own)):
        if names:
            cluster.say(f"  without {host}, {whose} guests paused for {describe_pause(cluster, names, since)}")
    cluster.hardware("power-on", host)
    failures.wait_for_return(cluster, failures.WITHOUT_CHECK)


def add_services(cluster):
    """Add CephFS, S3 and monitoring. They would slow down the other cells, so theirs have a cluster of their own."""
    if "monitoring" not in cluster.memory.topology:
        cluster.memory.topology |= SERVICES
        cluster.apply_topology()
