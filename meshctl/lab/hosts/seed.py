# ruff: noqa: ASYNC240  (checking a few local paths takes microseconds; a thread for each would cost more)
"""Write a host's identity, its management address and the lab's SSH key before its first boot.

The files are written to the upper layer of the host's root overlay before that overlay is mounted.
"""

import os
import uuid
from pathlib import Path

from meshctl.lab.image.rootfiles import RootFiles
from meshctl.lab.plan import HostPlan, LabPlan
from meshctl.lab.proc import run

_NETWORK = """\
# Made by the lab, as an installer leaves it: the management NIC, and nothing of the mesh.
[Match]
{match}

[Network]
Address={address}
LinkLocalAddressing=ipv6
IPv6AcceptRA=no
LLDP=no

[Link]
RequiredForOnline=no
"""

_PORT = """\
[Match]
Name={nic}

[Network]
Bridge={bridge}
"""
_BRIDGE = """\
[NetDev]
Name={bridge}
Kind=bridge
"""

_WITHOUT_UDEV = {
    "usr/lib/python3/dist-packages/lab_udev.py": (Path(__file__).parents[1] / "image/without_udev.py").read_text(),
    "usr/lib/python3/dist-packages/lab_udev.pth": (
        "import sys; any(a.endswith('/ceph-volume') for a in sys.orig_argv[:3]) and __import__('lab_udev').patch()\n"
    ),
}

_HOST_KEY = "etc/ssh/ssh_host_ed25519_key"
_PRIVATE = 0o600
_UID = 1000


async def seed(lab: LabPlan, host: HostPlan, upper: Path, public_key: str) -> str:
    """Prepare the host's disk, and return its line for known_hosts."""
    upper.mkdir(parents=True, exist_ok=True)
    upper.chmod(0o755)
    root = RootFiles(upper, lab.image_of(host) / "rootfs")
    root.write("etc/machine-id", f"{uuid.uuid4().hex}\n", 0o444)
    if not host.pc:
        _network(root, host)
    root.write("etc/hosts", "127.0.0.1 localhost\n::1 localhost ip6-localhost ip6-loopback\n")
    if lab.ssh_port != 22:  # noqa: PLR2004
        root.write("etc/ssh/sshd_config.d/50-lab.conf", f"Port {lab.ssh_port}\n")
    for path, content in (*host.files, *(() if host.kernel else _WITHOUT_UDEV.items())):
        root.write(path, content)
    _login(root, lab.ssh_user, public_key)
    root.folder("etc/ssh", 0o755)
    await keygen(upper / _HOST_KEY, "host key")
    return known_host(lab, host, upper)


def _network(root: RootFiles, host: HostPlan) -> None:
    nic, directory = host.nic(host.management_nic), "etc/systemd/network"
    match = f"Name={host.bridge}" if host.bridge else f"MACAddress={nic.mac}\nName={nic.name}"
    root.write(f"{directory}/10-management.network", _NETWORK.format(match=match, address=host.management))
    if host.bridge:
        root.write(f"{directory}/10-management.netdev", _BRIDGE.format(bridge=host.bridge))
        root.write(f"{directory}/10-port.network", _PORT.format(nic=nic.name, bridge=host.bridge))


def known_host(lab: LabPlan, host: HostPlan, upper: Path) -> str:
    """Return the known_hosts line of a host whose initial files have been written."""
    kind, material, *_ = (upper / _HOST_KEY).with_suffix(".pub").read_text().split()
    address = host.management.split("/")[0]
    name = address if lab.ssh_port == 22 else f"[{address}]:{lab.ssh_port}"  # noqa: PLR2004
    return f"{name} {kind} {material}\n"


def _login(root: RootFiles, user: str, public_key: str) -> None:
    """Authorize the lab's SSH key for the user. A user other than root is created with passwordless sudo."""
    home, owner = ("root", 0) if user == "root" else (f"home/{user}", _UID)
    if owner:
        root.append("etc/passwd", f"{user}:x:{_UID}:{_UID}::/home/{user}:/bin/bash\n")
        root.append("etc/shadow", f"{user}:*:20000:0:99999:7:::\n")
        root.append("etc/group", f"{user}:x:{_UID}:\n")
        root.write("etc/sudoers.d/60-login", f"{user} ALL=(ALL) NOPASSWD:ALL\n", 0o440)
    root.folder(home, 0o700, owner)
    root.folder(f"{home}/.ssh", 0o700, owner)
    root.write(f"{home}/.ssh/authorized_keys", public_key, _PRIVATE)
    os.chown(root.top / home / ".ssh/authorized_keys", owner, owner)


async def keygen(path: Path, comment: str) -> None:
    """Create an ed25519 key pair at `path` and `path`.pub, unless the key exists."""
    if not path.exists():
        await run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", comment, "-f", str(path)])
