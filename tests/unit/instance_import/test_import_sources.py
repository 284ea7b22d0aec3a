"""Every supported source yields its exact data, and damaged or unsafe sources are refused."""

import gzip
import hashlib
import struct
import subprocess
import tarfile
import zipfile

import pytest

from meshctl.operations.instance_import.guest import MIB, Nic, SourceError
from meshctl.operations.instance_import.ovf import parse_descriptor
from meshctl.operations.instance_import.receiver import extract
from meshctl.operations.instance_import.sources import open_source
from tests.fakes import guest_sources as build

pytestmark = pytest.mark.needs("qemu-img", "zstd", "lzop")

NOISE = hashlib.shake_128().digest(300_032)
DATA = bytes(510) + b"\x55\xaa" + NOISE + bytes(4 * MIB) + NOISE
CONTAINER = {
    "./etc/vzdump/pct.conf": b"hostname: ct\ncores: 2\nmemory: 128\nrootfs: local:a,size=2G\nfeatures: nesting=1\n"
    b"mp0: local:b,mp=/srv,backup=1,size=1G\nmp1: /tank,mp=/media\nunprivileged: 1\n"
    b"net0: name=lan0,hwaddr=BC:24:11:00:00:01,ip=dhcp\n[snapshot]\nmemory: 64\n"
}


@pytest.fixture
def raw(tmp_path):
    (tmp_path / "disk.raw").write_bytes(DATA)
    return tmp_path / "disk.raw"


def digest(data):
    return hashlib.sha256(data).hexdigest()


def read(path):
    """Return the guest and the checksum of each disk."""
    with open_source(path, lambda *_: None) as guest:
        if guest.verify:
            guest.verify()
        disks = [bytearray(size) for size in guest.disks]
        for disk, offset, data in guest.blocks():
            disks[disk][offset : offset + len(data)] = data
    return guest, [digest(disk) for disk in disks]


def refused(path, message):
    with pytest.raises(SourceError, match=message) as caught:
        read(path)
    return caught.value


VMDKS = ("monolithicSparse", "monolithicFlat", "twoGbMaxExtentSparse", "twoGbMaxExtentFlat", "streamOptimized")


@pytest.mark.parametrize(
    ("suffix", "option"),
    [
        ("raw", "-q"),
        ("qcow2", "-c"),
        ("qcow2", "-ocompat=0.10"),
        ("qcow2", "-opreallocation=metadata"),
        *(("vmdk", f"-osubformat={one}") for one in VMDKS),
    ],
)
def test_a_disk_is_read_exactly_and_stays_unchanged(raw, suffix, option):
    path = build.convert(raw, raw.with_name(f"my disk,1.{suffix}"), option)
    before = digest(path.read_bytes())
    guest, disks = read(path)
    assert (guest.firmware, disks, digest(path.read_bytes())) == ("bios", [digest(DATA)], before)


@pytest.mark.parametrize(
    ("suffix", "option"), [("qcow2", "-q"), ("qcow2", "-c"), ("vmdk", "-q"), ("vmdk", "-osubformat=streamOptimized")]
)
@pytest.mark.parametrize("missing", [200_000, 50_000])
def test_a_truncated_disk_is_refused(raw, suffix, option, missing):
    path = build.convert(raw, raw.with_suffix(f".{suffix}"), option)
    path.write_bytes(path.read_bytes().rstrip(b"\0")[:-missing])
    refused(path, "damaged|truncated")


def test_an_efi_system_partition_selects_uefi(raw):
    raw.write_bytes(DATA[:450] + b"\xef" + DATA[451:])
    assert read(raw)[0].firmware == "uefi"


@pytest.mark.parametrize(
    ("command", "name", "message"),
    [
        ("qemu-img create -f qcow2 -b disk.raw -F raw a", "a", "backing file"),
        ("qemu-img convert -O qcow2 -o data_file=data disk.raw a", "a", "external data file"),
        ("qemu-img convert -O vmdk disk.raw b; qemu-img create -f vmdk -b b -F vmdk a", "a", "backing file"),
        ("qemu-img convert -O vdi disk.raw a.img", "a.img", "format vdi"),
        ("xz -0 disk.raw", "disk.raw.xz", "compressed"),
    ],
)
def test_the_advised_conversion_gives_a_usable_source(raw, command, name, message):
    subprocess.run(["sh", "-ec", command], cwd=raw.parent, check=True)
    advice = refused(raw.with_name(name), message).advice
    subprocess.run(["sh", "-ec", advice.split("`")[1]], cwd=raw.parent, check=True)
    assert read(raw.with_name(advice.split()[-1].rstrip(".")))[1] == [digest(DATA)]


