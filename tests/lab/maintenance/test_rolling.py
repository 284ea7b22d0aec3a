"""Reboot one host that has a guest behind a load balancer. test_under_load.py reboots all three, under load."""

import pytest

from tests.lab.conftest import Lab
from tests.lab.guests import until, wait_for
from tests.lab.maintenance.reboots import host_flags, reboot, watchdogs
from tests.lab.network.balancers import active_backends
from tests.lab.network.lan_guests import build_image
from tests.lab.steps import boot_id

pytestmark = pytest.mark.lab


BALANCER = "203.0.113.60"
BACKENDS = {"node1": "10.20.9.201", "node2": "10.20.9.202"}


@pytest.fixture
def balancer(cluster, tmp_path):
    """Run a web guest on node1 and on node2 behind a load balancer, and delete all that afterwards."""
    build_image(tmp_path, default_route=True)
    cluster.ssh("node1", "cat >/var/tmp/small.tar", given=(tmp_path / "small.tar").read_bytes())
    manage = "incus network load-balancer"
    commands = [
        "incus image import -q /var/tmp/small.tar --alias small",
        "incus network create shop --type=ovn network=UPLINK ipv4.address=10.20.9.1/24 ipv4.nat=true ipv6.address=none",
        f"{manage} create shop {BALANCER}",
    ]
    for node, address in BACKENDS.items():
        commands.append(f"incus launch -q small on-{node} --target {node} -n shop -d eth0,ipv4.address={address}")
        commands.append(f"{manage} backend add shop {BALANCER} {node} {address}")
    commands.append(f"{manage} port add shop {BALANCER} tcp 80 {','.join(BACKENDS)}")
    cluster.ssh("node1", f"({' && '.join(commands)}) </dev/null")
    until(cluster, "node1", "test -s /run/meshctl-gateway-watch/backends", 60)
    yield
    cluster.ssh("node1", "incus delete -f on-node1 on-node2 && incus network delete shop && incus image delete small")


@pytest.mark.usefixtures("balancer")
def test_a_host_leaves_reboots_and_returns(cluster: Lab) -> None:
    before = boot_id(cluster, "node1")
    report = reboot(cluster, "--nodes", "node1")
    assert [done["host"] for done in report["rebooted"]] == ["node1"]
    assert report["remaining"] == []
    assert boot_id(cluster, "node1") != before
    assert host_flags(cluster) == {}
    assert watchdogs(cluster) == []
    assert_withdrawn_before_its_stop(cluster)
    assert cluster.bootstrap()["changed"] == 0


def assert_withdrawn_before_its_stop(lab):
    log = lab.ssh("node1", "journalctl -b -1 -o cat -u meshctl-gateway-watch -u meshctl-instances").splitlines()
    withdrawal = log.index(f"the load balancer {BALANCER}:80 sends new connections to {BACKENDS['node2']}:80")
    stops = [number for number, line in enumerate(log) if "instance-shutdown" in line and "on-node1" in line]
    assert withdrawal < stops[0]
    wait_for("both backends", lambda: active_backends(lab, "node1", BALANCER) == set(BACKENDS.values()), 180)
