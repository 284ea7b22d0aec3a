"""The required kernel settings, and commands that read and write them without the `sysctl` program from procps."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from meshctl.topology import Node, Topology

ROOT = "/proc/sys/"


@dataclass(frozen=True, slots=True)
class Setting:
    """A sysctl and its required value. With `at_least`, a larger value is left unchanged."""

    key: str
    value: int
    why: str
    at_least: bool = False
    only_from: int | None = None
    """If this field is set, meshctl changes the sysctl only if it currently has this value.

    Any other current value is assumed to be the operator's choice.
    """

    @property
    def path(self) -> str:
        """The setting's path under /proc/sys."""
        return ROOT + (self.key if "/" in self.key else self.key.replace(".", "/"))

    @property
    def of_network(self) -> bool:
        """Whether the sysctl is specific to a network namespace.

        The mesh cannot work without these network sysctls. All other sysctls apply to the whole machine, and may be
        missing or read-only in a container.
        """
        return self.key.startswith(("net.", "net/")) and not self.at_least

    def satisfied(self, seen: int | None) -> bool:
        """Return whether the value `seen` is acceptable. None means that the value could not be read."""
        if self.only_from is not None:
            return seen != self.only_from
        return seen is not None and (seen >= self.value if self.at_least else seen == self.value)


SETTINGS = (
    Setting("net.ipv4.ip_forward", 1, "Hosts carry each other's traffic when a cable is cut."),
    Setting("net.ipv6.conf.all.forwarding", 1, "The same for IPv6."),
    Setting("net.ipv4.conf.all.rp_filter", 2, "Answers may come back through another cable than the question left."),
    Setting("net.ipv4.conf.default.rp_filter", 2, "The same for NICs that appear later."),
    Setting("net.ipv4.fib_multipath_hash_policy", 1, "Equal routes share connections, not only pairs of hosts."),
    Setting("fs.aio-max-nr", 1048576, "Each OSD keeps thousands of asynchronous requests ready.", at_least=True),
    # Incus' settings for production: https://linuxcontainers.org/incus/docs/main/reference/server_settings/
    Setting("fs.inotify.max_user_instances", 1048576, "Every container's systemd wants some.", at_least=True),
    Setting("fs.inotify.max_user_watches", 1048576, "The same.", at_least=True),
    Setting("fs.inotify.max_queued_events", 1048576, "The same.", at_least=True),
    Setting("kernel.keys.maxkeys", 2000, "Each container keeps keys, and all count as one user's.", at_least=True),
    Setting("kernel.keys.maxbytes", 2000000, "The same.", at_least=True),
    Setting("vm.max_map_count", 262144, "Databases in containers map many files.", at_least=True),
    Setting("net.ipv4.neigh.default.gc_thresh3", 8192, "Many instances are many neighbours.", at_least=True),
    Setting("net.ipv6.neigh.default.gc_thresh3", 8192, "The same.", at_least=True),
    Setting("kernel.pid_max", 4194304, "OSDs and containers together have many threads.", at_least=True),
)

_FORWARDING6 = "net.ipv6.conf.all.forwarding"


def settings(topology: Topology, node: Node) -> tuple[Setting, ...]:
    """Return a node's sysctls, which include IPv6 forwarding only if the mesh uses IPv6.

    IPv6 forwarding is otherwise left off because it makes the kernel ignore router advertisements and drop the default
    routes learned from them. A host that relies on such a route would lose it.
    """
    if 6 not in topology.families:  # noqa: PLR2004
        return tuple(setting for setting in SETTINGS if setting.key != _FORWARDING6)
    return (accept_ra_setting(node), *SETTINGS)


def accept_ra_setting(node: Node) -> Setting:
    """Return the sysctl that accepts router advertisements on the management NIC even when forwarding is enabled."""
    key = f"net/ipv6/conf/{node.management_device}/accept_ra"
    return Setting(key, 2, "The way out by IPv6 comes from a router's advertisements.", only_from=1)


# Each argument is PATH=VALUE. A failed write does not stop the script, because the caller checks the values afterwards.
WRITE = b"""\
for setting; do
    printf '%s\\n' "${setting#*=}" 2>/dev/null > "${setting%%=*}" || echo "${setting%%=*} can't be written" >&2
done
exit 0
"""


def read_command(settings: Sequence[Setting]) -> list[str]:
    """Return the command that prints the settings as PATH:VALUE. It exits with 2 if a setting does not exist."""
    return ["grep", "-sH", "", *(setting.path for setting in settings)]


def parse(text: str) -> dict[str, int]:
    """Parse PATH:VALUE lines into sysctl values, keyed by path."""
    pairs = (line.split(":", 1) for line in text.splitlines() if ":" in line)
    return {path: int(value) for path, value in pairs if value.strip().lstrip("-").isdigit()}


def wrong_settings(seen: Mapping[str, int], settings: Sequence[Setting]) -> list[Setting]:
    """Return the settings whose current value is not acceptable."""
    return [setting for setting in settings if not setting.satisfied(seen.get(setting.path))]
