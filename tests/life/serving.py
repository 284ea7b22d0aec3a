"""A load balancer in the life, the client in the LAN that uses it, and the checks of who may serve."""

import time
from contextlib import contextmanager
from functools import partial

from tests.lab.lan_client import fetch_page, lan_client
from tests.lab.network.balancers import active_backends, priorities
from tests.life.checker import wait_until_none

BALANCER = "172.31.40.240"
_BACKENDS = ("web", "web2")


def add_balancer(topology):
    """Put a second web guest on node3, and a load balancer in front of both."""
    incus = topology["incus"]
    nic = {"network": "service", "address": "10.20.1.201"}
    incus["instances"]["web2"] = {"image": "workload", "host": "node3", "memory": "64MiB", "networks": {"eth0": nic}}
    incus["networks"]["service"]["load_balancers"] = {BALANCER: [f"tcp 80 -> {','.join(_BACKENDS)}"]}


def _has_balancer(cluster):
    return "load_balancers" in cluster.memory.topology["incus"]["networks"]["service"]


@contextmanager
def watched_from_the_lan(cluster):
    """Report what a client sees during the block. Its figures depend on the machine, so they are not asserted."""
    if not _has_balancer(cluster):
        yield
        return
    addresses = {"balancer": BALANCER, "forward": cluster.guests["web"].outside, "LAN": cluster.guests["files"].outside}
    services = {name: partial(fetch_page, address, "/cgi-bin/state") for name, address in addresses.items()}
    with lan_client(cluster.lab, services) as client:
        began = time.monotonic()
        yield
        for name, outage in client.outages(began).items():
            cluster.say(f"  {name}: {outage}")


def check_withdrawn(cluster, lost, guests):
    """Check that a lost host is no gateway, and that its guests have been taken out of the load balancer."""
    if not _has_balancer(cluster):
        return
    hosts, daemons = cluster.others(lost), cluster.checker.daemons
    left = [cluster.guests[name].address for name in _BACKENDS if name not in guests]

    def faults():
        if priority := priorities(cluster.lab, hosts[0], BALANCER).get(lost):
            yield f"{lost} is lost, but has the gateway priority {priority}"
        logs = "".join(daemons.ask(host, "journalctl -o cat -u meshctl-gateway-watch") for host in hosts)
        if len(left) == 1 and f"sends new connections to {left[0]}:80\n" not in logs:
            yield f"the load balancer has kept its backend on {lost}"

    wait_until_none(faults, 120)


def check_serving(cluster):
    """Check that all hosts of a healthy cluster can be the gateway, and that the load balancer uses all guests."""
    if not _has_balancer(cluster):
        return
    lab, asked = cluster.lab, cluster.hosts[0]

    def faults():
        found = priorities(lab, asked, BALANCER)
        yield from (f"{host} has no gateway priority" for host in cluster.servers if not found.get(host))
        active = active_backends(lab, asked, BALANCER)
        yield from (f"{name} is no backend" for name in _BACKENDS if cluster.guests[name].address not in active)

    wait_until_none(faults, 180)
