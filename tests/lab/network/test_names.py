"""Hosts keep their names, with capitals and domain, and may be reached by DNS names."""

import json
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from meshctl.topology import load
from tests.lab.advice import doctor
from tests.lab.conftest import Lab, running_lab

pytestmark = [pytest.mark.lab, pytest.mark.long]

TOPOLOGY = """\
cluster: attic
nodes:
  Tank: {address: tank.home.arpa, disks: [/dev/sdb]}
  PVE2: {address: pve2.home.arpa, disks: [/dev/sdb]}
  nas: {address: nas.home.arpa, disks: [/dev/sdb]}
cables:
  - Tank:enp1s0f0 <-> PVE2:enp1s0f1
  - PVE2:enp1s0f0 <-> nas:enp1s0f1
  - nas:enp1s0f0 <-> Tank:enp1s0f1
mesh: {loopbacks: 10.50.1.0/24, links: 192.168.11.0/24}
"""
# As Debian's installer leaves it; `hostname -f` has the domain from there.
NAMED = "echo {0} >/etc/hostname; hostname {0}; printf '127.0.1.1\\t{1}.home.arpa\\t{1}\\n' >>/etc/hosts"


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    """Three hosts with names of their own; the last one's has its domain in it."""
    file = tmp_path_factory.mktemp("names") / "attic.yaml"
    file.write_text(TOPOLOGY)
    for lab in running_lab("attic", topology=str(file)):
        for name in ("Tank", "PVE2", "nas"):
            lab.ssh(name, NAMED.format(f"{name}.home.arpa" if name == "nas" else name, name))
        yield lab


def test_discover_keeps_names_and_pins_nics(lab: Lab, tmp_path: Path) -> None:
    hosts = json.loads(lab.ok("--output", "json", "lab", "status", lab.topology))["labs"][0]["hosts"]
    addresses = [f"--host={host['management'].split('/')[0]}" for host in hosts]
    lab.ok("discover", *addresses, f"--out={tmp_path}/found.yaml")
    found = load(tmp_path / "found.yaml")
    assert {node.name for node in found.nodes} == {"Tank", "PVE2", "nas"}
    assert all(plug.mac for node in found.nodes for plug in node.plugs)


def test_a_proxmox_host_is_neither_renamed_nor_changed(lab: Lab) -> None:
    look = "hostname; cat /etc/hosts; ls /etc/systemd/network /etc/sysctl.d"
    before = lab.ssh("nas", f"mkdir /usr/share/pve-manager; {look}")
    try:
        refused = lab.call("bootstrap", lab.topology, "--yes")
        assert refused.returncode == 6
        assert "the host runs Proxmox VE" in refused.stdout + refused.stderr
        assert lab.ssh("nas", look) == before
    finally:
        lab.ssh("nas", "rmdir /usr/share/pve-manager")


def test_a_cluster_of_hosts_with_names_of_their_own(lab: Lab) -> None:
    lab.ok("bootstrap", lab.topology, "--yes")
    for name in ("Tank", "PVE2", "nas"):
        assert lab.ssh(name, "hostname; hostname -f").split() == [name, f"{name}.home.arpa"]
    again = lab.report("bootstrap", lab.topology, "--yes")
    assert (again["ok"], again["changed"]) == (True, 0)
    assert "Tank" in lab.ssh("nas", "incus cluster list -f csv; ceph osd tree")
    assert "healthy" in lab.ok("status", lab.topology, "--timeout=60")


def test_a_nic_with_another_name_is_found_again(lab: Lab, tmp_path: Path) -> None:
    """As a new kernel does it, whose driver tells the port's name."""
    rename = "ip link set {0} down; ip link set {0} name {1}; ip link set {1} up"
    lab.ssh("nas", rename.format("enp1s0f1", "enp1s0f1np1"))
    refused = lab.call("--output", "json", "bootstrap", lab.topology, "--yes")
    [problem] = [one for one in json.loads(refused.stdout)["problems"] if "is now named" in one["what"]]
    [line] = re.findall(r"`- ([^`]+)`", problem["advice"])
    [renamed] = [one for one in doctor(lab, 60)["problems"] if "has been renamed" in one["what"]]
    assert (renamed["layer"], renamed["what"]) == ("links", "the NIC enp1s0f1 has been renamed to enp1s0f1np1")
    assert f"`- {line}`" in renamed["advice"]
    corrected = tmp_path / "attic.yaml"
    corrected.write_text(TOPOLOGY.replace("PVE2:enp1s0f0 <-> nas:enp1s0f1", " <-> ".join(line.split(" <-> ")[::-1])))
    assert "enp1s0f1np1" in corrected.read_text()
    # Without the tunnels: the lab carries them by the former name. The firewall knows NICs by name, too.
    lab.ok("bootstrap", str(corrected), "--yes", "--only", "nics", "wiring", "system", "links", "firewall", "frr")
