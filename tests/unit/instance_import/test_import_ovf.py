"""Each section, device and setting of an OVF descriptor is carried over or named in a note."""

import pytest

from meshctl.operations.instance_import.guest import Nic, SourceError
from meshctl.operations.instance_import.ovf import parse_descriptor
from meshctl.operations.instance_import.sources import open_source
from tests.fakes.guest_sources import VMWARE, item, ovf, write_tar

MAC = "02:00:00:00:00:0a"


def config(key, value):
    return f'<vmw:Config vmw:key="{key}" vmw:value="{value}"/>'


def virtualbox(hardware):
    return f"<vbox:Machine><Hardware>{hardware}</Hardware></vbox:Machine>"


def descriptor(hardware="", sections="", disk='ovf:fileRef="f1"', attached=None):
    """Return a machine with the disk `a`. The disk d1 has the file `b`, and exists if `attached` is a device."""
    if "OperatingSystemSection" not in sections:
        sections += '<OperatingSystemSection vmw:osType="debian12_64Guest"/>'
    content = ovf(["a"], (attached or "") + hardware, sections).decode()
    content = content.replace("</References>", '<File ovf:id="f1" ovf:href="b"/></References>')
    second = "" if attached is None else f'<Disk ovf:diskId="d1" {disk}/>'
    return content.replace("</DiskSection>", f"{second}</DiskSection>").encode()


def parse(*args, **options):
    return parse_descriptor(descriptor(*args, **options))


def files(found):
    return [disk.file for disk in found.disks]


SECOND = item(17, HostResource="ovf:/disk/d1", InstanceID=9)


def test_a_plain_guest_gets_no_note():
    devices = item(6, ResourceSubType="lsilogic") + item(1, ResourceSubType="vmware.vmci") + item(24)
    devices += item(15, ResourceSubType="vmware.cdrom.atapi", AutomaticAllocation="false")
    settings = config("nestedHVEnabled", "false") + config("tools.syncTimeWithHost", "true")
    found = parse(VMWARE + devices + settings)
    assert (found.notes, found.windows, found.tpm) == ((), False, False)
    adapter = '<Network><Adapter enabled="true"><DisabledModes><InternalNetwork/></DisabledModes></Adapter></Network>'
    assert parse(item(35), virtualbox(f'{adapter}<UART><Port enabled="false"/></UART>')).notes == ()


@pytest.mark.parametrize(
    ("hardware", "sections", "expected"),
    [
        (item(15, HostResource="ovf:/file/f1"), "", "media are not imported: b;"),
        (item(21, ElementName="Serial 1") + item(99, InstanceID=7), "", "imported: Serial 1, item 7 of type 99;"),
        (item(10, ResourceSubType="SriovEthernetCard"), "", "host devices are not imported: SriovEthernetCard"),
        (item(10, ElementName="WAN", AutomaticAllocation="false"), "", "connected now: WAN;"),
        (item(10, ElementName="WAN", PortVID=60), "", "settings are not imported: WAN/PortVID;"),
        (item(3, ElementName="CPU", VirtualQuantity=1, Limit=500), "", "reservations are not imported: CPU/Limit;"),
        (config("nestedHVEnabled", "true") + config("future", "SECRET"), "", "imported: nestedHVEnabled, future;"),
        (config("firmware", "efi") + config("nvram", "ovf:/file/f1"), "", "UEFI variables"),
        ("", "<FutureSection>SECRET</FutureSection>", "settings are not imported: FutureSection;"),
        ("", '<ProductSection><Property ovf:key="pw" ovf:value="SECRET"/></ProductSection>', "OVF properties: pw;"),
        ("", '<vmw:BootOrderSection vmw:type="net"/>', "tries the network"),
        ("", "<VirtualHardwareSection/>", "only the first VirtualHardwareSection"),
        ("", '<OperatingSystemSection vmw:osType="rhel9_64Guest"/>', "virtio_scsi in the initramfs"),
        ("", '<OperatingSystemSection vmw:osType="darwin19_64Guest"/>', "check that the guest has their drivers"),
        ("", virtualbox("<SharedFolders><SharedFolder/></SharedFolders>"), "imported: VirtualBox/SharedFolder;"),
        (
            "",
            virtualbox('<Network><Adapter enabled="true"><InternalNetwork/></Adapter></Network>'),
            "isolated",
        ),
        ("", virtualbox("<Future/>"), "settings are not imported: VirtualBox/Future;"),
    ],
)
def test_a_setting_is_named_without_its_value(hardware, sections, expected):
    (note,) = parse(hardware, sections).notes
    assert expected in note
    assert "SECRET" not in note


