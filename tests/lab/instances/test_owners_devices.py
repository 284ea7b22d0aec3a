"""Each renderer's own tool accepts meshctl's files beside the owner's bonds, VLANs and bridges."""

import os
import subprocess

import pytest

from tests.lab.conftest import running_lab
from tests.lab.guests import wait_for
from tests.lab.in_lan import example, write
from tests.lab.network.own_networks import INSTALL, OWN, reboot

pytestmark = [pytest.mark.lab, pytest.mark.long]

# The first lines of both files have the form that the installers of Debian and Ubuntu write.
INTERFACES = """\
source interfaces.d/*
auto lo
iface lo inet loopback
allow-hotplug eth0
iface eth0 inet dhcp

auto bond-sw
iface bond-sw inet manual
    bond-slaves eno1 eno2
auto vlan4011
iface vlan4011 inet manual
    vlan-raw-device eth0
auto eth0.200
iface eth0.200 inet manual
"""
NETPLAN = """\
network:
  version: 2
  ethernets:
    eth0: {dhcp4: true, match: {macaddress: "52:54:00:12:34:56"}, set-name: eth0}
    eno1: {}
    eno2: {}
  bonds:
    bond-sw: {interfaces: [eno1, eno2], parameters: {mode: 802.3ad}}
  vlans:
    vlan4011: {id: 4011, link: eth0}
    eth0.200: {id: 200, link: eth0}
"""
TRIANGLE = example("triangle")
CASES = {
    "uplink-in-a-vlan-of-their-bond": ({"nic": "bond-sw", "vlan": 1020}, "bond-sw.1020"),
    "uplink-bridge-on-their-bond": ({"nic": "bond-sw", "bridge": "br-up"}, "br-up"),
    "uplink-on-their-vlan": ({"nic": "eth0.200"}, "eth0.200"),
    "uplink-in-a-vlan-of-management": ({"nic": "eth0", "vlan": 300}, "eth0.300"),
}
CASES = {name: (TRIANGLE | {"uplink": TRIANGLE["uplink"] | keys}, word) for name, (keys, word) in CASES.items()} | {
    "segment-on-their-vlan": (example("switched") | {"segment": {"nic": "vlan4011"}}, "192.168.17.1"),
    "segment-in-a-vlan-of-management": (example("switched") | {"segment": {"nic": "eth0", "vlan": 40}}, "eth0.40"),
    "bonded": (example("bonded"), "bond0"),
}
TOOLS = {
    "ifupdown": ("node1", "ifup -avn --force -i etc/network/interfaces; find . -path '*if-up.d/*' -exec sh -nv {} +"),
    "netplan": ("node2", "netplan generate --root-dir $PWD; cat run/systemd/network/*"),
    "ifupdown2": ("node3", "cd etc/network; ifquery -a -i $PWD/interfaces; ifup -a -s -i $PWD/interfaces"),
}

BRIDGES = {
    "node1": "auto br9\niface br9 inet manual\n pre-up ip link add br9 type bridge; ip link set eth1 master br9 up\n",
    "node2": "    eth1: {}\n  bridges:\n    br9: {interfaces: [eth1]}\n",
    "node3": "auto br9\niface br9\n bridge-ports eth1\n bridge-stp off\n",
}
NETWORKD = r"""cd /etc/systemd/network
printf '[NetDev]\nName=br9\nKind=bridge\n' >20-br9.netdev
printf '[Match]\nName=br9\n[Route]\nDestination=198.51.100.0/24\n' >20-br9.network
printf '[Match]\nName=eth1\n[Network]\nBridge=br9\n' >20-eth1.network
"""
SWITCHED = example("switched")
SWITCHED["nodes"]["node4"] = {"address": "172.31.6.14"}


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    """Four bare hosts, one for each renderer, on which the owner has put eth1 into the bridge br9."""
    topology = write(tmp_path_factory.mktemp("owners") / "my.yaml", SWITCHED)
    for lab in running_lab(f"owners{os.getpid()}", "--image", "bare", topology=topology):
        for node, (package, path, text) in OWN.items():
            own = text.format(address=f"{SWITCHED['nodes'][node]['address']}/24") + BRIDGES[node]
            lab.ssh(node, f"[ -e {path} ] || sh -c '{INSTALL}' sh {package} {path}", given=own)
        lab.ssh("node4", "sh -s", given=NETWORKD)
        reboot(lab, *SWITCHED["nodes"])
        yield lab


@pytest.mark.parametrize("renderer", TOOLS)
@pytest.mark.parametrize("case", CASES)
def test_the_tool_accepts_both_files(lab, tmp_path, case, renderer):
    (content, word), (node, tool) = CASES[case], TOOLS[renderer]
    topology = write(tmp_path / "my.yaml", content | {"mesh": content["mesh"] | {"renderer": renderer}})
    lab.ok("render", topology, "--out", str(tmp_path / "out"))
    root = tmp_path / "out/node1"
    own = root / ("etc/netplan/50-cloud-init.yaml" if renderer == "netplan" else "etc/network/interfaces")
    own.touch(0o600)
    own.write_text(NETPLAN if renderer == "netplan" else INTERFACES)
    archive = subprocess.run(["tar", "-cC", root, "etc"], capture_output=True, check=True).stdout
    shown = lab.ssh(node, f"set -e; exec 2>&1; cd $(mktemp -d); tar -x; {tool}", given=archive)
    assert word in shown
    assert "warning" not in shown.lower()


def test_the_mesh_runs_on_the_owners_bridge_also_after_a_reboot(lab):
    write(lab.topology, SWITCHED | {"segment": {"nic": "br9"}})
    links = ("bootstrap", lab.topology, "--yes", "--only", "nics", "wiring", "system", "links")
    lab.ok(*links)
    reboot(lab, *SWITCHED["nodes"])
    pings = "for n in 1 2 3; do ping -c1 -W1 192.168.17.$n || exit; done"
    wait_for("all addresses", lambda: lab.there("node4", pings).returncode == 0, 30)
    assert "198.51.100.0/24 dev br9" in lab.ssh("node4", "ip route")
    assert lab.report(*links)["changed"] == 0
