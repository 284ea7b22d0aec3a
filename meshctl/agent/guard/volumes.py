"""Protect the configuration volumes of this host's Ceph-backed virtual machines during live migration.

Such a volume is a small ext4 file system with UEFI variables, TPM state and the agent's files. During a live migration
Incus mounts it read-write on both hosts, and the target rewrites files in it. It stays consistent only if the source
flushes all changes before the migration and writes nothing afterwards.
"""

import re
from dataclasses import dataclass, field
from pathlib import Path

from meshctl.agent.system import System

STATE = "/run/meshctl-instances"
"""The runtime directory of the migration monitor, with each volume's state file and pre-migration copy."""

_HELD = "meshctl-variables.held"

READY, MOVING = "ready", "moving"
"""The states that a volume's state file can begin with. After a failed migration, "ready" is followed by the error."""

_MOUNT = re.compile(
    r"^(/dev/rbd\d+) (/var/lib/incus/storage-pools/[^/ ]+/virtual-machines/([^/ ]+)) ext4 ", re.MULTILINE
)
# The shell's working directory still refers to the old file system after the mount or unmount. A newer file that swtpm
# has written is not replaced.
_DIVERT = 'cd "$1" && mount -t tmpfs -o mode=700 tmpfs "$1" && cp -au ./. "$1"'
_RESTORE = 'cd "$1" && umount -l "$1" && find . -name "*.permall" -exec cp -pub -t "$1" {} +'


@dataclass(frozen=True)
class Volume:
    """A mounted configuration volume. `name` is the name of the instance's directory."""

    device: str
    mount_point: str
    name: str
    system: System = field(compare=False, repr=False)

    @property
    def _files(self) -> Path:
        return self.system.path(self.mount_point)

    @property
    def _runtime(self) -> Path:
        return self.system.path(f"/run/incus/{self.name}")

    @property
    def state_file(self) -> Path:
        """The file with the state of the volume, which `mover.py` reads."""
        return self.system.path(f"{STATE}/{self.name}.state")

    @property
    def _copy(self) -> Path:
        return self.state_file.with_suffix(".copy")

    def qemu(self) -> int:
        """Return the ID of the virtual machine's QEMU process on this host, or 0 if QEMU has not daemonised yet."""
        try:
            pid = int((self._runtime / "qemu.pid").read_text())
            is_qemu = b"qemu-system" in self.system.path(f"/proc/{pid}/cmdline").read_bytes()
            return pid if is_qemu and self.system.path(f"/proc/{pid}/fd/1").readlink().as_posix() == "/dev/null" else 0
        except (FileNotFoundError, ProcessLookupError, ValueError):
            return 0

    def bytes_sent(self, qemu: int) -> int:
        """Return the number of bytes that QEMU has written to files and pipes, including the migration data."""
        return int(self.system.path(f"/proc/{qemu}/io").read_text().split("wchar:")[1].split()[0])

    def flush(self) -> None:
        """Flush the volume's pending writes to Ceph."""
        self.system.flush(self.mount_point)

    def prevent_writes(self) -> None:
        """Prevent this host from writing to the volume when the virtual machine migrates away.

        Call this method only after QEMU has finished initialising. It prevents two kinds of writes. First, reading a
        file would update its access time, so the volume is remounted with `noatime`. Second, swtpm would delete its
        socket when it exits, so the socket is renamed. Deleting the socket in advance would not help, because freeing
        its inode when swtpm exits is also a write.
        """
        self.system.run("mount", "-o", "remount,bind,noatime", self.mount_point)
        for socket in self._files.glob("tpm.*/swtpm-*.sock"):
            socket.replace(socket.with_name("connected.sock"))

    def empty_journal(self) -> None:
        """Empty the ext4 journal by freezing and thawing the file system.

        Thawing also corrects the superblock. After a migration, the source host has recorded there that the file system
        is unmounted, although this host still has it mounted.
        """
        self.system.freeze_and_thaw(self.mount_point, self.device)

    def divert_tpm(self) -> None:
        """Mount a tmpfs over the TPM directories, so that swtpm does not write to the volume.

        swtpm writes a file during every migration. The target does not need that file, because QEMU transfers the TPM
        state itself.
        """
        for directory in self._tpm_directories(diverted=False):
            self.system.run("sh", "-c", _DIVERT, "sh", directory)

    def restore_tpm(self) -> None:
        """Undo `divert_tpm` after a failed migration, and keep the state that the TPM has stored in the meantime."""
        for directory in self._tpm_directories(diverted=True):
            self.system.run("sh", "-c", _RESTORE, "sh", directory)

    def hold_variables(self) -> None:
        """Prevent Incus 7.0.2 from writing the UEFI variables to the volume when QEMU exits on this host.

        Incus copies the variables from a file in its runtime directory, unless that file is a symbolic link. This
        method therefore replaces the file with a link. The replacement is atomic, because Incus deletes the variables
        on the volume if the runtime file is missing.
        """
        file, held = self._variables()
        if file.is_file() and not file.is_symlink():
            link = held.with_suffix(".link")
            for stale in (held, link):
                stale.unlink(missing_ok=True)
            held.hardlink_to(file)
            link.symlink_to(held.name)
            link.replace(file)

    def release_variables(self) -> None:
        """Undo `hold_variables` for a virtual machine that is still on this host."""
        file, held = self._variables()
        if file.is_symlink():
            held.replace(file)

    def _variables(self) -> tuple[Path, Path]:
        """Return the normal path and the temporary path of the runtime file with the VM's UEFI variables.

        `hold_variables` moves the file to the temporary path. Older Incus versions do not create this file.
        """
        name = (self._files / "qemu.nvram").resolve().name
        return self._runtime / name, self._runtime / _HELD

    def _tpm_directories(self, *, diverted: bool) -> list[str]:
        return [str(one) for one in self._files.glob("tpm.*") if one.is_mount() == diverted]

    def keep_copy(self) -> None:
        """Copy the volume's used blocks before the target of a migration changes them."""
        self._copy.unlink(missing_ok=True)
        self.system.run("e2image", "-raf", self.device, str(self._copy))

    def restore_copy(self) -> None:
        """Restore the saved copy after a failed migration, so that the RBD image matches this host's caches again.

        This undoes the target's writes. librbd is used because the kernel may refuse writes to a mounted device.
        """
        mapping = self.system.path("/sys/devices/rbd") / self.device.removeprefix("/dev/rbd")
        image = "/".join((mapping / part).read_text().strip() for part in ("pool", "name"))
        if not image.endswith(f"/virtual-machine_{self.name}"):
            raise OSError(f"{self.device} now belongs to the image {image}")
        self.system.run("qemu-img", "convert", "-n", "-f", "raw", "-O", "raw", str(self._copy), f"rbd:{image}")

    def publish(self, state: str) -> None:
        """Write the state file, and delete the volume's saved copy once a migration is over."""
        draft = self.state_file.with_suffix(".new")
        draft.write_text(state)
        draft.replace(self.state_file)
        if state != MOVING:
            self._copy.unlink(missing_ok=True)

    def forget(self) -> None:
        """Remove the state file and the saved copies of a volume that is no longer mounted on this host."""
        self.state_file.unlink(missing_ok=True)
        (self._runtime / _HELD).unlink(missing_ok=True)
        self._copy.unlink(missing_ok=True)


def mounted(system: System) -> list[Volume]:
    """List the configuration volumes that are mounted on this host."""
    table = system.path("/proc/self/mounts").read_text()
    return [Volume(device, place, name, system) for device, place, name in _MOUNT.findall(table)]