@pytest.mark.parametrize("extent", ["../disk.raw", "{raw}", "link"])
def test_an_extent_must_stay_in_its_directory(raw, extent):
    (directory := raw.with_name("vm")).mkdir()
    (directory / "link").symlink_to(raw)
    (directory / "a.vmdk").write_text(f'createType="vmfs"\nRW 8 VMFS "{extent.format(raw=raw)}"\n')
    refused(directory / "a.vmdk", "outside its directory")


def test_a_sparse_vmdk_cannot_redirect_to_other_files(raw):
    content = bytearray(build.stream_optimized(raw))
    struct.pack_into("<Q", content, 12, 0)
    raw.write_bytes(content)
    refused(raw, "external extent")


@pytest.mark.parametrize(("subformat", "part"), [("Sparse", "a-s001.vmdk"), ("Flat", "a-f001.vmdk")])
def test_one_part_of_a_split_disk_is_refused(raw, subformat, part):
    build.convert(raw, raw.with_name("a.vmdk"), f"-osubformat=twoGbMaxExtent{subformat}")
    refused(raw.with_name(part), "only one part")


def test_an_appliance_with_two_disks_is_read_packed_and_unpacked(raw):
    disks = {"a 1.vmdk": build.stream_optimized(raw), "b.img.gz": gzip.compress(NOISE)}
    files = build.with_manifest({"a.ovf": build.ovf(["a%201.vmdk", "b.img.gz"]), **disks})
    for name, content in files.items():
        raw.with_name(name).write_bytes(content)
    for path in (build.write_tar(raw.with_name("a.ova"), files), raw.with_name("a.ovf")):
        guest, sums = read(path)
        assert sums == [digest(DATA), digest(NOISE)]
        assert (guest.cpus, guest.memory, guest.firmware) == (1, 320 * MIB, "uefi")
        assert guest.nics == (Nic("eth0", "00:50:56:aa:bb:01"),)


def test_a_qcow2_is_read_inside_an_ova(raw):
    files = {"a.ovf": build.ovf(["a"]), "a": build.convert(raw, raw.with_suffix(".qcow2")).read_bytes()}
    assert read(build.write_tar(raw.with_name("a.ova"), files))[1] == [digest(DATA)]


def test_a_chunked_disk_is_joined(tmp_path):
    descriptor = build.ovf(["a.img"], attributes=f'ovf:size="{len(NOISE)}" ovf:chunkSize="200000"')
    files = {"a.ovf": descriptor, "a.img.000000000": NOISE[:200_000], "a.img.000000001": NOISE[200_000:]}
    assert read(build.write_tar(tmp_path / "a.ova", build.with_manifest(files)))[1] == [digest(NOISE)]


@pytest.mark.parametrize(
    ("changed", "message"),
    [
        ({"a.img": NOISE[::-1]}, "does not match its SHA256"),
        ({"../x": b""}, "outside"),
        ({"a.img": (tarfile.SYMTYPE, "other")}, "not a plain file"),
        ({"a.img": b'createType="vmfs"\nRW 8 VMFS "other"\n'}, "other files"),
        ({"a.ovf": build.ovf(["../a.img"])}, "outside"),
        ({"a.ovf": build.ovf(["b.img"])}, "does not contain"),
        ({"a.ovf": b'<!DOCTYPE a [<!ENTITY b "c">]><a>&b;</a>'}, "document type"),
        ({"a.ovf": b"<a"}, "not valid XML"),
    ],
)
def test_a_bad_ova_is_refused(tmp_path, changed, message):
    files = build.with_manifest({"a.ovf": build.ovf(["a.img"]), "a.img": NOISE})
    refused(build.write_tar(tmp_path / "a.ova", files | changed), message)


