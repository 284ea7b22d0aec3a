"""Take a web service on three PCs through faults and maintenance, and report what a client in the LAN sees.

python -m tests.bench.outages [ROUNDS]
"""

import sys
import time
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.lab.bootstrap.settling import wait_until_healthy
from tests.lab.guests import until
from tests.lab.network.web_service import arrange_around_gateway, client_of, running_service, wait_for_service
from tests.lab.steps import NODES, hardware


def power_on(lab, host):
    hardware(lab, "power-on", host)
    until(lab, host, "grep -q watching /run/meshctl-healing/state", 600)
    wait_until_healthy(lab, 600)
    lab.ssh(host, f"ceph config-key rm meshctl/healing/{host}")  # The third loss would count as flapping.


def events(lab, host):
    """Return the name, the action and the budget of each event. A budget has the seconds for each service."""

    def run(*words):
        return partial(lab.ok, words[0], lab.topology, *words[1:], "--yes", timeout=1800)

    return [
        ("evacuate", run("evacuate", host), {"balancer": 0, "name": 0}),
        ("restore", run("restore", host), {"balancer": 0, "name": 0}),
        ("reboot", run("reboot", *NODES), {"balancer": 0, "name": 0}),
        ("power loss", partial(hardware, lab, "power-off", host), {"balancer": 10, "forward": 10}),
        ("return", partial(power_on, lab, host), {"balancer": 1, "forward": 1, "name": 1}),
    ]


def measure(lab):
    host = arrange_around_gateway(lab)
    with client_of(lab) as client:
        for event, action, budget in events(lab, host):
            began = time.monotonic()
            action()
            time.sleep(5)  # The client must notice a fault before it can wait for its end.
            wait_for_service(client)
            for service, outage in client.outages(began).items():
                verdict = "" if service not in budget else "; met" if outage.span <= budget[service] else "; MISSED"
                print(f"{event}, {service}: {outage}{verdict}", flush=True)


if __name__ == "__main__":
    with TemporaryDirectory() as directory:
        for made in running_service("outages", Path(directory)):
            for _ in range(int(sys.argv[1]) if sys.argv[1:] else 3):
                measure(made)
