"""Guests from other hypervisors are imported and run with their data, and a failed import leaves nothing."""

import hashlib
import json
import signal
import subprocess
import sys
import tarfile
from pathlib import Path

import jsonschema
import pytest

from meshctl.lab.image.guest import ON_HOSTS
from meshctl.lab.login import ssh_argv
from tests.fakes import guest_sources as build
from tests.lab.bootstrap.one_host import ONE_HOST
from tests.lab.conftest import ROOT
from tests.lab.guests import Guest, wait_for
from tests.lab.steps import running_cluster

pytestmark = [pytest.mark.lab, pytest.mark.long]

LINES = 20000
"""The length of the log on the source's disk. The guest would need more than an hour to write it."""
SECOND_DISK = hashlib.shake_128().digest(1 << 20) + bytes(7 << 20)
SCHEMA = json.loads((ROOT / "meshctl/cli/view/schemas/instance-import-1.json").read_text())
OBJECTS = "incus list -f csv -c n; incus storage volume list remote -f csv -c n; rbd ls incus; rbd showmapped; ls /run"

# mov si,0x7c10; mov dx,0x3f8; mov cx,8; cld; rep outsb; hlt; jmp to hlt. This writes to the serial console.
BOOT_SECTOR = (bytes.fromhex("be107c baf803 b90800 fc f36e f4 ebfd 00") + b"MBR ran\n").ljust(510, b"\0") + b"\x55\xaa"

