"""The files that meshctl adds to the installer's initrd: the preseed file, the scripts and each node's settings."""

import shlex
from collections.abc import Collection, Sequence
from pathlib import Path

from meshctl.errors import UsageError
from meshctl.installer import network, repository
from meshctl.installer.access import SSHD_CONFIG, SUDO_RULE, Access
from meshctl.installer.archive import RELEASE, debian_sources
from meshctl.topology import Node, Topology
from meshctl.topology.site import Packages

CEPH_PARTITION = "/dev/disk/by-partlabel/meshctl-ceph"
REPOSITORY = "/var/local/installer-packages"
"""The directory on a host to which the packages of an offline image are copied."""

_SCRIPTS = Path(__file__).with_name("scripts")
_TextFiles = dict[str, tuple[int, str]]


def identifiers(node: Node) -> list[str]:
    """Return the MAC addresses and the serial number by which a machine recognises itself as this node."""
    macs = dict.fromkeys([node.install.mac, *(mac for _, mac in node.pins)])
    return [f"mac {mac}" for mac in macs if mac] + ([f"serial {node.install.serial}"] if node.install.serial else [])


def entries(
    topology: Topology, hosts: Sequence[Access], *, offline: bool, wipe: Collection[str]
) -> dict[str, tuple[int, bytes]]:
    """Return the mode and content of each file. Raises UsageError if a node cannot be installed."""
    _check_identifiers(topology, wipe)
    files = {f"meshctl/{file.name}": (0o755, file.read_text()) for file in sorted(_SCRIPTS.iterdir())}
    files["preseed.cfg"] = files.pop("meshctl/preseed.cfg")
    files["meshctl/packages"] = (0o644, " ".join(repository.HOST) + "\n")
    for host in hosts:
        management = network.management(topology, host.node)
        system = _system_files(host, management, offline=offline)
        own = {
            "identifiers": (0o644, "".join(f"{line}\n" for line in identifiers(host.node))),
            "settings": (0o644, _settings(topology, host, management, offline=offline, wipe=host.node.name in wipe)),
            "authorized_keys": (0o600, "".join(f"{key}\n" for key in host.authorized_keys)),
            "password": (0o600, f"{host.login.ssh.user}:{host.password_hash}\n" if host.password_hash else ""),
            **{f"files/{path}": file for path, file in system.items()},
        }
        files |= {f"meshctl/nodes/{host.node.name}/{path}": file for path, file in own.items()}
    return {path: (mode, text.encode()) for path, (mode, text) in files.items()}


def _check_identifiers(topology: Topology, wipe: Collection[str]) -> None:
    owners: dict[str, str] = {}
    for node in topology.nodes:
        if node.name in wipe and not identifiers(node):
            advice = "Set install.mac or install.serial for the node, or omit --wipe and confirm at its console."
            raise UsageError(f"--wipe requires that the installer can recognise {node.name}", advice=advice)
        for identifier in identifiers(node):
            if (owner := owners.setdefault(identifier.lower(), node.name)) != node.name:
                raise UsageError(f"{owner} and {node.name} have the same {identifier}", advice="Fix the topology.")


def _storage_paths(topology: Topology, node: Node) -> list[str]:
    pools = [pool.disk(node.name) for pool in topology.incus.storage.values()]
    osds = [path for disk in node.osd_disks for path in (disk.path, disk.db)]
    return [path for path in (*osds, *pools) if path]


def _settings(topology: Topology, host: Access, management: network.Management, *, offline: bool, wipe: bool) -> str:
    node = host.node
    paths = _storage_paths(topology, node)
    variables = {
        "mac": node.install.mac or "",
        "nic_name": management.nic,
        "disk_rule": node.install.disk,
        # The USB stick shifts names such as /dev/sdb, so they do not identify a disk during the installation.
        "data_disks": " ".join(path for path in paths if path != CEPH_PARTITION and not path.startswith("/dev/sd")),
        "ceph_partition": "always" if CEPH_PARTITION in paths else "never" if node.witness else "single",
        "system_mib": str(node.install.system_size >> 20),
        "wipe": str(wipe).lower(),
        "user": host.login.ssh.user,
        "repository": REPOSITORY if offline else "",
    }
    return "".join(f"{name}={shlex.quote(value)}\n" for name, value in variables.items())


def _system_files(host: Access, management: network.Management, *, offline: bool) -> _TextFiles:
    """Return the files of the installed system. `bootstrap` configures the topology's mirror and proxy later."""
    name, user = host.node.name, host.login.ssh.user
    public = {
        "etc/hostname": f"{name}\n",
        "etc/hosts": f"127.0.0.1 localhost\n127.0.1.1 {name}\n::1 localhost ip6-localhost ip6-loopback\n",
        "etc/locale.conf": "LANG=C.UTF-8\n",
        "etc/ssh/ssh_host_ed25519_key.pub": f"{host.public_key}\n",
        SSHD_CONFIG: f"{host.sshd_config}HostKey /etc/ssh/ssh_host_ed25519_key\n",
        "etc/systemd/resolved.conf.d/10-management.conf": "[Resolve]\nLLMNR=no\nMulticastDNS=no\n",
        "etc/apt/sources.list.d/debian.sources": debian_sources(Packages()),
        **network.networkd_files(management),
    }
    if offline:
        public["etc/apt/sources.list.d/installer.sources"] = (
            f"Types: deb\nURIs: file:{REPOSITORY}\nSuites: {RELEASE.codename}\nComponents: main\nTrusted: yes\n"
        )
    files = {path: (0o644, text) for path, text in public.items()}
    files["etc/ssh/ssh_host_ed25519_key"] = (0o600, host.private_key)
    if user != "root":
        files["etc/sudoers.d/10-management"] = (0o440, f"{user} {SUDO_RULE}\n")
    return files