def test_the_boot_order_selects_the_root_disk():
    assert files(parse(attached=SECOND)) == ["a", "b"]
    order = '<vmw:BootOrderSection vmw:instanceId="9" vmw:type="disk"/><vmw:BootOrderSection vmw:type="net"/>'
    found = parse(sections=order, attached=SECOND)
    assert (files(found), found.notes) == (["b", "a"], ())


def test_disks_are_ordered_by_their_position():
    disks = (item(17, HostResource=f"ovf:/file/f{n}", Parent=3, AddressOnParent=1 - n) for n in range(2))
    content = ovf([], "".join(disks)).replace(
        b"</References>", b'<File id="f0" href="a"/><File id="f1" href="b"/></References>'
    )
    assert files(parse_descriptor(content)) == ["b", "a"]


def test_ovirt_keeps_its_boot_disk_and_mac_address():
    found = parse(item(10, MACAddress=MAC), disk='ovf:fileRef="f1" ovf:boot="true"', attached=SECOND)
    assert (files(found), found.nics) == (["b", "a"], (Nic("eth0", MAC),))


def test_nics_are_ordered_by_their_position_and_keep_their_network():
    nics = item(10, AddressOnParent=10, Connection="LAN") + item(10, AddressOnParent=9, Connection="WAN", Address=MAC)
    assert parse(nics).nics == (Nic("eth0", MAC, "WAN"), Nic("eth1", "", "LAN"))


def test_an_nvdimm_becomes_a_disk():
    found = parse(attached=item(20, HostResource="ovf:/disk/d1", ElementName="NVDIMM 1"))
    assert files(found) == ["a", "b"]
    assert "ordinary disks: NVDIMM 1" in found.notes[0]


def test_a_disk_without_a_device_is_named():
    assert "not attached to the machine and are not imported: b;" in parse(attached="").notes[0]


def test_other_deployment_options_are_named():
    options = '<DeploymentOptionSection><Configuration id="s"/><Configuration id="l"/></DeploymentOptionSection>'
    found = parse_descriptor(descriptor().replace(b"<DiskSection>", f"{options}<DiskSection>".encode()))
    assert "and not these: l;" in found.notes[0]


def test_a_capacity_can_be_a_property():
    blank = {"disk": 'ovf:capacity="${db.size}" ovf:capacityAllocationUnits="byte * 2^30"', "attached": SECOND}
    section = '<ProductSection ovf:class="db"><Property ovf:key="size" ovf:value="4"/></ProductSection>'
    assert parse(sections=section, **blank).disks[1].capacity == 4 << 30
    with pytest.raises(SourceError, match=r"d1 is the property db\.size"):
        parse(**blank)


@pytest.mark.parametrize(
    "section",
    [
        '<OperatingSystemSection ovf:id="1" vmw:osType="windows11_64Guest"/>',
        '<OperatingSystemSection ovf:id="1"><vbox:OSType>Windows11_64</vbox:OSType></OperatingSystemSection>',
        '<OperatingSystemSection ovf:id="103"/>',
    ],
)
@pytest.mark.needs("qemu-img")
def test_windows_and_its_tpm_are_recognised(tmp_path, section):
    content = ovf(["a.img"], item(1, ResourceSubType="vmware.vtpm"), section)
    with open_source(write_tar(tmp_path / "a.ova", {"a.ovf": content, "a.img": bytes(512)}), lambda *_: None) as guest:
        drivers, tpm, uuid = guest.notes
    assert (guest.windows, guest.tpm) == (True, True)
    assert ("drivers in Windows" in drivers, "recovery key" in tpm, "volatile.uuid" in uuid) == (True, True, True)


def test_version_0_9_is_named_as_the_cause():
    with pytest.raises(SourceError, match=r"OVF 0\.9") as caught:
        parse_descriptor(b'<Envelope version="0.9"><Content/></Envelope>')
    assert "ovftool" in caught.value.advice


def test_a_disk_item_without_a_file_is_a_blank_disk():
    found = parse(item(17, VirtualQuantity=64, AllocationUnits="bytes * 1024 * 1024"))
    assert found.disks[1].capacity == 64 << 20