def test_virtualbox_keeps_firmware_and_addresses_in_its_own_section():
    machine = """<vbox:Machine><Hardware><Firmware type="EFI"/><Network>
    <Adapter slot="0" enabled="true" MACAddress="080027AB12CD"/><Adapter slot="1" MACAddress="080027000000"/>
    </Network></Hardware></vbox:Machine>"""
    hardware = build.item(4, VirtualQuantity=2048, AllocationUnits="MegaBytes") + build.item(10)
    found = parse_descriptor(build.ovf(["a"], hardware, machine))
    assert (found.firmware, found.memory, found.nics) == ("uefi", 2048 * MIB, (Nic("eth0", "08:00:27:ab:12:cd"),))


@pytest.mark.parametrize("program", ["zstd", "lzop", "gzip"])
def test_a_vm_backup_yields_the_boot_disk_first(tmp_path, program):
    config = (
        "bios: ovmf\nboot: order=ide2;virtio0\ncores: 2\nsockets: 2\nmemory: 1024\nefidisk0: a,pre-enrolled-keys=1\n"
        "ide2: none,media=cdrom\nscsi0: b\nscsi1: c,backup=0\nvirtio0: d\nnet0: e1000=BC:24:11:00:00:02,bridge=vmbr0\n"
    )
    path = tmp_path / "backup"
    path.write_bytes(b"".join(build.vma_parts(config, {"efidisk0": b"vars", "scsi0": NOISE, "virtio0": DATA})))
    guest, disks = read(build.compress(path, program))
    assert disks == [digest(DATA), digest(NOISE)]
    assert (guest.cpus, guest.memory, guest.firmware) == (4, 1024 * MIB, "uefi-secure")
    assert (guest.nics[0].mac, guest.notes[0]) == ("bc:24:11:00:00:02", "these disks are not in the backup: scsi1")
    path.write_bytes(path.read_bytes()[:-3])
    refused(path, "damaged")


def test_a_vm_backup_that_ends_between_extents_is_refused(raw):
    raw.write_bytes(b"".join(build.vma_parts("scsi0: a\n", {"scsi0": DATA})[:-1]))
    refused(raw, "truncated")


def test_a_container_is_extracted_without_devices(tmp_path):
    members = {**CONTAINER, "./data": NOISE, "./run": (tarfile.SYMTYPE, "/run"), "./node": (tarfile.BLKTYPE, "")}
    path = build.compress(build.write_tar(tmp_path / "a", members), "lzop")
    (root := tmp_path / "root").mkdir()
    with open_source(path, lambda *_: None) as guest:
        extract(root, list(guest.excluded), guest.blocks())
    assert sorted(one.name for one in root.iterdir()) == ["data", "run"]
    assert (root / "data").read_bytes() == NOISE
    assert (guest.disks, guest.memory, guest.nics) == ((3 << 30,), 128 * MIB, (Nic("lan0", "bc:24:11:00:00:01"),))
    assert "the mount point /media is not in the backup" in guest.notes


@pytest.mark.parametrize(
    "members",
    [
        {"./a/../../x": b""},
        {"/x": b""},
        {".": (tarfile.SYMTYPE, "..")},
        {"a": (tarfile.SYMTYPE, ".."), "./a/x": b""},
        {"a": (tarfile.LNKTYPE, "../x")},
        {"a": (tarfile.SYMTYPE, ".."), "b": (tarfile.LNKTYPE, "a/x")},
        {"a": (tarfile.SYMTYPE, ".."), "b": (tarfile.LNKTYPE, "a"), "b/x": b""},
    ],
)
def test_no_path_leaves_a_container(tmp_path, members):
    refused(build.write_tar(tmp_path / "a.tar", CONTAINER | members), "outside its directory")


@pytest.mark.parametrize("length", [1024, 5000])
def test_a_truncated_container_is_refused(tmp_path, length):
    path = build.write_tar(tmp_path / "a.tar", {**CONTAINER, "data": NOISE})
    path.write_bytes(path.read_bytes()[:length])
    refused(path, "truncated|unexpected end")


def test_a_zip_archive_is_recognised_by_its_content(tmp_path):
    with zipfile.ZipFile(tmp_path / "a.ova", "w") as archive:
        archive.writestr("a.ovf", build.ovf(["a.img"]))
    assert refused(tmp_path / "a.ova", "is a ZIP archive").advice.startswith("Unpack it")


@pytest.mark.parametrize(("name", "message"), [("a.pxar", "Backup Server"), ("a.qcow2", "is not a qcow2")])
def test_other_files_are_not_taken_for_raw_disks(tmp_path, name, message):
    (tmp_path / name).write_text("<html>Not found</html>")
    refused(tmp_path / name, message)
