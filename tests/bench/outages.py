"""Take a web service through faults and maintenance, and report what a client in the LAN sees.

python -m tests.bench.outages [ROUNDS [LAYOUT [EVENT...]]]
"""

import json
import sys
import time
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.lab.bootstrap.settling import wait_until_healthy
from tests.lab.guests import instances, until
from tests.lab.network import faults
from tests.lab.network.web_service import (
    LAYOUTS,
    arrange_around_gateway,
    client_of,
    guest_processes,
    lost_commits,
    running_service,
    wait_for_service,
)
from tests.lab.steps import NODES, hardware

SWITCH_REBOOT, WRITES_RESUME = 600, 10
STAYS_EVACUATED = 120
"""The seconds for which the client samples beside an evacuated host. They cover two checks of its gateway priority."""


def power_on(lab, host):
    hardware(lab, "power-on", host)
    until(lab, host, "grep -q watching /run/meshctl-healing/state", 600)
    wait_until_healthy(lab, 600)
    lab.ssh(host, f"ceph config-key rm meshctl/healing/{host}")  # The third loss would count as flapping.


def lose_for_the_third_time(lab, host):
    record = json.dumps({"losses": [time.time() - 7200, time.time() - 3600]})
    lab.ssh(host, f"ceph config-key set meshctl/healing/{host} -i -", given=record)
    hardware(lab, "power-off", host)


def return_evacuated(lab, host):
    """Power on a host that then waits for a day, and let the client use the services meanwhile."""
    hardware(lab, "power-on", host)
    until(lab, host, "grep -q flapping /run/meshctl-healing/state", 600)
    time.sleep(STAYS_EVACUATED)
    lab.ssh(host, "grep -q flapping /run/meshctl-healing/state")


def end_evacuation(lab, host):
    lab.ok("restore", lab.topology, host, "--yes", timeout=1800)
    wait_until_healthy(lab, 600)
    lab.ssh(host, f"ceph config-key rm meshctl/healing/{host}")


def pull_lan_cable(lab):
    with faults.lan_cable_pulled(lab, instances(lab)["intranet"][0]):
        time.sleep(5)


def break_switch_daemon(lab, client):
    with faults.switch_daemon_broken(lab, instances(lab)["single"][0]):
        time.sleep(10)
        wait_for_service(client)


def events(lab, client, host):
    """Return the name, the action and the budget of each event. A budget has the seconds for each service."""

    def run(*words):
        return partial(lab.ok, words[0], lab.topology, *words[1:], "--yes", timeout=1800)

    return [
        ("evacuate", run("evacuate", host), {"balancer": 0, "name": 0}),
        ("restore", run("restore", host), {"balancer": 0, "name": 0}),
        ("reboot", run("reboot", *NODES), {"balancer": 0, "name": 0}),
        ("power loss", partial(hardware, lab, "power-off", host), {"balancer": 10, "forward": 10}),
        ("return", partial(power_on, lab, host), {"balancer": 1, "forward": 1, "name": 1}),
        ("third loss", partial(lose_for_the_third_time, lab, host), {"balancer": 10, "forward": 10}),
        ("third return", partial(return_evacuated, lab, host), {"balancer": 1, "forward": 1, "name": 1}),
        ("third restore", partial(end_evacuation, lab, host), {"balancer": 0, "name": 0}),
        ("Open vSwitch", partial(break_switch_daemon, lab, client), {"balancer": 10, "forward": 180}),
        ("LAN cable", partial(pull_lan_cable, lab), {"LAN guest": 180}),
    ]


def measure_event(client, event, action, budget):
    began = time.monotonic()
    action()
    time.sleep(5)  # The client must notice a fault before it can wait for its end.
    wait_for_service(client)
    for service, outage in client.outages(began).items():
        verdict = "" if service not in budget else "; met" if outage.span <= budget[service] else "; MISSED"
        print(f"{event}, {service}: {outage}{verdict}", flush=True)


def measure_switch(lab, client, seconds=SWITCH_REBOOT):
    wait_until_healthy(lab, 600)
    before = guest_processes(lab)
    faults.reboot_switch(lab, seconds)
    back = time.monotonic()
    wait_for_service(client)
    for service in ("balancer", "LAN guest", "commit"):
        print(f"switch, {service}: it answers {client.first_answer(service, back):.1f} s after the return")
    wait_until_healthy(lab, 600)
    restarted = [name for name, process in guest_processes(lab).items() if process != before[name]]
    is_met = not restarted and client.first_answer("commit", back) <= WRITES_RESUME
    print(f"switch: {len(restarted)} guests restarted; {'met' if is_met else 'MISSED'}", flush=True)


def measure(lab, wanted):
    """Measure the events whose names begin with one of the `wanted` words."""
    host = arrange_around_gateway(lab)
    with client_of(lab) as client:
        for event in events(lab, client, host):
            if event[0].startswith(wanted):
                measure_event(client, *event)
        if "switch".startswith(wanted):
            measure_switch(lab, client)
        print(f"{len(lost_commits(lab, client))} acknowledged commits were lost", flush=True)


if __name__ == "__main__":
    for layout in sys.argv[2:3] or LAYOUTS:
        print(layout, flush=True)
        with TemporaryDirectory() as directory:
            for made in running_service("outages", Path(directory), layout):
                for _ in range(int(sys.argv[1]) if sys.argv[1:] else 3):
                    measure(made, tuple(sys.argv[3:]) or ("",))
