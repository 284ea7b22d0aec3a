"""Name the sections, devices and settings of an OVF descriptor that are not carried over."""

from collections.abc import Iterator
from xml.etree import ElementTree as ET

from . import notes
from .ovf_xml import DISK, DRIVES, NIC, Envelope, field, host_resource, is_disk, is_tpm

_SILENT = r"""
    # These sections are read, or only describe the appliance or its place in vSphere.
    Info | Name | Description | References | Strings | VirtualSystem(Collection)? | Machine
    | (Disk|Network|DeploymentOption|OperatingSystem|VirtualHardware|Product|BootOrder|IpAssignment)Section
    | (Annotation|Eula|Startup|Storage|StorageGroup)Section
    # These fields of a device are read or only describe it.
    | .*/(Address(OnParent)?|MACAddress|AllocationUnits|AutomaticAllocation|BusNumber|Caption|Connection|Description)
    | .*/(ElementName|HostResource|InstanceID|Parent|Resource(Sub)?Type|VirtualQuantity(Units)?|CoresPerSocket)
    | .*/(StorageGroup|Reservation=0|Weight=0|Limit=-1)
    # These settings of VMware are read, or concern its tools, its console and its virtual mainboard.
    | firmware | uuid | nvram | bootOptions\.efiSecureBootEnabled | uefi\.secureBoot\.enabled
    | (tools|vmware\.tools|powerOpInfo|time\.synchronize|isolation|log|migrate|vmotion|svga|pciBridge\d+)\..*
    | (cpu|memory)Hot(Add|Remove)Enabled | .*\.pciSlotNumber | hpet0\.present | motherboardLayout
    | virtualHW\.productCompatibility | cpuAllocation\.shares\.(shares|level=normal)
    | .*/(slotInfo\..*|connectable\..*|wakeOnLanEnabled|upt\w+|ehciEnabled|autoConnectDevices|backing\.writeThrough)
    | .*/(useAutoDetect|use3dRenderer|numDisplays|\w+SizeInKB|sharesLevel=normal)
    # These values switch a feature of VMware off.
    | (nestedHV|vPMC|sev|sevSnp|tdx|fixedPassthruHotPlug|flags\.(vbs|vvtd))Enabled=false
    | virtual(ICH7M|SMC)Present=false | sgxInfo\.(epcSize=0|flcMode) | simultaneousThreads=1
    | .*/(enable3DSupport|enableMPTSupport|allowUnrestrictedCommunication|backing\.exclusive|guestReadOnly)=false
    # These parts of VirtualBox's section are read, concern its console, or are searched for _VIRTUALBOX_FEATURES.
    | VirtualBox/(Info|Description|Groups|Hardware|MediaRegistry|StorageControllers|ExtraData|Platform|CPU|Memory)
    | VirtualBox/(Firmware|BIOS|Boot|Chipset|Paravirt|HPET|RTC|TrustedPlatformModule|Network|USB|USBController|UART)
    | VirtualBox/(LPT|SharedFolders|HostPci|IO|HID|Display|RemoteDisplay|VideoCapture|Recording|AudioAdapter)
    | VirtualBox/(Clipboard|DragAndDrop|Frontend|EmulatedUSB|Guest|GuestProperties|Autostart)
"""
_TOPICS = {
    r".*/(Limit|Reservation|Weight|sharesLevel|storageIOAllocation\..*|executionCap|BandwidthGroup)": notes.LIMITS,
    r"ResourceAllocationSection | (cpu|memory)Allocation\..*": notes.LIMITS,
    "VirtualBox/(UART.port|LPT.port|SharedFolder|DeviceFilter|HostPci.device)": notes.HOST_DEVICES,
    "VirtualBox/Forwarding": "the port forwardings in {} are not imported; add `forwards` to the instance's network",
    "VirtualBox/(InternalNetwork|HostOnly.*)": "the guest was on an isolated network: {}; choose one with --network",
}
_VIRTUALBOX_FEATURES = {
    "UART port": "UART/Port[@enabled='true']",
    "LPT port": "LPT/Port[@enabled='true']",
    "SharedFolder": "SharedFolder",
    "DeviceFilter": "DeviceFilter",
    "HostPci device": "HostPci//Device",
    "executionCap": "CPU[@executionCap]",
    "BandwidthGroup": "BandwidthGroup",
    "NestedHWVirt": "NestedHWVirt[@enabled='true']",
    "accelerate3D": "Display[@accelerate3D='true']",
    "cable=false": "Adapter[@enabled='true'][@cable='false']",
    "Forwarding": "Adapter[@enabled='true']/NAT/Forwarding",
    "InternalNetwork": "Adapter[@enabled='true']/InternalNetwork",
    "HostOnlyInterface": "Adapter[@enabled='true']/HostOnlyInterface",
    "HostOnlyNetwork": "Adapter[@enabled='true']/HostOnlyNetwork",
}
"""The path of each feature in VirtualBox's own section, by the name that it has in a note."""
_ORDINARY_TYPES = {"3", "4", "5", "6", NIC, *DRIVES, "20", "23", "24", "35"}
"""The resource types of CPUs, memory, controllers, NICs, drives, the display, and VirtualBox's sound card."""


