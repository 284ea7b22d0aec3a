"""Three PCs with two web guests behind a load balancer, a forward, and a guest in the LAN that has a name."""

import json
from contextlib import contextmanager
from functools import partial

from tests.lab.conftest import running_pcs
from tests.lab.guests import instances, wait_for
from tests.lab.in_lan import example, write
from tests.lab.lan_client import fetch_page, lan_client, look_up
from tests.lab.network.lan_guests import DOMAIN, FLOATING, OPEN, build_image
from tests.lab.steps import NODES

BALANCER, FORWARD = "172.31.14.240", "172.31.14.241"
BACKENDS = {"web1": "10.20.1.201", "web2": "10.20.1.202"}
_SINGLE = "10.20.1.203"


def _entry(network, **nic):
    return {"image": "small", "port": OPEN, "networks": {"eth0": {"network": network, **nic}}}


def write_topology(directory):
    build_image(directory, default_route=True)
    shop = {
        "address": "10.20.1.1/24",
        "load_balancers": {BALANCER: [f"tcp {OPEN} -> {','.join(BACKENDS.values())}"]},
        "forwards": {FORWARD: _SINGLE},
    }
    guests = {name: _entry("shop", address=address) for name, address in (BACKENDS | {"single": _SINGLE}).items()}
    content = example(
        "three-pcs",
        virtual_machines=False,
        images={"small": {"file": "small.tar"}},
        keep_apart=[list(BACKENDS)],
        networks={"home": {"type": "lan"}, "shop": shop},
        domain=DOMAIN,
        instances=guests | {"intranet": _entry("home")},
    )
    content["packages"] = {"extra": ["qemu-utils", "qemu-block-extra"]}  # The lab's stand-in for `rbd map` needs them.
    return write(directory / "my.yaml", content | {"cluster": "home", "floating": FLOATING})


def running_service(name, directory):
    """Yield a bootstrapped lab, and remove it afterwards."""
    for lab in running_pcs(name, topology=write_topology(directory)):
        lab.ok("bootstrap", lab.topology, "--yes", timeout=1500)
        yield lab


def _intranet_address():
    return look_up(FLOATING, f"intranet.{DOMAIN}")


@contextmanager
def client_of(lab):
    """Yield a client that every service has answered."""
    services = {"balancer": partial(fetch_page, BALANCER), "forward": partial(fetch_page, FORWARD)}
    with lan_client(lab, services | {"name": _intranet_address}) as client:
        wait_for_service(client)
        yield client


def wait_for_service(client):
    """Wait until no request fails, and both backends answer."""
    for name, expected in {"balancer": set(BACKENDS), "forward": {"single"}}.items():
        wait_for(f"the {name}", partial(client.answers, name), 400, accept=expected.__eq__)
    wait_for("the name", partial(client.answers, "name"), 120, accept=lambda seen: seen and all(seen))


def _northbound(lab, node, arguments):
    return json.loads(lab.ssh(node, f"ovn-nbctl --no-leader-only --format=json {arguments}"))["data"]


def priorities(lab, node):
    """Return each host's priority as the gateway of the network `shop`, according to OVN's database on `node`."""
    (name,) = {row[0].partition("-lb-")[0] for row in _northbound(lab, node, "--columns=name list Load_Balancer")}
    ((members,),) = _northbound(lab, node, f"--columns=ha_chassis list HA_Chassis_Group {name}")
    rows = " ".join(uuid for _, uuid in members[1])
    return dict(_northbound(lab, node, f"--columns=chassis_name,priority list HA_Chassis {rows}"))


def active_backends(lab, node):
    """Return the guests to which the load balancer sends new connections."""
    (((_, vips),),) = _northbound(lab, node, "--columns=vips list Load_Balancer")
    return {name for name, address in BACKENDS.items() if f"{address}:" in vips[0][1]}


def arrange_around_gateway(lab):
    """Put web2 and the LAN's guest on the network's gateway, and the other guests elsewhere. Return the gateway."""
    gateway = max(NODES, key=priorities(lab, "node1").get)
    other = next(node for node in NODES if node != gateway)
    places = {"web1": other, "single": other, "web2": gateway, "intranet": gateway}
    for name, (host, _) in instances(lab).items():
        if host != places[name]:
            lab.ssh("node1", f"incus stop {name} && incus move -q {name} --target {places[name]} && incus start {name}")
    return gateway
