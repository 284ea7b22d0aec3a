"""Hosts as routers of the uplink: what instances lose when one of the provider's routers dies, and when a host does."""

import json
import os
import re
import time
from collections.abc import Iterator, Sequence

import pytest

from tests import uplink6
from tests.lab.bootstrap.settling import wait_until_healthy
from tests.lab.conftest import Lab, running_lab
from tests.lab.guests import wait_for
from tests.lab.load import Interval, gaps, image, longest
from tests.lab.steps import NODES, others, without_power

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.alone]

PROVIDERS = ("provider1", "provider2")
OUTSIDE = "192.0.2.1"
"""Both of the provider's routers answer for it."""
PUBLIC = "198.51.100.10"
SHARED = "198.51.100.200"
SIX = "2001:db8:8:1::"
EVERY = 0.05
"""Seconds from one ping to the next."""
ANSWER = re.compile(r"^\[(\d+\.\d+)\] \d+ bytes from", re.MULTILINE)
HOSTNAME = re.compile(r"hostname: (\S+)")
OUTER_PORT = re.compile(r"Port_Binding cr-incus-net(\d+)-lr-lrp-ext")


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    file = tmp_path_factory.mktemp("uplink") / "uplink.yaml"
    file.write_text(uplink6.text())
    yield from running_lab(f"up-{os.getpid()}", topology=str(file))


@pytest.fixture(scope="module")
def routed(lab: Lab) -> Lab:
    """The cluster, an instance on each host behind NAT, and one that the world outside reaches by its own address."""
    report = lab.bootstrap()
    assert report["ok"], report["problems"]
    script = image([OUTSIDE], EVERY)
    lab.ssh("node1", "sh", given=script)
    public = ("ipv4.address=198.51.100.1/24", "ipv4.nat=false", f"ipv6.address={SIX}1/64", "ipv6.nat=false")
    make = ("incus", "network", "create", "public", "--type=ovn", "network=UPLINK", "bridge.mtu=1442")
    lab.ssh("node1", *make, *public)
    for node in NODES:
        lab.ssh(node, "incus", "launch", "-q", "load", f"on-{node}", "-s", "local", "--target", node)
        nic = f"eth0,ipv4.address={PUBLIC[:-1]}{node[-1]}"
        lab.ssh(node, *("incus", "launch", "-q", "load", f"public-{node}", "-s", "local", "-n", "public"), "-d", nic,
                "--target", node)  # fmt: skip
    for provider in PROVIDERS:
        ping(lab, provider)
    wait_for("instances to get out", lambda: all(out(lab, node) for node in NODES), 180)
    wait_for("instances to be reached", lambda: all(into(lab, one, node) for one in PROVIDERS for node in NODES), 180)
    return lab


def test_a_second_run_changes_nothing(routed: Lab) -> None:
    assert routed.bootstrap()["changed"] == 0


def test_only_what_is_in_use_is_announced(routed: Lab) -> None:
    """And it is announced by every host, with OVN's router as the next hop."""
    for provider in PROVIDERS:
        table = json.loads(routed.ssh(provider, "vtysh", "-c", "'show ip bgp json'"))["routes"]
        assert set(table) == {"198.51.100.0/24"}
        assert len(table["198.51.100.0/24"]) == len(NODES)


def test_by_ipv6_too(routed: Lab) -> None:
    """Instances are reached from the provider's routers by the addresses that they have chosen."""
    for provider in PROVIDERS:
        table = json.loads(routed.ssh(provider, "vtysh", "-c", "'show bgp ipv6 unicast json'"))["routes"]
        assert {prefix: len(paths) for prefix, paths in table.items()} == {f"{SIX}/64": len(NODES)}
    listed = json.loads(routed.ssh("node1", "incus", "query", "'/1.0/instances?recursion=2'"))
    found = [
        one["address"]
        for instance in listed if instance["name"].startswith("public-")
        for one in instance["state"]["network"]["eth0"]["addresses"] if one["address"].startswith(SIX[:-1])
    ]  # fmt: skip
    assert len(found) == len(NODES)
    for provider in PROVIDERS:
        asked = (f"ping -n -c1 -w60 {address} >/dev/null" for address in found)
        routed.ssh(provider, "sh", "-c", f"'{' && '.join(asked)}'")


def test_one_address_stands_for_instances_on_several_hosts(routed: Lab) -> None:
    """An HTTP service on each host behind one address, asked from outside: every instance gets its share."""
    balancer = ("incus", "network", "load-balancer")
    for node in NODES:
        serve = f"'mkdir -p /srv && echo {node} >/srv/index.html && httpd -p 8080 -h /srv'"
        routed.ssh(node, "incus", "exec", f"public-{node}", "-T", "--", "sh", "-c", serve)
    routed.ssh("node1", *balancer, "create", "public", SHARED)
    for node in NODES:
        routed.ssh("node1", *balancer, "backend", "add", "public", SHARED, node, f"{PUBLIC[:-1]}{node[-1]}", "8080")
    routed.ssh("node1", *balancer, "port", "add", "public", SHARED, "tcp", "80", ",".join(NODES))
    wait_for("an answer of each instance", lambda: set(served(routed)) == set(NODES), 180)