GUEST_DISK = f"""cd "$(mktemp -d)"; tar -xf {ON_HOSTS}; qemu-img convert -O raw rootfs.img disk
mkdir data; seq {LINES} >data/log; echo exported >data/state
mkfs.ext4 -q -F -d data -E nodiscard,offset=$((67584 * 512)) disk 64M >&2
qemu-img convert -O qcow2 disk out; cat out; rm -r "$PWD"
"""
CONTAINER_BACKUP = r"""cd "$(mktemp -d)"; mkdir -p config/etc/vzdump root; cd root; mkdir bin sbin dev proc sys etc root
printf '%s\n' 'hostname: wiki.example.org' 'cores: 1' 'memory: 128' 'rootfs: local:a,size=1G' 'unprivileged: 1' \
    'net0: name=eth0,bridge=vmbr0,hwaddr=BC:24:11:00:00:01,ip=dhcp,type=veth' >../config/etc/vzdump/pct.conf
cp /bin/busybox bin/; ln -s /bin/busybox bin/sh
printf '#!/bin/sh\nexec sleep 9999\n' >sbin/init; chmod 755 sbin/init
echo precious >root/data; chown 33:34 root/data; ln root/data root/link; truncate -s 50G root/sparse
setfacl -m u:35:r root/data; setfattr -n user.colour -v blue root/data
tar cpf - --sparse --numeric-owner --acls --xattrs -C ../config ./etc/vzdump/pct.conf -C "$PWD" ./
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    topology = tmp_path_factory.mktemp("import") / "one.yaml"
    topology.write_text(ONE_HOST.replace("virtual_machines: false", "virtual_machines: true"))
    yield from running_cluster("ii", topology=str(topology))


def download(lab, script, path):
    path.write_bytes(subprocess.check_output(ssh_argv(lab.name, "node1", ["sh -e"]), input=script.encode()))
    return path


@pytest.fixture(scope="module")
def qcow2(lab):
    return download(lab, GUEST_DISK, Path(lab.topology).with_name("shop.qcow2"))


def imported(lab, source, *options):
    before = hashlib.sha256(source.read_bytes()).digest()
    report = lab.report("instance", "import", lab.topology, str(source), "--network=overlay", *options)
    jsonschema.validate(report, SCHEMA)
    assert hashlib.sha256(source.read_bytes()).digest() == before
    return report


def assert_boots_with_its_data(lab, name):
    guest = Guest.reach(lab, name)
    state = guest.state(400)
    assert (state.previous_boot, state.written >= LINES) == ("exported", True)
    guest.assert_lost_no_write(state)
    return guest


def assert_image(lab, name, content):
    assert lab.ssh("node1", f"rbd export incus/{name} - | sha256sum").split()[0] == hashlib.sha256(content).hexdigest()


def test_a_container_backup_runs_with_its_data(lab, tmp_path):
    source = build.compress(download(lab, CONTAINER_BACKUP, tmp_path / "vzdump-lxc-100.tar.zst"), "zstd")
    assert not imported(lab, source, "--dry-run")["imported"]
    imported(lab, source, "--start")
    script = "cat /root/link /sys/class/net/eth0/address; stat -c %u:%g:%h /root/data; stat -c %s /root/sparse"
    inside = lab.ssh("node1", "incus exec wiki -- sh -e", given=script)
    assert inside.split() == ["precious", "bc:24:11:00:00:01", "33:34:2", str(50 << 30)]
    assert "lease of" in lab.ssh("node1", "incus exec wiki -- busybox udhcpc -nqf -s /bin/none 2>&1")
    data = "/var/lib/incus/containers/wiki/rootfs/root/data"
    assert lab.ssh("node1", f"getfattr --only-values -n user.colour {data}") == "blue"
    assert "35:r--" in lab.ssh("node1", f"getfacl -n {data}")
    for options, message in (([], "already exists"), (["--name=copy"], "wiki already has the MAC address")):
        done = lab.call("instance", "import", lab.topology, str(source), *options)
        assert (done.returncode, message in done.stderr) == (6, True), done.stderr
    assert "hwaddr" not in imported(lab, source, "--name=copy", "--new-macs")["devices"]["eth0"]
    lab.ssh("node1", "incus delete -f wiki copy")


def test_a_qcow2_boots_with_its_data(lab, qcow2):
    imported(lab, qcow2, "--memory=256MiB", "--start")
    assert_boots_with_its_data(lab, "shop").delete()


def test_an_ova_boots_with_its_data(lab, qcow2, tmp_path):
    (second := tmp_path / "second.raw").write_bytes(SECOND_DISK)
    disks = {"a.vmdk": build.stream_optimized(qcow2), "b.vmdk": build.stream_optimized(second)}
    source = build.write_tar(tmp_path / "a.ova", build.with_manifest({"a.ovf": build.ovf(list(disks)), **disks}))
    imported(lab, source)
    assert_image(lab, "virtual-machine_mail-server.block", build.convert(qcow2, tmp_path / "a.raw").read_bytes())
    assert_image(lab, "custom_default_mail-server-disk1.block", SECOND_DISK)
    lab.ssh("node1", "incus start mail-server")
    guest = assert_boots_with_its_data(lab, "mail-server")
    assert "00:50:56:aa:bb:01" in lab.ssh("node1", "incus network list-leases overlay")
    assert lab.ssh("node1", "incus config get mail-server limits.memory") == "320MiB\n"
    guest.delete()


def test_a_vm_backup_boots_with_bios_in_a_project(lab, tmp_path):
    config = "name: old\nmemory: 128\nboot: order=scsi1\nscsi0: a\nscsi1: b\nnet0: virtio=BC:24:11:00:00:02\n"
    parts = build.vma_parts(config, {"scsi0": SECOND_DISK, "scsi1": BOOT_SECTOR.ljust(8 << 20, b"\0")})
    (source := tmp_path / "vzdump-qemu-101.vma.lzo").write_bytes(b"".join(parts))
    lab.ssh("node1", "incus project create legacy")
    imported(lab, build.compress(source, "lzop"), "--project=legacy", "--target=node1", "--start")
    wait_for(
        "the boot sector", lambda: "MBR ran" in lab.ssh("node1", "incus console old --project legacy --show-log"), 90
    )
    assert_image(lab, "custom_legacy_old-disk1.block", SECOND_DISK)
    lab.ssh("node1", "incus delete -f old --project legacy")


def test_a_source_that_fails_during_the_transfer_leaves_nothing(lab, tmp_path):
    before = lab.ssh("node1", OBJECTS)
    parts = build.vma_parts("scsi0: a\nscsi1: b\n", {"scsi0": SECOND_DISK, "scsi1": SECOND_DISK})
    (machine := tmp_path / "cut.vma").write_bytes(b"".join(parts[:-1]))
    members = {"./etc/vzdump/pct.conf": b"memory: 64\n", "./link": (tarfile.LNKTYPE, "./missing")}
    for source, message in ((machine, "truncated"), (build.write_tar(tmp_path / "bad.tar", members), "hard link")):
        done = lab.call("instance", "import", lab.topology, str(source))
        assert (done.returncode, message in done.stderr) == (1, True), done.stderr
        assert lab.ssh("node1", OBJECTS) == before


@pytest.mark.parametrize("interruption", [signal.SIGINT, signal.SIGKILL])
def test_an_interrupted_import_leaves_nothing(lab, tmp_path, interruption):
    before = lab.ssh("node1", OBJECTS)
    (source := tmp_path / "large.raw").write_bytes(b"x" * (64 << 20))
    argv = [sys.executable, "-m", "meshctl", f"--lab={lab.name}", "instance", "import", lab.topology, source]
    with subprocess.Popen(argv, cwd=ROOT, stderr=subprocess.PIPE, text=True) as process:
        assert any("16 MiB of 64 MiB" in line for line in process.stderr)
        process.send_signal(interruption)
        assert "Traceback" not in process.stderr.read()
    assert process.returncode in {130, -signal.SIGKILL}
    wait_for("the cleanup", lambda: lab.there("node1", OBJECTS).stdout == before, 120)
