"""Write the USB image and the directory for network boot. Both contain the same installer and packages."""

import secrets
import shutil
from collections.abc import Callable
from pathlib import Path
from tempfile import TemporaryDirectory

from meshctl.installer import components, cpio, repository
from meshctl.installer.archive import Archive, cache_directory
from meshctl.installer.programs import run
from meshctl.topology import Topology

IMAGE, NETBOOT = "installer.iso", "netboot"

_BOOT = "debian-installer/amd64"
_MENU = f"{_BOOT}/grub/grub.cfg"
"""The path of the boot menu, which is built into Debian's signed GRUB."""


def boot_menu(cluster: str, console: str | None, label: str | None) -> str:
    """Return the GRUB menu for the image with this volume label, or for network boot if `label` is None."""
    find = f"    search --no-floppy --label --set=root {label}\n" if label else ""
    packages = "" if label else f" /{_BOOT}/packages.cpio"
    return f"""set timeout=5
if search --no-floppy --file --set=installed /EFI/debian/meshctl; then
    menuentry 'Start the installed system' {{
        set root=$installed
        chainloader /EFI/debian/grubx64.efi
    }}
fi
menuentry 'Install a host of {cluster}' --hotkey=i {{
{find}    linux /{_BOOT}/linux --- quiet{f" console={console}" if console else ""}
    initrd /{_BOOT}/initrd{packages}
}}
"""


def build(
    topology: Topology,
    overlay: cpio.Entries,
    out: Path,
    *,
    offline: bool,
    console: str | None,
    udebs: Path | None,
    report: Callable[[str], None],
) -> None:
    """Download the installer and the packages, and write both media to the private directory `out`."""
    archive = Archive(cache_directory() / "packages")
    with TemporaryDirectory(dir=out) as name:
        work = Path(name)
        report("Downloading the Debian installer")
        repository.prepare_archive(archive, topology, offline=offline)
        names = repository.package_names(archive, topology, offline=offline)
        installer = components.unpack_installer(archive, work / "installer")
        present = components.built_in(installer)
        if udebs:
            files = components.from_directory(udebs, present)
        else:
            files = components.from_mirror(cache_directory() / "components", topology.packages, present)
        report(f"Downloading {len(names)} packages")
        repository.write(work / "cdrom", archive.download(names))
        report("Writing the image")
        added = {f"meshctl/udebs/{file.name}": (0o644, file) for file in files}
        write(installer, {**overlay, **added}, work / "cdrom", out, cluster=topology.cluster, console=console)


def write(installer: Path, overlay: cpio.Entries, cdrom: Path, out: Path, *, cluster: str, console: str | None) -> None:
    """Write both media from the installer's files and the repository in `cdrom`, to which boot files are added."""
    label = f"MESHCTL_{secrets.token_hex(4).upper()}"
    boot = out / NETBOOT / _BOOT
    (boot / "grub").mkdir(parents=True)
    shutil.copyfile(installer / "linux", boot / "linux")
    with (boot / "initrd").open("wb") as stream:
        stream.write((installer / "initrd.gz").read_bytes())
        cpio.append(stream, {**overlay, "meshctl/label": (0o644, label.encode())})
    packages = {f"cdrom/{name}": (0o644, file) for name, file in repository.files_in(cdrom).items()}
    shutil.copytree(boot, cdrom / _BOOT)
    (cdrom / _MENU).write_text(boot_menu(cluster, console, label))
    _write_iso(installer, cdrom, label, out / IMAGE)
    with (boot / "packages.cpio").open("wb") as stream:
        cpio.append(stream, packages)
    for name in ("bootnetx64.efi", "grubx64.efi"):
        shutil.copyfile(installer / name, out / NETBOOT / name)
    (out / NETBOOT / _MENU).write_text(boot_menu(cluster, console, None))


def _write_iso(installer: Path, cdrom: Path, label: str, image: Path) -> None:
    """Write an ISO image with an EFI system partition, so that it boots both as a disk and as a CD."""
    with TemporaryDirectory(dir=image.parent) as name:
        work = Path(name)
        for path, file in (
            ("EFI/BOOT/BOOTX64.EFI", installer / "bootnetx64.efi"),
            ("EFI/BOOT/grubx64.efi", installer / "grubx64.efi"),
            (_MENU, cdrom / _MENU),
        ):
            (work / path).parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(file, work / path)
        run("mformat", "-i", "efi.img", "-C", "-T", "32768", "-h", "64", "-s", "32", "::", cwd=work)
        run("mcopy", "-i", "efi.img", "-s", "EFI", "debian-installer", "::", cwd=work)
        run(
            *("xorriso", "-as", "mkisofs", "-quiet", "-r", "-V", label, "-o", image),
            *("-append_partition", "2", "0xef", work / "efi.img", "-partition_cyl_align", "all"),
            *("-e", "--interval:appended_partition_2:all::", "-no-emul-boot", cdrom),
        )