def served(lab: Lab) -> list[str]:
    """Who answers twenty requests to the shared address."""
    ask = f"for _ in range(20): print(urllib.request.urlopen('http://{SHARED}', timeout=5).read().decode())"
    return lab.there("provider1", "python3", "-", given=f"import urllib.request\n{ask}\n").stdout.split()


def test_one_of_the_providers_routers_dies_and_returns(routed: Lab) -> None:
    victim = max(PROVIDERS, key=lambda provider: asked(routed, provider))
    (other,) = set(PROVIDERS) - {victim}
    lost = Lost(routed)
    routed.ok("lab", "power-off", routed.topology, victim)
    time.sleep(8)
    problems = json.loads(routed.call("--output", "json", "verify", routed.topology).stdout)["problems"]
    assert {problem["what"] for problem in problems} == {
        f"no BGP session with {victim}{by}" for by in ("", " over IPv6")
    }
    print(f"{victim}, which the instances' packets take, dies:", lost)
    assert max(lost.out(node) for node in NODES) < 5, lost
    assert max(lost.into(other, node) for node in NODES) < 1, lost
    back = Lost(routed)
    routed.ok("lab", "power-on", routed.topology, victim)
    wait_until_healthy(routed, 180)
    ping(routed, victim)
    print(f"{victim} returns:", back)
    assert max(back.out(node) for node in NODES) < 1, back


@pytest.mark.parametrize("which", ["the host that holds the gateway", "the host that OVN's routers are on"])
def test_a_host_dies_and_returns(routed: Lab, which: str) -> None:
    victim = master(routed) if "holds" in which else chassis(routed)
    lost = Lost(routed)
    with without_power(routed, victim):
        time.sleep(15)
        print(f"{victim}, {which}, dies:", lost)
        assert max(lost.out(node) for node in others(victim)) < 15, lost
        assert max(lost.into(provider, node) for provider in PROVIDERS for node in others(victim)) < 15, lost
    wait_until_healthy(routed, 180)


class Lost:
    """The longest gap of each series of pings since this was made."""

    def __init__(self, lab: Lab) -> None:
        self._lab = lab
        self._since = time.time()

    def out(self, node: str) -> float:
        """From the instance on a host to the world outside."""
        return self._longest(out(self._lab, node))

    def into(self, provider: str, node: str) -> float:
        """From one of the provider's routers to the instance on a host."""
        return self._longest(into(self._lab, provider, node))

    def _longest(self, answers: Sequence[float]) -> float:
        """Also when there has been no answer since; the second is what asking for them takes."""
        now = time.time()
        found = gaps(answers, EVERY) + [Interval(last, now) for last in answers[-1:] if now - last > 1]
        return longest(gap for gap in found if gap.touches(Interval(self._since - 1, now)))

    def __str__(self) -> str:
        found = {f"{node} out": self.out for node in NODES}
        told = [f"{name} {ask(name.split()[0]):.2f}" for name, ask in found.items()]
        told += [f"{one} to {node} {self.into(one, node):.2f}" for one in PROVIDERS for node in NODES]
        return ", ".join(told)


def ping(lab: Lab, provider: str) -> None:
    """One of the provider's routers begins to ping the instances with public addresses."""
    for node in NODES:
        command = f"ping -n -D -i {EVERY} {PUBLIC[:-1]}{node[-1]} >/root/{node} 2>&1"
        lab.ssh(provider, "systemd-run", "-q", "sh", "-c", f"'{command}'")


def out(lab: Lab, node: str) -> list[float]:
    path = f"/var/lib/incus/storage-pools/local/containers/on-{node}/rootfs/var/ping-{OUTSIDE}"
    return answers(lab, node, path)


def into(lab: Lab, provider: str, node: str) -> list[float]:
    return answers(lab, provider, f"/root/{node}")


def answers(lab: Lab, host: str, path: str) -> list[float]:
    """Nothing while that host is off."""
    done = lab.there(host, "cat", path)
    return [float(stamp) for stamp in ANSWER.findall(done.stdout)]


def asked(lab: Lab, provider: str) -> int:
    """How many pings have come to one of the provider's routers: all of one instance take the same way."""
    names, values = lab.ssh(provider, "grep", "^Icmp:", "/proc/net/snmp").splitlines()
    return int(values.split()[names.split().index("InEchos")])


def master(lab: Lab) -> str:
    told = {node: json.loads(lab.ssh(node, "vtysh", "-c", "'show vrrp json'")) for node in NODES}
    (found,) = [node for node, routers in told.items() if routers[0]["v4"]["status"] == "Master"]
    return found


def chassis(lab: Lab) -> str:
    """Where packets from outside enter the public network: the host that has the newest router's outer port."""
    shown = lab.ssh("node1", "ovn-sbctl", "--db=unix:/run/ovn/ovnsb_db.sock", "--no-leader-only", "show")
    routers: dict[int, str] = {
        int(router): HOSTNAME.findall(chassis)[0]
        for chassis in shown.split("Chassis ")[1:]
        for router in OUTER_PORT.findall(chassis)
    }
    return routers[max(routers)]
