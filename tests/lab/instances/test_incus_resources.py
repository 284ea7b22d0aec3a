"""Storage pools, networks, ACLs and DNS zones from one file: made, left alone by the next run, and in use."""

import os
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab.conftest import ROOT, TRIANGLE, Lab, running_lab
from tests.lab.guests import until
from tests.lab.instances.http_server import HTTP
from tests.lab.load import image

pytestmark = [pytest.mark.lab, pytest.mark.long]

RESOURCES = """
incus:
  storage:
    fast: {driver: dir, source: /srv/fast}
    scratch: {driver: btrfs, source: /dev/sdc, nodes: {node2: /dev/sdd}}
  acls:
    web: {ingress: [{action: allow, protocol: tcp, destination_port: 80}], egress: [{action: allow}]}
  zones:
    lab.example.net: {records: {www: [A 203.0.113.50]}}
  networks:
    web:
      address: 10.20.1.1/24
      acls: [web]
      zone: lab.example.net
      peers: [db]
      forwards: {203.0.113.50: 10.20.1.10, 203.0.113.51: ["tcp 8080 -> 10.20.1.10 port 80"]}
      load_balancers: {203.0.113.52: ["tcp 80 -> 10.20.1.10"]}
    db: {address: 10.20.2.1/24, uplink: none}
    lan: {type: bridge, address: 10.30.0.1/24}
    dmz: {type: physical, nic: eth4, gateway: 198.51.100.1/24, range: 198.51.100.50-198.51.100.99}
    shop: {address: 10.20.3.1/24, uplink: dmz}
"""
OWN = (
    "incus network create mine --type=ovn network=UPLINK ipv4.address=10.40.0.1/24 ipv4.nat=true ipv6.address=none "
    "</dev/null"
)
LAUNCH = "incus launch -q load www -s fast -n web -d eth0,ipv4.address=10.20.1.10 --target node2 </dev/null"


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    file = tmp_path_factory.mktemp("resources") / "resources.yaml"
    file.write_text((ROOT / TRIANGLE).read_text() + RESOURCES)
    for lab in running_lab(f"res{os.getpid()}", topology=str(file)):
        assert lab.bootstrap()["ok"]
        yield lab


def outside(lab: Lab, url: str) -> str:
    """What somebody on the uplink gets, within half a minute."""
    argv = ["ip", "netns", "exec", f"mesh.{lab.name}", "python3", "-c", HTTP, url]
    deadline = time.monotonic() + 30
    while (done := subprocess.run(argv, capture_output=True, text=True, check=False)).returncode:
        assert time.monotonic() < deadline, done.stderr
        time.sleep(1)
    return done.stdout


def test_nothing_is_left_to_do(lab: Lab) -> None:
    lab.ssh("node1", OWN)
    assert lab.call("plan", lab.topology).returncode == 0
    assert lab.bootstrap()["changed"] == 0


def test_an_instance_is_reached_by_forwards_and_load_balancers(lab: Lab) -> None:
    lab.ssh("node1", "sh", given=image([], 1))
    lab.ssh("node1", LAUNCH)
    for url in ("http://203.0.113.50", "http://203.0.113.51:8080", "http://203.0.113.52"):
        assert outside(lab, url) == "served\n"


@pytest.mark.parametrize(
    "retire",
    ["incus delete -f old", "incus stop -f old; incus config device unset old eth0 ipv4.address"],
    ids=["deleted", "stopped"],
)
def test_a_fixed_address_can_be_used_again_on_a_network_without_an_uplink(lab: Lab, retire: str) -> None:
    """Of two ports with one address, OVN uses either. The test therefore also counts the ports."""
    launch = "incus launch -q load {} -s fast -n db -d eth0,ipv4.address=10.20.2.{} --target {} </dev/null"
    lab.ssh("node1", f"{launch.format('client', 9, 'node1')} && {launch.format('old', 50, 'node2')}")
    ping = "incus exec client -- sh -c 'ip neigh flush all; ping -c1 -W1 10.20.2.50'"
    until(lab, "node1", ping, 60)
    lab.ssh("node1", f"set -e; {retire}; {launch.format('new', 50, 'node3')}")
    ports = "ovn-nbctl --no-leader-only --bare --columns=addresses list Logical_Switch_Port"
    until(lab, "node1", f"test $({ports} | grep -cw 10.20.2.50) = 1 && {ping}", 60)
    lab.ssh("node1", "incus delete -f $(incus list -f csv -c n | grep -x 'client\\|old\\|new')")
    until(lab, "node1", f"! {ports} | grep -F 10.20.2.", 60)


def test_a_changed_setting_is_all_that_is_changed(lab: Lab) -> None:
    lab.ssh("node1", "incus network set web dns.domain=own.example bridge.mtu=1300")
    lab.ssh("node1", "incus network forward delete web 203.0.113.51")
    changes = lab.call("--output", "json", "plan", lab.topology).stdout
    assert changes.count('"step": "incus_network@node1"') == 2
    assert lab.bootstrap()["ok"]
    assert (
        lab.ssh("node1", "incus network get web dns.domain; incus network get web bridge.mtu") == "own.example\n1442\n"
    )
    assert outside(lab, "http://203.0.113.51:8080") == "served\n"


def test_what_the_file_no_longer_names_is_left_and_told(lab: Lab) -> None:
    file = Path(lab.topology)
    text = file.read_text()
    try:
        file.write_text(text.replace("    lan: {type: bridge, address: 10.30.0.1/24}\n", ""))
        done = lab.call("plan", lab.topology)
    finally:
        file.write_text(text)
    assert "the network 'lan' was removed" in done.stdout
    assert "lan" in lab.ssh("node3", "incus network list -f csv -c n")
