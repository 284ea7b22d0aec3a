"""Compare the ports that instances, a LAN device and a host reach with docs/reference/ports.md.

Two clusters cover the three kinds of uplink, because each has a NAT bridge as its second uplink.
"""

import os
from ipaddress import ip_address

import pytest

from meshctl.topology.ports import numbers
from tests.lab.conftest import running_lab
from tests.lab.in_lan import example, write
from tests.lab.security.port_survey import (
    HOST,
    LAN_DEVICE,
    MANAGEMENT,
    MESH,
    NAS,
    SHARE_PORTS,
    Row,
    Survey,
    all_rows,
)
from tests.ports_page import Port, host_ports, reach_of_instances, table_rows

pytestmark = [pytest.mark.lab, pytest.mark.long]

BRIDGE_SUBNET, ON_BRIDGE = "172.20.20.0/24", "172.20.20.10"
NETWORKS = {
    "nat0": {"type": "bridge", "address": "172.20.20.1/24", "range": "172.20.20.64-172.20.20.127"},
    "behind": {"address": "10.20.5.1/24", "uplink": "nat0"},
}
LAN_UPLINK = {"bridge": "br-lan", "gateway": "172.31.21.1/24", "range": "172.31.21.200-172.31.21.239"}
CLUSTERS = {
    "cables": example("triangle", networks=NETWORKS, virtual_machines=False),
    "one-port": example("one-port", networks=NETWORKS, virtual_machines=False) | {"uplink": LAN_UPLINK},
}
FIRST_UPLINK = {"cables": "separate network", "one-port": "management network"}
NAT_BRIDGE = "NAT bridge"
NAT_GUESTS = ("ovn-guest", "bridge-guest")
HOSTS = 3
INCUS_API, FIRST_BFD_SOURCE_PORT = 8443, 49152
ROUTING_PORTS = (Port("udp", 3784), Port("udp", 3790))
"""The ports that hosts with one port use between their management addresses."""


@pytest.fixture(scope="module", params=CLUSTERS)
def layout(request):
    return request.param


@pytest.fixture(scope="module")
def survey(layout, tmp_path_factory):
    """A cluster without `shares`, so that its instances reach the NAS as they did in release 0.4.0."""
    directory = tmp_path_factory.mktemp("ports")
    for lab in running_lab(f"ports{os.getpid()}", topology=write(directory / "my.yaml", CLUSTERS[layout])):
        lab.ok("bootstrap", lab.topology, "--yes", timeout=1200)
        survey = Survey(lab, directory)
        with survey.listening():
            survey.launch("guest", "overlay")
            survey.launch("ovn-guest", "behind")
            survey.launch("bridge-guest", "nat0", ON_BRIDGE)
            yield survey


def apply_firewall(survey, layout, **firewall):
    """Load the rules for an NFS and an SMB share. The NAS only listens, so the shares are not mounted."""
    shares = {"films": f"{survey.nas}:/films", "documents": f"//{survey.nas}/documents"}
    write(survey.lab.topology, CLUSTERS[layout] | {"shares": shares, "firewall": firewall})
    return survey.lab.call("bootstrap", survey.lab.topology, "--yes", "--only", "firewall", "observer")


def is_open(row):
    """Return whether the page leaves a host's port open to machines outside the cluster."""
    closed = host_ports(optional=False)[row.port]
    return not closed or (closed == "mesh" and row.place == MANAGEMENT)


def promised_to_lan_device():
    return {row: HOSTS if is_open(row) else 0 for row in all_rows() if row.place != NAS}


def promised_to_host(layout):
    def count(row):
        if row.place == NAS:
            return 1
        is_routing = layout == "one-port" and row.port in ROUTING_PORTS
        return HOSTS - 1 if row.place == MESH or is_open(row) or is_routing else 0

    return {row: count(row) for row in all_rows()}


def promised_to_instance(uplink):
    promise = reach_of_instances(uplink)

    def count(row):
        if row.place == NAS:
            return {"open": 1, "closed": 0}[promise["ports of `shares`"]] if row.port in SHARE_PORTS else 1
        assert promise[f"{row.place} addresses"] == "published ports"
        return 0  # These clusters publish none of the probed ports.

    return {row: count(row) for row in all_rows()}


def differences(counts, expected):
    return [
        f"{sender} reaches {row.port} at {counts[sender][row]} {row.place} addresses instead of {count}"
        for sender, rows in expected.items()
        for row, count in rows.items()
        if counts[sender][row] != count
    ]


def test_bootstrap_does_not_take_the_nas_from_an_instance_that_uses_it(survey, layout):
    survey.hold_connection("bridge-guest", 2049)
    refused = apply_firewall(survey, layout)
    assert refused.returncode
    assert f'nas_clients: ["{ON_BRIDGE}"]' in " ".join((refused.stdout + refused.stderr).split()), refused


def test_admitted_senders_reach_every_probed_port(survey, layout):
    """This is the control: each port that the page calls closed has a listener, and a route leads to it."""
    clients = [survey.nas, BRIDGE_SUBNET, *(node.management for node in survey.nodes)]
    done = apply_firewall(survey, layout, clients=clients, nas_clients=[BRIDGE_SUBNET])
    assert done.returncode == 0, done
    everything = {row: 1 if row.place == NAS else HOSTS for row in all_rows()}
    everything[Row(MANAGEMENT, Port("udp", 6081))] = 0  # Only hosts may send Geneve.
    expected = dict.fromkeys((*NAT_GUESTS, LAN_DEVICE), everything)
    counts = survey.measure(expected)
    assert not differences(counts, expected)


def test_each_sender_reaches_what_the_page_says(survey, layout):
    done = apply_firewall(survey, layout)
    assert done.returncode == 0, done
    others = {LAN_DEVICE: promised_to_lan_device(), HOST: promised_to_host(layout)}
    uplinks = {"guest": FIRST_UPLINK[layout], **dict.fromkeys(NAT_GUESTS, NAT_BRIDGE)}
    expected = {guest: promised_to_instance(uplink) for guest, uplink in uplinks.items()} | others
    counts = survey.measure(expected)
    assert not differences(counts, expected)
    for guest, uplink in uplinks.items():
        [source] = survey.sources_at_nas(guest)
        is_of_host = source in {node.management for node in survey.nodes}
        assert is_of_host == (reach_of_instances(uplink)["source address"] == "a host's"), (guest, source)


def is_service(listener):
    """Return whether a socket of the cluster accepts requests from other machines. dnsmasq serves only its bridge."""
    if listener.address != "*" and ip_address(listener.address).is_loopback:
        return False
    if listener.program == "bfdd":
        return listener.port < FIRST_BFD_SOURCE_PORT
    return listener.program not in {"port_probe", "dnsmasq"}


def test_the_page_lists_every_port_on_which_a_daemon_listens(survey):
    """A port that the firewall closes only in the mesh must have no daemon at the management address."""
    rows = [row for row in table_rows("Between hosts") if row.get("port")]
    closed = {(row["protocol"][:3].lower(), number): row["closed"] for row in rows for number in numbers(row["port"])}
    node = survey.nodes[0]
    listeners = survey.listeners(node.name)
    surprises = []
    for one in filter(is_service, listeners):
        where = closed.get((one.protocol, one.port))
        is_api = (one.address, one.port) == (node.management, INCUS_API)
        if where is None or (where == "mesh" and one.address != str(node.loopback) and not is_api):
            surprises.append(one)
    assert "ceph-osd" in {one.program for one in listeners}
    assert not surprises
