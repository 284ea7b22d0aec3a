"""Read what doctor and the errors advise, and run it as it is printed."""

import json
import shlex

from tests.lab.guests import wait_for
from tests.unit.cli.schemas import check


def doctor(lab, seconds=20):
    return check(lab.call("-o", "json", "doctor", lab.topology, f"--timeout={seconds}").stdout, "meshctl/doctor/1")


def issue(lab, name):
    return wait_for(name, lambda: next((one for one in doctor(lab)["issues"] if one["issue"] == name), None), 120)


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
