"""Keep LVM and udev from taking the RBD devices of instances for disks of the host."""

import asyncio
from typing import ClassVar

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.host.base import Files, Host, text
from meshctl.host.managed import HEADER
from meshctl.topology import Node

PATH = "/etc/lvm/lvmlocal.conf"
PATTERN = "r|^/dev/rbd|"

_FILE = text(f'# {HEADER}\ndevices {{\n    global_filter = [ "{PATTERN}" ]\n}}\n')
RULE_PATH = "/etc/udev/rules.d/59-meshctl-rbd.rules"
_RULE = text(f"""\
# {HEADER}
# A guest chooses the labels and UUIDs on its disk. If a disk of the host has the same one, that disk keeps the link.
SUBSYSTEM=="block", KERNEL=="rbd*", OPTIONS+="link_priority=-100"
""")
_FILTER = ("lvmconfig", "devices/global_filter")


class LvmFilterRole(Role):
    """The role that writes the LVM filter to lvmlocal.conf, and a udev rule for the links in /dev/disk.

    The filter is not written if the file contains the operator's settings, or if the operator has another filter.
    """

    name: ClassVar[str] = "lvm_filter"
    summary: ClassVar[str] = "LVM on the hosts does not scan the disks of instances on Ceph"
    needs: ClassVar[frozenset[str]] = frozenset({"ceph_packages"})
    carries: ClassVar[bool] = False

    def render(self, node: Node) -> Files:
        """Return the files with the filter and the udev rule."""
        del node
        return {PATH: _FILE, RULE_PATH: _RULE}

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Write the udev rule, and lvmlocal.conf unless that would replace or override the operator's settings."""
        cluster.harmless()
        content, active = await _read_filter(host)
        if HEADER in content or not (active or has_settings(content)):
            await host.put(self.render(node))
            return
        await host.put({RULE_PATH: _RULE})
        if "rbd" not in active:
            cluster.note(f'{node.name}: LVM can hang when Ceph is full; add "{PATTERN}" to your devices/global_filter')

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that LVM uses the filter on every host where meshctl has written it."""
        found = await cluster.each(lambda _node, host: _read_filter(host))
        what, advice = "LVM scans the disks of instances", bootstrap_first("Run bootstrap to write the filter.")
        return [
            Problem(name, what, PATTERN, active or "no filter", " ".join(_FILTER), advice, final=True)
            for name, (content, active) in found.items()
            if HEADER in content and PATTERN not in active
        ]


async def _read_filter(host: Host) -> tuple[str, str]:
    """Return the content of lvmlocal.conf and the active filter. lvmconfig fails if no filter is set."""
    content, result = await asyncio.gather(host.read(PATH), host.query(_FILTER, ok=None))
    return content or "", result.stdout.strip()


def has_settings(content: str) -> bool:
    """Return whether an LVM configuration file sets anything. The packaged file contains only comments."""
    return any("=" in line.partition("#")[0] for line in content.splitlines())
