"""Build the files that VMware, VirtualBox and Proxmox VE export."""

import hashlib
import io
import struct
import subprocess
import tarfile

_ENVELOPE = """<?xml version="1.0" encoding="UTF-8"?>
<Envelope xmlns="http://schemas.dmtf.org/ovf/envelope/1" xmlns:ovf="http://schemas.dmtf.org/ovf/envelope/1"
 xmlns:rasd="urn:rasd" xmlns:vmw="http://www.vmware.com/schema/ovf" xmlns:vbox="http://www.virtualbox.org/ovf/machine">
<References>{files}</References><DiskSection>{disks}</DiskSection>
<VirtualSystem ovf:id="mail server"><VirtualHardwareSection>{items}</VirtualHardwareSection>{machine}</VirtualSystem>
</Envelope>"""


def item(kind, **values):
    fields = "".join(f"<rasd:{key}>{value}</rasd:{key}>" for key, value in {**values, "ResourceType": kind}.items())
    return f"<Item>{fields}</Item>"


VMWARE = (
    item(3, VirtualQuantity=1)
    + item(4, VirtualQuantity=320, AllocationUnits="byte * 2^20")
    + item(10, Address="00:50:56:AA:BB:01")
    + '<vmw:Config ovf:required="false" vmw:key="firmware" vmw:value="efi"/>'
)


def ovf(names, hardware=VMWARE, machine="", attributes=""):
    numbers = range(len(names))
    return _ENVELOPE.format(
        files="".join(f'<File ovf:id="f{n}" ovf:href="{names[n]}" {attributes}/>' for n in numbers),
        disks="".join(f'<Disk ovf:diskId="d{n}" ovf:fileRef="f{n}"/>' for n in numbers),
        items="".join(item(17, HostResource=f"ovf:/disk/d{n}") for n in numbers) + hardware,
        machine=machine,
    ).encode()


def with_manifest(files):
    lines = (f"SHA256({name})= {hashlib.sha256(content).hexdigest()}\n" for name, content in files.items())
    return {**files, "a.mf": "".join(lines).encode()}


def write_tar(path, members):
    """Write an archive. Each member is the content of a file, or a pair of a tar type and a link target."""
    with tarfile.open(path, "w") as archive:
        for name, content in members.items():
            member = tarfile.TarInfo(name)
            if isinstance(content, bytes):
                member.size = len(content)
            else:
                member.type, member.linkname = content
            archive.addfile(member, io.BytesIO(content) if member.size else None)
    return path


def convert(source, target, *options):
    subprocess.run(["qemu-img", "convert", "-O", target.suffix[1:], *options, source, target], check=True)
    return target


def stream_optimized(source):
    """Return a stream-optimized VMDK whose valid header is in a footer, as VMware and VirtualBox write it."""
    data = convert(source, source.with_suffix(".vmdk"), "-o", "subformat=streamOptimized").read_bytes()
    footer = struct.pack("<QII496x", 1, 0, 3) + data[:512] + bytes(512)
    return data[:56] + b"\xff" * 8 + data[64:] + footer


def compress(path, program):
    path.write_bytes(subprocess.check_output([program, "-c"], input=path.read_bytes()))
    return path


def vma_parts(config, drives, firewall=""):
    """Return the header and the extents of a VMA archive, in which the clusters of the drives alternate."""
    header = bytearray(12289)

    def blob(content):
        header.extend(struct.pack("<H", len(content)) + content)
        return len(header) - 12288 - 2 - len(content)

    struct.pack_into(">I1020xI", header, 2044, blob(b"qemu-server.conf\0"), blob(config.encode()))
    if firewall:
        struct.pack_into(">I", header, 2048, blob(b"qemu-server.fw\0"))
        struct.pack_into(">I", header, 3072, blob(firewall.encode()))
    clusters = []
    for device, (name, data) in enumerate(drives.items(), 1):
        struct.pack_into(">I4xQ", header, 4096 + 32 * device, blob(f"drive-{name}\0".encode()), len(data))
        clusters += [(at >> 16, device, data[at : at + 65536].ljust(65536, b"\0")) for at in range(0, len(data), 65536)]
    header += bytes(-len(header) % 512)
    struct.pack_into(">4sI16s24xIII", header, 0, b"VMA\0", 1, b"u" * 16, 12288, len(header) - 12288, len(header))
    header[32:48] = hashlib.md5(header, usedforsecurity=False).digest()
    clusters.sort()
    return [bytes(header), *(_extent(clusters[at : at + 59]) for at in range(0, len(clusters), 59))]


def _extent(clusters):
    header, stored = bytearray(512), []
    for index, (number, device, data) in enumerate(clusters):
        blocks = {bit: block for bit in range(16) if (block := data[bit * 4096 : bit * 4096 + 4096]) != bytes(4096)}
        struct.pack_into(">HxBI", header, 40 + 8 * index, sum(1 << bit for bit in blocks), device, number)
        stored += blocks.values()
    struct.pack_into(">4s2xH16s", header, 0, b"VMAE", len(stored), b"u" * 16)
    header[24:40] = hashlib.md5(header, usedforsecurity=False).digest()
    return b"".join([header, *stored])