def descriptor_notes(envelope: Envelope) -> Iterator[str]:
    """Yield the notes about everything in the descriptor that the reader does not use."""
    if _boots_from_network(envelope.system):
        yield notes.NETWORK_BOOT
    yield from _variant_notes(envelope)
    yield from _storage_notes(envelope)
    nics = (item for item in envelope.items(NIC) if field(item, "AutomaticAllocation") in {"false", "0"})
    yield from notes.list_note(notes.DISCONNECTED, map(_label, nics))
    yield from notes.list_note(notes.HOST_DEVICES, map(_label, filter(_is_foreign, _devices(envelope))))
    yield from notes.list_note(
        "the guest does not receive these OVF properties: {}; set its login and address on its console, or, if it "
        "uses cloud-init, set cloud-init.user-data and add a disk with source=cloud-init:config",
        envelope.properties(),
    )
    yield from notes.setting_notes([*_settings(envelope), *_virtualbox_settings(envelope.system)], _SILENT, _TOPICS)


def _devices(envelope: Envelope) -> list[ET.Element]:
    return [one for one in envelope.hardware() if one.tag.endswith("Item")]


def _label(item: ET.Element) -> str:
    """Return the name under which the owner finds a device in the descriptor."""
    name = field(item, "ElementName", "Caption", "ResourceSubType", "Device")
    return name or f"item {field(item, 'InstanceID', 'InstanceId') or '?'} of type {field(item, 'ResourceType') or '?'}"


def _is_foreign(item: ET.Element) -> bool:
    """Return whether the instance has no counterpart of a device."""
    subtype = field(item, "ResourceSubType").lower()
    if is_disk(item) or is_tpm(item) or subtype.startswith(("vmware.vmci", "vmware.soundcard")):
        return False
    if subtype in {"vmware.cdrom.atapi", "vmware.cdrom.passthrough", "vmware.floppy.device"}:
        return field(item, "AutomaticAllocation") == "true"
    return field(item, "ResourceType") not in _ORDINARY_TYPES or subtype == "sriovethernetcard"


def _boots_from_network(system: ET.Element) -> bool:
    virtualbox = sorted(system.findall("Machine/Hardware/Boot/Order"), key=lambda one: one.get("position", ""))
    order = [one.get("type", "") for one in system.findall("BootOrderSection")]
    order += [one.get("device", "").lower() for one in virtualbox]
    return next((kind for kind in order if kind.endswith("disk") or "net" in kind), "disk") not in {"disk", "harddisk"}


def _variant_notes(envelope: Envelope) -> Iterator[str]:
    options = (one.get("id", "") for one in envelope.root.findall("DeploymentOptionSection/Configuration"))
    yield from notes.list_note(
        "the default deployment option is imported, and not these: {}; change the size with --cpus and --memory",
        (one for one in options if one != envelope.option),
    )
    if envelope.system.findall("VirtualHardwareSection")[1:]:
        yield "only the first VirtualHardwareSection is imported; to use another, delete the earlier ones"


def _storage_notes(envelope: Envelope) -> Iterator[str]:
    devices, files = _devices(envelope), {one.get("id"): one.get("href") for one in envelope.root.iter("File")}
    disks = {one.get("diskId", ""): one.get("fileRef", "") for one in envelope.root.iter("Disk")}
    resources = [host_resource(item) for item in devices if not is_disk(item)]
    media = (files.get(disks.get(key, key) if kind == "disk" else key) or key for kind, key in resources if kind)
    yield from notes.list_note(notes.MEDIA, media)
    used = {host_resource(item)[1] for item in devices}
    yield from notes.list_note(
        "these disks are not attached to the machine and are not imported: {}; import such a file by itself",
        (files.get(file) or key for key, file in disks.items() if used.isdisjoint({key, file} - {""})),
    )
    yield from notes.list_note(
        "these devices become ordinary disks: {}; correct their paths in the guest",
        (_label(item) for item in devices if is_disk(item) and field(item, "ResourceType") not in {DISK, "31"}),
    )


def _settings(envelope: Envelope) -> Iterator[notes.Setting]:
    """Yield the sections, the settings of the machine, and the fields of each device that has no note as a whole."""
    for parent in (envelope.root, *envelope.root.iter("VirtualSystemCollection"), envelope.system):
        yield from ((section.tag, "") for section in parent)
    for one in envelope.hardware():
        if not one.tag.endswith("Item") and one.tag != "System":
            yield _setting(one)
    for item in _devices(envelope):
        if not (_is_foreign(item) or is_tpm(item)):
            yield from ((f"{_label(item)}/{name}", value) for name, value in map(_setting, item))


def _setting(element: ET.Element) -> notes.Setting:
    """Return the name and value of a plain element, or of VMware's `Config` with its attributes `key` and `value`."""
    return element.get("key", element.tag), element.get("value", element.text or "")


def _virtualbox_settings(system: ET.Element) -> Iterator[notes.Setting]:
    names = [one.tag for path in ("Machine/*", "Machine/Hardware/*") for one in system.findall(path)]
    names += [name for name, path in _VIRTUALBOX_FEATURES.items() if system.findall(f"Machine//{path}")]
    extras = (one.get("name", "") for one in system.findall("Machine/ExtraData/ExtraDataItem"))
    names += [name for name in extras if name.startswith("VBoxInternal")]
    return ((f"VirtualBox/{name}", "") for name in names)
