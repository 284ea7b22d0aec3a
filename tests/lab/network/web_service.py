"""Two web guests behind a load balancer, a forward, a database, and a guest in the LAN that has a name."""

import json
import math
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import yaml

from tests.lab.conftest import running_lab
from tests.lab.guests import instances, wait_for
from tests.lab.in_lan import example, write
from tests.lab.lan_client import fetch_page, lan_client, look_up
from tests.lab.network import database
from tests.lab.network.balancers import priorities
from tests.lab.network.lan_guests import DOMAIN, FLOATING, OPEN, build_image
from tests.lab.steps import NODES

BALANCER, FORWARD, CHECKED_BALANCER, DATABASE = (f"172.31.14.{number}" for number in range(240, 244))
BACKENDS = {"web1": "10.20.1.201", "web2": "10.20.1.202"}
LAYOUTS = {"pcs": ("--pc",), "one-port": ()}
"""The options of `lab up` for each layout."""

_ADDRESSES = BACKENDS | {"single": "10.20.1.203", "db": "10.20.1.204"}


def _entry(network, **nic):
    return {"image": "small", "port": OPEN, "networks": {"eth0": {"network": network, **nic}}}


def _hardware(layout):
    """Return the tutorial's PCs, or hosts in the same LAN whose only port also carries the mesh."""
    content = example("three-pcs")
    if layout == "one-port":
        del content["cables"], content["mesh"]["links"]
        content["segment"] = {"nic": "eth0"}
        for node in content["nodes"].values():
            del node["management_nic"]
    return content


def write_topology(directory, layout):
    build_image(directory, default_route=True)
    ports = [f"tcp {OPEN} -> {','.join(BACKENDS)}"]
    shop = {
        "address": "10.20.1.1/24",
        "load_balancers": {BALANCER: ports, CHECKED_BALANCER: {"ports": list(ports), "config": {"healthcheck": True}}},
        "forwards": {FORWARD: _ADDRESSES["single"], DATABASE: [f"tcp {database.PORT} -> db"]},
    }
    guests = {name: _entry("shop", address=address) for name, address in _ADDRESSES.items()}
    guests["db"] |= {"image": "postgres", "port": database.PORT}
    incus = {
        "virtual_machines": False,
        "images": {"small": {"file": "small.tar"}, "postgres": {"file": str(database.image())}},
        "keep_apart": [list(BACKENDS)],
        "networks": {"home": {"type": "lan"}, "shop": shop},
        "domain": DOMAIN,
        "instances": guests | {"intranet": _entry("home")},
    }
    packages = {"extra": ["qemu-utils", "qemu-block-extra"]}  # The lab's stand-in for `rbd map` needs them.
    own = {"cluster": "home", "floating": FLOATING, "incus": incus, "packages": packages}
    return write(directory / "my.yaml", _hardware(layout) | own)


def running_service(name, directory, layout="pcs"):
    """Yield a bootstrapped lab, and remove it afterwards."""
    for lab in running_lab(name, *LAYOUTS[layout], topology=write_topology(directory, layout)):
        lab.ok("bootstrap", lab.topology, "--yes", timeout=1500)
        yield lab


def _intranet_address():
    return look_up(FLOATING, f"intranet.{DOMAIN}")


@contextmanager
def client_of(lab):
    """Yield a client that every service has answered. Its service `commit` answers with the number of a new row."""
    services = {"balancer": partial(fetch_page, BALANCER), "forward": partial(fetch_page, FORWARD)}
    services |= {"name": _intranet_address, "commit": partial(database.commit, DATABASE)}
    with lan_client(lab, services) as client:
        address = wait_for("the name", partial(client.answers, "name"), 120, accept=lambda seen: seen and all(seen))
        client.add("LAN guest", partial(fetch_page, *address))
        wait_for_service(client)
        yield client


def wait_for_service(client):
    """Wait until no request fails, and both backends answer."""
    for name, expected in {"balancer": set(BACKENDS), "forward": {"single"}, "LAN guest": {"intranet"}}.items():
        wait_for(f"the {name}", partial(client.answers, name), 400, accept=expected.__eq__)
    for name in ("name", "commit"):
        wait_for(f"the {name}", partial(client.answers, name), 300, accept=lambda seen: seen and all(seen))


def lost_commits(lab, client):
    """Return the rows that the database has acknowledged, and no longer has."""
    acknowledged = client.answers("commit", seconds=math.inf) - {""}
    assert acknowledged
    return acknowledged - database.rows(lab, DATABASE)


def nics(lab, node):
    """Return the arguments of `lab flap` for a host's LAN port, and for all its ports."""
    content = yaml.safe_load(Path(lab.topology).read_text())
    lan = f"{node}:{content['nodes'][node].get('management_nic', 'eth0')}"
    return lan, [lan, node] if "cables" in content else [lan]


def guest_processes(lab):
    """Return the host and the ID of each guest's init, which a restart changes."""
    listed = json.loads(lab.ssh("node1", "incus query '/1.0/instances?recursion=2'"))
    return {one["name"]: (one["location"], one["state"]["pid"], one["last_used_at"]) for one in listed}


def arrange_around_gateway(lab):
    """Put web2, the database and the LAN's guest on the network's gateway, and the others elsewhere. Return it."""
    gateway = max(NODES, key=priorities(lab, "node1", BALANCER).get)
    other = next(node for node in NODES if node != gateway)
    places = {"web1": other, "single": other, "web2": gateway, "intranet": gateway, "db": gateway}
    for name, (host, _) in instances(lab).items():
        if host != places.get(name, host):
            lab.ssh("node1", f"incus stop {name} && incus move -q {name} --target {places[name]} && incus start {name}")
    return gateway
