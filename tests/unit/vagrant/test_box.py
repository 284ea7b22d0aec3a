"""The recipe of the box, its installation, and the topologies for its machines."""

import json
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from meshctl.lab.image.recipe import STACK
from meshctl.lab.releases import RELEASES
from meshctl.services.apt.distributions import BACKPORTED_INCUS, SUPPORTED
from meshctl.topology import loads
from meshctl.topology.present_risks import unaccepted_risks
from tests.vagrant import box
from tests.vagrant.box import Box

ROOT = Path(__file__).parents[3]


def test_the_box_has_what_hosts_need_and_a_kernel() -> None:
    made = Box()
    release = next(one for one in SUPPORTED if one.codename == RELEASES[made.release].codename)
    assert RELEASES[made.release].incus == BACKPORTED_INCUS
    assert {*release.packages, *STACK, "linux-image-amd64", "openssh-server", "sudo"} <= set(made.packages)
    assert made.metadata() == {"provider": "libvirt", "format": "qcow2", "virtual_size": 10}
    assert f'libvirt.kernel = "/var/lib/libvirt/boot/meshctl/{made.hash}/vmlinuz"' in made.vagrantfile()
    assert "root=LABEL=mesh-root" in made.vagrantfile()
    assert f"LABEL={box.LABEL} / ext4" in dict(made.files)["etc/fstab"]


def test_the_hash_follows_the_recipe() -> None:
    made = Box()
    assert made.hash == Box().hash
    others = [replace(made, packages=("x",)), replace(made, command_line="quiet"), replace(made, files=())]
    assert len({made.hash, *(other.hash for other in others)}) == 4


def test_the_recipe_is_printed(capsys: pytest.CaptureFixture[str]) -> None:
    assert box.main(["--recipe"]) == 0
    recipe = json.loads(capsys.readouterr().out)
    assert recipe["hash"] == Box().hash
    assert "://" not in json.dumps(recipe), "packages come from this machine's own apt sources"


def test_only_the_first_nic_is_configured_by_the_box() -> None:
    networks = [name for name in box.FILES if name.endswith(".network")]
    assert networks == ["etc/systemd/network/80-box.network"]
    assert "Name=eth0\n" in box.FILES[networks[0]]


def test_disks_are_given_their_letters_again_in_order(tmp_path: Path) -> None:
    """The files are a stage set for sysfs; its directory lists the disks in another order than they are bound."""
    written = tmp_path / "written"
    driver = tmp_path / "sys/bus/scsi/drivers/sd"
    driver.mkdir(parents=True)
    for disk in ("0:0:0:2", "0:0:0:0", "0:0:0:1"):
        (driver / disk).touch()
    for name in ("bind", "unbind"):
        (driver / name).symlink_to(written)
    (tmp_path / "dev/disk/by-label").mkdir(parents=True)
    (tmp_path / f"dev/disk/by-label/{box.LABEL}").touch()
    script = box.FILES[box.LETTERS].replace("/sys/", f"{tmp_path}/sys/")
    script = script.replace("/dev/", f"{tmp_path}/dev/").replace(">unbind", ">>unbind").replace(">bind", ">>bind")
    done = subprocess.run(
        ["sh", "-e", "-c", f"udevadm() {{ :; }}\n{script}"], capture_output=True, text=True, check=False, timeout=20
    )
    assert (done.returncode, done.stderr) == (0, "")
    assert written.read_text().split() == ["0:0:0:0", "0:0:0:1", "0:0:0:2"] * 2


def test_the_initramfs_activates_no_logical_volume(tmp_path: Path) -> None:
    rules = tmp_path / "usr/lib/udev/rules.d"
    rules.mkdir(parents=True)
    for name in ("60-block.rules", "69-lvm.rules"):
        (rules / name).touch()

    def hook(*words: str) -> list[str]:
        argv = ["sh", "-ec", box.FILES[box.NO_LVM], "hook", *words]
        subprocess.run(argv, check=True, env={"DESTDIR": str(tmp_path)}, timeout=20)
        return sorted(path.name for path in rules.iterdir())

    assert hook("prereqs") == ["60-block.rules", "69-lvm.rules"]
    assert hook() == ["60-block.rules"]


@pytest.mark.parametrize("script", ["vagrant/isolated", "vagrant/build-box"])
def test_scripts_are_executable_and_parse(script: str) -> None:
    path = ROOT / script
    assert path.stat().st_mode & 0o111
    assert subprocess.run(["bash", "-n", str(path)], check=False).returncode == 0


def test_a_new_box_replaces_the_earlier_one_for_all_users_but_leaves_its_kernel(tmp_path: Path) -> None:
    for name in ("old", "new"):
        (tmp_path / name).mkdir(mode=0o700)
        for file in (*box.BOOT_FILES, box.FILE):
            (tmp_path / name / file).touch(mode=0o600)
        box.publish(tmp_path / name)
    assert (tmp_path / box.CURRENT).readlink() == Path("new")
    assert sorted(file.name for file in (tmp_path / "old").iterdir()) == ["initrd.img", "vmlinuz"]
    assert [path.stat().st_mode & 0o777 for path in (tmp_path, tmp_path / "new")] == [0o755, 0o755]
    assert [file.stat().st_mode & 0o777 for file in (tmp_path / "new").iterdir()] == [0o644] * 3


@pytest.mark.parametrize(
    "name", ["topologies/triangle", "topologies/bonded", "topologies/five", "vagrant/mapper", "vagrant/rented"]
)
def test_the_topologies_have_no_risk_also_with_the_timeouts_for_emulation(name: str) -> None:
    source = ROOT / f"{name}.yaml"
    for addition in ("", (ROOT / "vagrant/emulated.yaml").read_text()):
        assert unaccepted_risks(loads(source.read_text() + addition, source)) == []
