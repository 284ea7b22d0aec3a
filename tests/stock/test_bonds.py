"""The stock host gets a bond on its management NIC. Each test starts from a new system disk, and builds no cluster."""

import re
import subprocess
import time
from contextlib import contextmanager

import yaml

from meshctl.services.network import deadman
from tests.qemu import MARKS
from tests.stock.lan import ADDRESS, IN_LAN, MAC, PORT, ROUTER, SECOND_PORT
from tests.stock.machine import create_machine, running
from tests.stock.switch import switched

pytestmark = MARKS

FIRST, SECOND = NICS = ("enp0s2", "enp0s7")
BRIDGE = "br-lan"
BOOTSTRAP = ("bootstrap", "--yes", "--accept-new-host-keys", "--only", "preflight", "nics", "nics_bond")
DESTROY = ("destroy", "--yes", "stock")
SILENT_SWITCH = "the switch does not answer LACP on the bond node1:bond0"

_LAN_NETWORK = {"networks": {"home": {"type": "lan", "gateway": f"{ROUTER}/24"}}}
_TAGGED_UPLINK = {"vlan": 20, "gateway": "203.0.113.1/24", "range": "203.0.113.10-203.0.113.20"}

_STATIC_VLAN = f"""set -e
ifdown {FIRST}
sed -i '/{FIRST}/,$d' /etc/network/interfaces
cat >>/etc/network/interfaces <<END
auto {FIRST}.10
iface {FIRST}.10 inet static
    address {ADDRESS}/24
    gateway {ROUTER}
END
ifup {FIRST}.10
"""

_NETWORKD_VLAN = f"""set -e
ifdown {FIRST}
sed -i '/{FIRST}/,$d' /etc/network/interfaces
cd /etc/systemd/network
printf '[Match]\\nPermanentMACAddress={MAC}\\n[Network]\\nVLAN={FIRST}.10\\n' >50-port.network
printf '[NetDev]\\nName={FIRST}.10\\nKind=vlan\\n[VLAN]\\nId=10\\n' >50-lan.netdev
printf '[Match]\\nName={FIRST}.10\\n[Network]\\nDHCP=ipv4\\n' >50-lan.network
systemctl enable --now systemd-networkd.service
"""


def test_bond(built):
    """With ifupdown and DHCP, the bond is built, loses members, gets the bridge, is rolled back and is removed."""
    with _machine_on_switch(built, "bond") as (machine, switch):
        _name_the_silent_switch(machine)
        _lose_the_active_member(machine)
        _add_the_bridge_and_lacp(machine, switch)
        _roll_back_the_removal(machine)
        _reboot_with_the_bridge(machine)
        _remove_and_add_below_the_bridge(machine, switch)
        _destroy(machine, FIRST)


def test_bond_vlan(built):
    """With ifupdown and a static address in a VLAN, the bond carries another VLAN, changes its mode and is removed."""
    with _machine_on_switch(built, "bond_vlan") as (machine, switch):
        _move_to_vlan(machine, switch, _STATIC_VLAN)
        _change_the_mode_below_vlans(machine)
        _reboot_with_vlans(machine)
        _destroy(machine, f"{FIRST}.10")


def test_bond_networkd(built):
    """With systemd-networkd and DHCP in a VLAN, the bond is built, rolled back, booted and removed."""
    with _machine_on_switch(built, "bond_networkd") as (machine, switch):
        _move_to_vlan(machine, switch, _NETWORKD_VLAN)
        _change_the_mode_below_vlans(machine)
        _roll_back_the_mode(machine)
        _reboot_with_vlans(machine)
        _delete_the_vlan_and_the_bond(machine)


@contextmanager
def _machine_on_switch(built, name):
    folder = create_machine(built.with_name(name), built)
    with switched(folder) as switch, running(folder, kernel_from=built, two_nics=True) as machine:
        yield machine, switch


def _name_the_silent_switch(machine):
    _write_topology(machine, "bond0", {})
    said = machine.meshctl_output(*BOOTSTRAP, status=4)
    assert SILENT_SWITCH in said
    assert f"bond: {{nics: [{FIRST}, {SECOND}], mode: active-backup}}" in said
    _assert_network(machine, "bond0", mode="802.3ad")


