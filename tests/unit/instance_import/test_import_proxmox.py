"""Each setting of a Proxmox VE guest is carried over or named in a note, and a plain guest gets no note."""

import pytest

from meshctl.operations.instance_import.guest import Nic
from meshctl.operations.instance_import.sources import open_source
from tests.fakes import guest_sources as build

MAC = "bc:24:11:00:00:01"
NET = f"net0: virtio={MAC.upper()},bridge=vmbr0,firewall=1"
UUID = "0a0b0c0d-0000-4000-8000-000000000001"
MACHINE = f"""#a description
agent: 0
balloon: 0
boot: order=ide2;scsi0;net0
cores: 2
cpu: x86-64-v2-AES
ide2: none,media=cdrom
machine: q35
memory: 1024
meta: creation-qemu=9.0.2,ctime=1
{NET}
numa: 0
onboot: 1
ostype: l26
scsi0: tank:vm-7-disk-0,discard=on,iothread=1,size=4G
scsihw: virtio-scsi-single
serial0: socket
smbios1: uuid={UUID}
vmgenid: {UUID}
"""
VETH = f"net0: name=eth0,bridge=vmbr0,firewall=1,hwaddr={MAC},type=veth"
CONTAINER = f"arch: amd64\n{VETH},ip=dhcp\nostype: debian\nrootfs: tank:a,size=1G\nswap: 512\nunprivileged: 1\n"
RULES = "[OPTIONS]\nenable: 1\n\n[RULES]\nIN SSH(ACCEPT)\n"


def read(path):
    with open_source(path, lambda *_: None) as guest:
        return guest


@pytest.fixture
def machine(tmp_path):
    def backup(lines="", firewall="", drives=("scsi0",)):
        parts = build.vma_parts(MACHINE + lines, dict.fromkeys(drives, b"data"), firewall)
        (tmp_path / "a.vma").write_bytes(b"".join(parts))
        return read(tmp_path / "a.vma")

    return backup


@pytest.fixture
def container(tmp_path):
    def backup(lines="", firewall=""):
        files = {"./etc/vzdump/pct.conf": (CONTAINER + lines).encode(), "./etc/vzdump/pct.fw": firewall.encode()}
        return read(build.write_tar(tmp_path / "a.tar", files))

    return backup


def test_a_plain_guest_gets_no_note(machine, container):
    assert machine().notes == container().notes == ()
    assert (machine().windows, machine().tpm) == (False, False)


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        ("args: -fw_cfg name=opt/a,string=SECRET", "QEMU arguments in args"),
        ("serial0: /dev/ttyS1\nhostpci0: 01:00\nusb1: host=1-2", "not imported: serial0, hostpci0, usb1; add"),
        ("future-key: SECRET\namd-sev: type=std", "settings are not imported: future-key, amd-sev;"),
        (f"{NET},future=SECRET,mtu=9000", "settings are not imported: net0.future, net0.mtu;"),
        (f"cpulimit: 1.5\n{NET},rate=10\nscsi0: a,mbps_wr=5", "not imported: net0.rate, scsi0.mbps_wr, cpulimit; set"),
        (f"{NET},link_down=1", "were disconnected and are connected now: net0.link_down"),
        ("scsi0: a,ro=1", "scsi0.ro"),
        ("cpu: host,flags=+aes", "not imported: cpu;"),
        ("smbios1: base64=1,serial=SECRET==\nscsi0: a,serial=1", "identifiers change: scsi0.serial, smbios1.serial;"),
        ("ide2: local:iso/live.iso,media=cdrom", "media are not imported: local:iso/live.iso in ide2"),
        ("boot: order=net0;scsi0", "tries the network before its disk"),
        ("boot: ncd\nbootdisk: scsi0", "tries the network before its disk"),
        ("bios: ovmf\nefidisk0: a", "UEFI variables"),
        ("agent: 1", "source=agent:config"),
        ("boot: order=hostpci0;scsi0", "boots from hostpci0, but the instance from scsi0"),
        ("boot: order=ide2", "boots from ide2, but the instance from scsi0"),
        ("localtime: 1", "clock as UTC"),
        ("arch: aarch64", "another architecture"),
        ("scsihw: pvscsi", "replace the hardware of scsi0; before the export, check"),
    ],
)
def test_a_setting_of_a_machine_is_named_without_its_value(machine, lines, expected):
    (note,) = machine(lines).notes
    assert expected in note
    assert "SECRET" not in note


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        ("entrypoint: /app --token SECRET", "the command in entrypoint is not imported"),
        ("env: TOKEN=SECRET\nlxc.environment.runtime: A=SECRET", "variables in env, lxc.environment.runtime"),
        (f"{VETH},host-managed=1", "from outside: net0.host-managed"),
        (f"{VETH},ip6=2001:db8::5/64", "static address 2001:db8::5/64"),
        ("features: fuse=1\nlxc.mount.entry = /a b none bind", "not imported: features.fuse, lxc.mount.entry;"),
        ("cpulimit: 2\nswap: 4096", "not imported: swap, cpulimit; set"),
        ("hookscript: local:a\nfuture: SECRET\nrootfs: a,ro=1", "not imported: rootfs.ro, hookscript, future;"),
    ],
)
def test_a_setting_of_a_container_is_named_without_its_value(container, lines, expected):
    (note,) = container(lines).notes
    assert expected in note
    assert "SECRET" not in note


