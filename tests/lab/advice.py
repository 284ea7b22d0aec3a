"""Read what status and doctor report, and run their advice as it is printed."""

import json
import re
import shlex

from tests.lab.guests import wait_for
from tests.unit.cli.schemas import check


def status(lab, *options):
    """Return the report of `status`, whose exit code must agree with it."""
    done = lab.call("-o", "json", "status", lab.topology, *options)
    assert done.returncode in {0, 4}, done.stderr
    report = json.loads(done.stdout)
    assert (done.returncode == 0) is is_healthy(report)
    return report


def is_healthy(report):
    return report["state"] == "healthy"


def layer(report, name):
    """Return the state and the detail of a layer in a report of `status`."""
    return f"{report['layers'][name]['state']}: {report['layers'][name]['detail']}"


def wait_for_status(lab, accept=is_healthy, seconds=240):
    return wait_for("the expected status", lambda: status(lab, "--timeout=60"), seconds, accept=accept)


def doctor(lab, seconds=20):
    return check(lab.call("-o", "json", "doctor", lab.topology, f"--timeout={seconds}").stdout, "meshctl/doctor/1")


def has_no_fault(report):
    return is_healthy(report) and not report["issues"] and not report["problems"]


def wait_for_doctor(lab, accept=has_no_fault, seconds=120):
    return wait_for("the expected diagnosis", lambda: doctor(lab, 60), seconds, accept=accept)


def issues(lab, seconds=30):
    """Return the issues that `doctor` finds now, by name."""
    return {one["issue"]: one for one in doctor(lab, seconds)["issues"]}


def issue(lab, name):
    """Wait until `doctor` finds an issue, and return it."""
    return wait_for(name, lambda: next((one for one in doctor(lab)["issues"] if one["issue"] == name), None), 120)


def advised(lab, command, pattern):
    """Wait until a meshctl command advises a command that matches the pattern, and return that."""

    def output():
        done = lab.call(command[0], lab.topology, *command[1:])
        return done.stdout + done.stderr

    return re.search(pattern, wait_for(pattern, output, 90, accept=re.compile(pattern).search))[0]


def refusal(lab, *options):
    """Return the first problem of a bootstrap that has to be refused before any change."""
    done = lab.call("-o", "json", "bootstrap", lab.topology, "--yes", *options)
    assert done.returncode == 6, done.stdout + done.stderr
    told = json.loads(done.stdout)
    assert not told["changed"]
    return told["problems"][0]


def follow(lab, host, advice, *answers):
    """Run the commands of a piece of advice in turn: meshctl's on this machine, all others on the host."""
    # On an overloaded machine, the advice of a gate ends with a remark about this topology key.
    commands = [one for one in advice.split("`")[1::2] if one != "timeouts.slow"]
    assert commands, advice
    for command in commands:
        if command.startswith("meshctl "):
            lab.ok(*shlex.split(command)[1:], *answers)
        else:
            lab.ssh(host, command)