def _lose_the_active_member(machine):
    """Follow the advice for a switch without LACP, and pull the cable that carries the traffic."""
    _write_topology(machine, "bond0", {"mode": "active-backup"})
    machine.meshctl_output(*BOOTSTRAP)
    _assert_network(machine, "bond0", mode="active-backup")
    port, nic = (
        (PORT, FIRST)
        if machine.output("cat /sys/class/net/bond0/bonding/active_slave") == FIRST
        else (SECOND_PORT, SECOND)
    )
    with _pulled(machine, port):
        assert f"the member {nic} of the bond node1:bond0 is down" in _doctor(machine)


def _add_the_bridge_and_lacp(machine, switch):
    """Return to LACP together with a new bridge, and follow the advice for a switch that has LACP."""
    _write_topology(machine, "bond0", {}, incus=_LAN_NETWORK)
    machine.meshctl_output(*BOOTSTRAP[:-1])
    assert SILENT_SWITCH in _doctor(machine)
    switch.group_ports()
    machine.wait_for("grep -qx 2 /sys/class/net/bond0/bonding/ad_num_ports", 60)
    _assert_network(machine, BRIDGE, mode="802.3ad")
    for port in (PORT, SECOND_PORT):
        with _pulled(machine, port):
            pass
        machine.wait_for("grep -qx 2 /sys/class/net/bond0/bonding/ad_num_ports", 60)


def _roll_back_the_removal(machine):
    """Delete the key while the switch still demands LACP. It goes on forwarding for a while, and then blocks."""
    _write_topology(machine, FIRST, None, incus=_LAN_NETWORK)
    said = machine.meshctl_output(*BOOTSTRAP, status=4)
    assert "the network change was rolled back" in said
    assert "Delete that group on the switch first" in said
    _assert_network(machine, BRIDGE, mode="802.3ad")


def _reboot_with_the_bridge(machine):
    machine.reboot()
    _write_topology(machine, "bond0", {}, incus=_LAN_NETWORK)
    _assert_network(machine, BRIDGE, mode="802.3ad")
    _assert_no_change(machine)


def _remove_and_add_below_the_bridge(machine, switch):
    """Follow the advice of the rollback. The bridge, which would have the instances' ports, must stay in place."""
    switch.separate_ports()
    machine.wait_for("grep -qx 00:00:00:00:00:00 /sys/class/net/bond0/bonding/ad_partner_mac", 120)
    bridge = machine.output(f"cat /sys/class/net/{BRIDGE}/ifindex")
    _write_topology(machine, FIRST, None, incus=_LAN_NETWORK)
    machine.meshctl_output(*BOOTSTRAP)
    _assert_network(machine, BRIDGE)
    _write_topology(machine, "bond0", {"mode": "balance-alb"}, incus=_LAN_NETWORK)
    machine.meshctl_output(*BOOTSTRAP)
    _assert_network(machine, BRIDGE, mode="balance-alb")
    assert machine.output(f"cat /sys/class/net/{BRIDGE}/ifindex") == bridge


def _destroy(machine, device):
    machine.meshctl_output(*DESTROY)
    _assert_network(machine, device)
    _assert_no_files(machine)


def _move_to_vlan(machine, switch, script):
    """Configure the host as an owner would whose management network is VLAN 10."""
    machine.ssh(f"cat >/root/vlan <<'SCRIPT'\n{script}SCRIPT")
    machine.ssh("systemd-run -q --on-active=3 --timer-property=AccuracySec=1s -p KillMode=process sh /root/vlan")
    switch.tag_lan(10)
    machine.wait_for(f"ip route show default | grep -q {FIRST}.10", 300)


def _change_the_mode_below_vlans(machine):
    """Create the bond and the uplink's VLAN in one run. A new mode must then keep both VLANs and the default route."""
    _write_topology(machine, "bond0.10", {}, uplink=_TAGGED_UPLINK)
    machine.meshctl_output(*BOOTSTRAP[:-1], "wiring", "links")
    uplink = machine.output("cat /sys/class/net/bond0.20/ifindex")
    _write_topology(machine, "bond0.10", {"mode": "active-backup"}, uplink=_TAGGED_UPLINK)
    machine.meshctl_output(*BOOTSTRAP)
    _assert_network(machine, "bond0.10", mode="active-backup")
    assert machine.output("cd /sys/class/net/bond0.20; cat ifindex operstate").split() == [uplink, "up"]


