"""Instances with IPv6 beside IPv4 and with names: behind NAT, and with addresses of their own."""

import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from meshctl.lab.names import lab_namespace
from tests.lab import name_server
from tests.lab.conftest import Lab, running_lab
from tests.lab.guests import IMAGE, wait_for
from tests.lab.network.outside_network import outside
from tests.lab.network.variants import variant
from tests.lab.steps import NODES, refused

pytestmark = [pytest.mark.lab, pytest.mark.long]

GATEWAYS = ("203.0.113.1", "2001:db8:7::1")
OWN = "2001:db8:8::1/64"
STOP = "incus stop --project default web"
SIX = ("nic: eth3", f"nic: eth3\n  gateway6: {GATEWAYS[1]}/64")
WIDE = ("links: 192.168.11.0/24", "mtu: 65520\n  links: 192.168.11.0/24")


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("dual")


@pytest.fixture(scope="module")
def lab(folder: Path) -> Iterator[Lab]:
    yield from running_lab(f"six{os.getpid()}", topology=variant(folder, "dual", SIX))


@pytest.fixture(scope="module")
def names(lab: Lab) -> Iterator[subprocess.Popen[str]]:
    """A name server on the gateway, which the hosts know behind a service of their own."""
    argv = ["ip", "netns", "exec", lab_namespace(lab.name), sys.executable, name_server.__file__, *GATEWAYS]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True) as server:
        assert server.stdout
        assert server.stdout.readline() == "ready\n"
        for node in NODES:
            behind = "".join(f"nameserver {address}\\n" for address in GATEWAYS)
            script = f"mkdir -p /run/systemd/resolve; printf '{behind}' >/run/systemd/resolve/resolv.conf"
            lab.ssh(node, "sh", given=f"{script}; echo nameserver 127.0.0.53 >/etc/resolv.conf\n")
        yield server
        server.kill()


def test_instances_reach_each_other_the_world_and_a_name_server(lab: Lab, names: subprocess.Popen[str]) -> None:
    """By both versions of IP: that is what the smoke test asks."""
    assert names.poll() is None
    said = lab.ok("bootstrap", lab.topology, "--yes")
    assert "cannot resolve names" not in said
    config = lab.ssh("node1", "incus network show UPLINK")
    assert f"dns.nameservers: {','.join(GATEWAYS)}" in config
    assert lab.bootstrap()["changed"] == 0


def test_networks_hear_of_another_gateway(lab: Lab, folder: Path) -> None:
    """Also those that the topology leaves as they are."""
    assert outside(lab, "ip", "addr", "add", "2001:db8:7::2/64", "dev", "uplink").returncode == 0
    moved = variant(folder, "moved", (SIX[0], SIX[1].replace("::1/64", "::2/64")))
    lab.ok("bootstrap", moved, "--yes", "--only", "incus_network")
    routes = lab.ssh(
        "node1", "ovn-nbctl --no-leader-only --db=unix:/run/ovn/ovnnb_db.sock list Logical_Router_Static_Route"
    )
    assert "2001:db8:7::2" in routes
    assert "2001:db8:7::1" not in routes
    assert "dns.nameservers: 203.0.113.1,2001:db8:7::1\n" in lab.ssh("node1", "incus network show UPLINK")
    lab.ok("bootstrap", lab.topology, "--yes", "--only", "incus_network")


def test_instances_with_ipv6_addresses_of_their_own(lab: Lab, folder: Path) -> None:
    """The router sends the prefix to OVN's router, and reaches an instance by the address that it has."""
    routes = (SIX[0], f"{SIX[1]}\n  routes: [2001:db8:8::/56]")
    own = variant(folder, "own", routes, more=f"\nincus: {{network_address6: '{OWN}', network_nat6: false}}\n")
    lab.ok("bootstrap", own, "--yes")
    assert lab.report("bootstrap", own, "--yes")["changed"] == 0
    router = lab.ssh("node1", "incus network get overlay volatile.network.ipv6.address").strip()
    assert outside(lab, "ip", "route", "replace", "2001:db8:8::/56", "via", router).returncode == 0
    lab.ssh("node2", "sh -s default tiny tiny", given=IMAGE)
    lab.ssh("node2", "incus launch -q tiny web -s local")
    listing = "incus list web -f csv -c 6 | grep -o '2001:[0-9a-f:]*' || :"
    address = wait_for("the instance's address", lambda: lab.ssh("node2", listing).strip(), 60)
    assert outside(lab, "ping", "-c", "5", address).returncode == 0


def test_the_subnet_does_not_change_while_an_instance_uses_it(lab: Lab) -> None:
    assert f"run `{STOP}` on a host" in refused(lab, "bootstrap", "--yes")


@pytest.fixture(scope="module")
def last_run(lab: Lab, folder: Path, names: subprocess.Popen[str]) -> str:
    """Return the output of one bootstrap that returns to NAT, raises the MTU, and finds the name server dead."""
    lab.ssh("node1", f"{STOP} --force")  # the init of this small image ignores a request to shut down
    names.kill()
    names.wait()
    return lab.ok("bootstrap", variant(folder, "wide", SIX, WIDE), "--yes")


@pytest.mark.usefixtures("last_run")
def test_the_subnet_changes_back_after_its_instance_has_stopped(lab: Lab) -> None:
    assert lab.ssh("node1", "incus network get overlay ipv6.address").startswith("fd")
    assert lab.ssh("node1", "incus network get overlay ipv6.nat").strip() == "true"


def test_a_name_server_that_no_longer_answers_is_named(last_run: str) -> None:
    note = f"instances cannot resolve names, because the name server does not respond: {GATEWAYS[0]} (silence)"
    assert note in last_run


@pytest.mark.usefixtures("last_run")
def test_instances_over_cables_like_thunderbolts(lab: Lab) -> None:
    """As large packets as Incus allows; the smoke test fills them."""
    assert 'bridge.mtu: "16384"' in lab.ssh("node1", "incus network show overlay")
