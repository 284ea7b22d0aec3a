"""Load the XML of an OVF descriptor (DMTF DSP0243), and select its virtual machine and deployment option."""

from dataclasses import dataclass
from xml.etree import ElementTree as ET

from .guest import SourceError

CPU, MEMORY, NIC, DISK = "3", "4", "10", "17"
"""The values of `ResourceType` in CIM_ResourceAllocationSettingData."""
DRIVES = ("14", "15", "16")
"""The resource types of floppy, CD and DVD drives."""


@dataclass(frozen=True)
class Envelope:
    """A descriptor with one virtual machine. Its tags and attributes have no namespaces."""

    root: ET.Element
    system: ET.Element
    option: str | None
    """The ID of the default deployment option, if the descriptor has any."""

    def hardware(self) -> list[ET.Element]:
        """Return the devices and settings of the first hardware section that apply to the deployment option."""
        section = next(self.root.iter("VirtualHardwareSection"), ())
        return [one for one in section if one.get("bound", "normal") == "normal" and self._applies(one)]

    def items(self, *kinds: str) -> list[ET.Element]:
        """Return the devices that have one of the resource types."""
        return [item for item in self.hardware() if field(item, "ResourceType") in kinds]

    def settings(self) -> dict[str, str]:
        """Return VMware's settings of the whole machine, with their values in lower case."""
        return {one.attrib["key"]: one.get("value", "").lower() for one in self.hardware() if "key" in one.attrib}

    def properties(self) -> dict[str, str]:
        """Return the default value of each property by its full name."""
        values = {}
        for section in self.root.iter("ProductSection"):
            for one in section.findall("Property"):
                name = ".".join(filter(None, (section.get("class"), one.get("key"), section.get("instance"))))
                values[name] = next(filter(self._applies, one.findall("Value")), one).get("value", "")
        return values

    def element(self, tag: str, key: str, value: str) -> ET.Element:
        """Return the element whose attribute `key` has the value. Raise SourceError if there is none."""
        for element in self.root.iter(tag):
            if element.get(key) == value:
                return element
        raise SourceError(f"the OVF descriptor uses the {tag.lower()} {value!r}, but does not define it")

    def _applies(self, element: ET.Element) -> bool:
        only_in = element.get("configuration", "").split()
        return not only_in or self.option in only_in


class _Builder(ET.TreeBuilder):
    """A tree builder that refuses a DTD, and with it all entity definitions."""

    def doctype(self, *_declaration: str) -> None:
        raise SourceError("the OVF descriptor has a document type declaration, which is not allowed")


def load_envelope(content: bytes) -> Envelope:
    """Parse a descriptor with exactly one virtual machine."""
    root = _parse_xml(content)
    systems = list(root.iter("VirtualSystem"))
    if not systems and root.find("Content") is not None:
        advice = "Run `ovftool OLD.ovf NEW.ova` and import the OVA, or import the disk file alone."
        raise SourceError("the descriptor has the format OVF 0.9, but meshctl reads OVF 1 and 2", advice=advice)
    if len(systems) != 1:
        advice = "Export each virtual machine separately."
        raise SourceError(f"the OVF descriptor has {len(systems)} virtual machines instead of one", advice=advice)
    path = "DeploymentOptionSection/Configuration"
    options = root.findall(f"{path}[@default='true']") or root.findall(path)
    return Envelope(root, systems[0], options[0].get("id") if options else None)


def _parse_xml(content: bytes) -> ET.Element:
    """Parse XML and drop the namespaces, which differ between versions of OVF."""
    try:
        root = ET.fromstring(content, ET.XMLParser(target=_Builder()))  # noqa: S314  (the builder refuses DTDs)
    except (ET.ParseError, ValueError, LookupError) as error:
        raise SourceError(f"the OVF descriptor is not valid XML: {error}") from error
    for element in root.iter():
        element.tag = element.tag.rpartition("}")[2]
        element.attrib = {key.rpartition("}")[2]: value for key, value in element.attrib.items()}
    return root


def field(item: ET.Element, *tags: str) -> str:
    """Return the text of the first of these child elements that has any, or ""."""
    return next(filter(None, (item.findtext(tag, "").strip() for tag in tags)), "")


def host_resource(item: ET.Element) -> tuple[str, str]:
    """Return the kind and the ID of the resource behind a device, such as ("disk", "d1") for `ovf:/disk/d1`."""
    path, _, identifier = field(item, "HostResource").rpartition("/")
    return next((kind for kind in ("file", "disk") if path.endswith(kind)), ""), identifier


def is_disk(item: ET.Element) -> bool:
    """Return whether a device is a hard disk, or another device that stores its data in a disk, such as an NVDIMM."""
    kind = field(item, "ResourceType")
    return kind == DISK or (host_resource(item)[0] == "disk" and kind not in DRIVES)


def is_tpm(item: ET.Element) -> bool:
    """Return whether a device is the TPM of VMware or oVirt."""
    return field(item, "ResourceSubType") == "vmware.vtpm" or field(item, "Type") == "tpm"
