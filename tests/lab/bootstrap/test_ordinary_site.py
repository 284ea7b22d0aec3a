"""A cluster at a site with German PCs, a proxy in /etc/environment, and a router that ignores pings.

The tests share one cluster, and run in this order.
"""

import json
import os
import re

import pytest
import yaml

from meshctl.roles.incus.role import HELPER_UNITS
from meshctl.roles.system import clock, unit_locale
from tests.lab.conftest import running_pcs
from tests.lab.guests import IMAGE
from tests.lab.in_lan import example
from tests.lab.steps import NODES

pytestmark = [pytest.mark.lab, pytest.mark.long]

ROUTER, GATEWAY = "lan-dhcp", "172.31.13.1"
SHORT_LIVED = {clock.SERVICE, *HELPER_UNITS}
ENVIRONMENT = f"https_proxy=http://{GATEWAY}:3128\nno_proxy=localhost,127.0.0.1\n"

# The proxy logs each request and refuses it, as most proxies do for port 8443.
PROXY = r"""use IO::Socket::INET;
my $server = IO::Socket::INET->new(LocalPort => 3128, Listen => 50, ReuseAddr => 1) or die $!;
$SIG{PIPE} = "IGNORE";
while (my $client = $server->accept) {
    open my $log, ">>", "/run/proxy.log" or die $!;
    while (<$client>) { last unless /\S/; print $log $_ if /^CONNECT/ }
    close $log;
    print $client "HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n";
}
"""
IGNORE_PINGS = "table ip pings { chain input { type filter hook input priority 0; icmp type echo-request drop; }; }\n"

# The lab's hosts share the machine's clock, so a stand-in for chronyc reports the offset.
CHRONYC = """#!/bin/sh
case $1 in
makestep) echo stepped ;;
*) echo "C0000201,192.0.2.1,3,1790000000.1,$OFFSET,0.0001,0.0001,1.0,0.0,0.1,0.01,0.001,64.0,Normal" ;;
esac
"""


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    topology = tmp_path_factory.mktemp("site") / "site.yaml"
    topology.write_text(yaml.safe_dump(example("home-lan") | {"incus": {}}))
    for lab in running_pcs(f"site{os.getpid()}", topology=str(topology)):
        lab.ssh(ROUTER, "nft -f -", given=IGNORE_PINGS)
        lab.ssh(ROUTER, "cat >/run/proxy.pl && systemd-run -q perl /run/proxy.pl", given=PROXY)
        for node in NODES:
            lab.ssh(node, "cat >>/etc/environment", given=ENVIRONMENT)
        yield lab


@pytest.fixture(scope="module")
def first_notes(site):
    """Bootstrap the cluster, and return the notes of that run."""
    return json.loads(site.ok("--output", "json", "bootstrap", site.topology, "--yes", timeout=1500))["notes"]


def test_a_router_that_ignores_pings_gets_a_note(site, first_notes):
    assert site.there("node1", f"ping -c1 -W2 {GATEWAY}").returncode == 1
    assert any(f"the gateway {GATEWAY} answers ARP but ignores pings" in note for note in first_notes)


@pytest.mark.usefixtures("first_notes")
def test_suspend_is_disabled(site):
    settings = site.ssh("node3", "systemd-analyze cat-config systemd/sleep.conf")
    assert re.findall("(?m)^AllowSuspend=(.*)", settings) == ["no"]


@pytest.mark.usefixtures("first_notes")
def test_only_images_go_through_the_proxy(site):
    source = {
        "type": "image",
        "mode": "pull",
        "protocol": "simplestreams",
        "server": "https://images.test",
        "alias": "a",
    }
    site.there("node2", f"incus query --wait -X POST -d '{json.dumps({'source': source})}' /1.0/images")
    requests = site.ssh(ROUTER, "cat /run/proxy.log")
    assert "CONNECT images.test:443" in requests
    assert ":8443" not in requests
    assert daemon_variable(site, "incus", "NO_PROXY") == "localhost,127.0.0.1,10.50.13.0/24"


def daemon_variable(site, unit, name):
    variables = site.ssh("node2", f"cat /proc/$(systemctl show -P MainPID {unit})/environ").split("\0")
    return dict(one.split("=", 1) for one in variables if one).get(name)


def steps_clock(site, unit, offset):
    """Return whether the installed script steps a clock with this offset when it runs in a service of this name."""
    site.ssh("node1", "mkdir -p /opt/fake && cat >/opt/fake/chronyc && chmod +x /opt/fake/chronyc", given=CHRONYC)
    settings = f"--unit={unit} --setenv=OFFSET={offset} --setenv=PATH=/opt/fake:/usr/bin"
    return "stepped" in site.ssh("node1", f"systemd-run -q --wait --pipe --collect {settings} {clock.STEP}")


@pytest.mark.usefixtures("first_notes")
def test_services_do_not_use_the_decimal_comma(site):
    assert daemon_variable(site, "meshctl-observer", "LANG").startswith("de_")
    assert daemon_variable(site, "meshctl-observer", "LC_ALL") == "C"
    assert site.ssh("node1", f"systemctl show -P Environment {clock.SERVICE}").split() == ["LC_ALL=C"]
    offsets = ("-0.000012345", "-120.000000000")
    assert [steps_clock(site, "meshctl-trial", offset) for offset in offsets] == [False, True]
    assert [steps_clock(site, "german-trial", offset) for offset in offsets] == [True, False]


def running_processes(site):
    """Return the main process of the guest and of each daemon, by host and name."""
    listing = "systemctl show -p Id,MainPID incus frr 'ceph-*@*' 'ovn-*' 'meshctl-*.service' --state=running"
    processes = {("node2", "guest"): json.loads(site.ssh("node1", "incus query /1.0/instances/guest/state"))["pid"]}
    for node in NODES:
        for block in site.ssh(node, listing).strip().split("\n\n"):
            unit = dict(line.split("=", 1) for line in block.splitlines())
            if unit["Id"] not in SHORT_LIVED:
                processes[node, unit["Id"]] = unit["MainPID"]
    return processes


@pytest.mark.usefixtures("first_notes")
def test_hosts_without_the_drop_ins_are_repaired_while_their_guests_run(site):
    """The hosts are put into the state in which 0.4.0 leaves them, and node2's Incus then starts with the proxy."""
    site.ssh("node1", 'sh -c "$(cat)" sh default box box', given=IMAGE)
    site.ssh("node1", "incus launch -q box guest --storage local --target node2")
    for node in NODES:
        site.ssh(node, "sed -i /no-proxy/d /etc/systemd/system/incus.service.d/meshctl.conf")
        site.ssh(node, f"rm -r {unit_locale.DIRECTORY} && systemctl daemon-reload")
    site.ssh("node2", "systemctl restart incus")
    site.ssh("node1", "timeout 60 sh -c 'until incus exec guest -- sleep 0; do sleep 1; done'")
    before = running_processes(site)

    doctor = site.call("--output", "json", "doctor", site.topology, "--timeout", "30")
    assert doctor.returncode != 0
    assert "Incus sends its requests for other members to a proxy" in doctor.stdout
    assert "cannot forward" not in doctor.stdout  # Incus 7 forwards requests directly; see test_incus_6.py.

    site.bootstrap()
    after = running_processes(site)
    assert {name for name, process in before.items() if after.get(name) != process} == {("node2", "incus.service")}
    assert steps_clock(site, "meshctl-trial", "-120.000000000")
    site.ok("doctor", site.topology, "--timeout", "30")
    assert site.bootstrap()["changed"] == 0