def _roll_back_the_mode(machine):
    """Ask for two aggregated links from a switch without LACP, so that the bond gets no carrier."""
    _write_topology(machine, "bond0.10", {"min_links": 2}, uplink=_TAGGED_UPLINK)
    said = machine.meshctl_output(*BOOTSTRAP, status=4)
    assert "the network change was rolled back" in said
    _assert_network(machine, "bond0.10", mode="active-backup")
    _write_topology(machine, "bond0.10", {"mode": "active-backup"}, uplink=_TAGGED_UPLINK)


def _reboot_with_vlans(machine):
    machine.reboot()
    _assert_network(machine, "bond0.10", mode="active-backup")
    assert machine.output("cat /sys/class/net/bond0.20/operstate") == "up"
    _assert_no_change(machine, "wiring", "links")


def _delete_the_vlan_and_the_bond(machine):
    _write_topology(machine, "bond0.10", {"mode": "active-backup"})
    machine.meshctl_output(*BOOTSTRAP, "wiring", "links")
    _write_topology(machine, f"{FIRST}.10", None)
    machine.meshctl_output(*BOOTSTRAP)
    _assert_network(machine, f"{FIRST}.10")
    assert machine.output("ls /etc/systemd/network | grep meshctl") == "05-meshctl-lo.network"


def _write_topology(machine, management_nic, settings, *, incus=None, uplink=None):
    """Write a topology with the default deadlines for a rollback. It has no bond if `settings` is None."""
    node = {"address": ADDRESS, "management_nic": management_nic, "disks": ["/dev/disk/by-id/nvme-QEMU_NVMe_Ctrl_osd"]}
    if settings is not None:
        node["bond"] = {"nics": list(NICS), **settings}
    topology = {
        "cluster": "stock",
        "nodes": {"node1": node},
        "mesh": {"loopbacks": "10.50.98.0/24"},
        "ssh": {"identity": "key", "connect_timeout": 60},
        "timeouts": {"gate": 15, "command": 300},
        "incus": {"virtual_machines": False, **(incus or {})},
    }
    if uplink:
        topology["uplink"] = uplink
    (machine.folder / "meshctl.yaml").write_text(yaml.safe_dump(topology))
    print(f"{time.strftime('%T')} management_nic: {management_nic}, bond: {settings}", flush=True)


def _doctor(machine):
    """Return the output of `doctor`, which also reports that the host has no cluster."""
    return machine.meshctl_output("doctor", "--timeout", "60", status=4)


@contextmanager
def _pulled(machine, port):
    """Pull a cable for the duration of the block, and check that the host answers through the other one."""
    machine.set_link(port, up=False)
    subprocess.run([*IN_LAN, "ping", "-q", "-c", "5", "-i", "0.2", "-w", "10", ADDRESS], check=True)
    yield
    machine.set_link(port, up=True)


def _assert_network(machine, device, *, mode=None):
    """Check that this device alone has the host's address, and that the bond has this mode or does not exist."""
    holders, route, mac, pending, *state = machine.wait_for(
        f"ip -o -4 address show to {ADDRESS} | tr -s ' ' | cut -d ' ' -f 2 | xargs; "
        "ip -4 route show default | grep -m 1 via || exit; "
        f"cat /sys/class/net/{device}/address; test -e {deadman.PENDING}; echo $?; "
        "cat /sys/class/net/bond0/bonding/mode /sys/class/net/bond0/bonding/slaves 2>/dev/null; true",
        60,
    ).splitlines()
    assert holders == device
    assert route.startswith(f"default via {ROUTER} dev {device} "), route
    assert (mac, pending) == (MAC, "1")
    if mode is None:
        assert not state, state
    else:
        assert (state[0].split()[0], sorted(state[1].split())) == (mode, list(NICS)), state


def _assert_no_change(machine, *roles):
    output = machine.meshctl_output("--output", "json", *BOOTSTRAP, *roles)
    assert set(re.findall(r'"changed": ?([0-9]+)', output)) == {"0"}


def _assert_no_files(machine):
    assert machine.output("find /etc/network /etc/systemd/network /usr/local/lib -name '*meshctl*'") == ""