def test_a_nic_keeps_its_bridge_and_vlan(machine, container):
    for guest in (machine(f"{NET},tag=60"), container(f"{VETH},trunks=60")):
        assert guest.nics == (Nic("eth0", MAC, "vmbr0", "60"),)
        assert "eth0 was on vmbr0 with VLAN 60" in guest.notes[0]


def test_only_enabled_firewall_rules_get_a_note(machine, container):
    for backup in (machine, container):
        assert "firewall rules are not imported" in backup(firewall=RULES).notes[0]
        assert backup(firewall=RULES.replace("enable: 1", "enable: 0")).notes == ()


def test_cloud_init_is_named_with_the_address_but_not_the_password(machine):
    lines = "ide2: tank:vm-7-cloudinit,media=cdrom\nciuser: a\ncipassword: SECRET\nipconfig0: ip=192.0.2.9/24"
    (note,) = machine(lines).notes
    assert "not imported: ide2, ciuser, cipassword, ipconfig0 (ip=192.0.2.9/24);" in note
    assert "SECRET" not in note


def test_windows_on_sata_is_marked_and_warned(machine):
    lines = f"ostype: win11\nboot: order=sata0\nsata0: a\nnet0: e1000={MAC}\ntpmstate0: a,version=v2.0"
    guest = machine(lines, drives=("sata0", "scsi0"))
    drivers, tpm, uuid = guest.notes
    assert (guest.windows, guest.tpm) == (True, True)
    assert "sata0, net0; before the export, install the VirtIO drivers in Windows" in drivers
    assert "recovery key" in tpm
    assert f"volatile.uuid={UUID}" in uuid


def test_a_missing_boot_disk_is_named(machine):
    notes = machine("scsi1: a", drives=("scsi1",)).notes
    assert "the boot disk scsi0 is missing, so scsi1 becomes the root disk" in notes[1]


def test_a_virtio_block_disk_is_named(machine):
    assert "virtio0; to keep that driver" in machine("virtio0: a", drives=("scsi0", "virtio0")).notes[-1]


def test_nesting_and_the_start_order_are_carried_over(container):
    first, second = (dict(container(f"features: nesting=1\nstartup: order={n},up=30").options) for n in (1, 2))
    assert (first["security.nesting"], first["boot.autostart.delay"]) == ("true", "30")
    assert int(first["boot.autostart.priority"]) > int(second["boot.autostart.priority"])
