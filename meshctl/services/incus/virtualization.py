"""Check whether a host can run virtual machines, and between which hosts they can migrate live."""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from meshctl.agent.instances.capacity import MOST_HOTPLUG_CPUS, THREADS
from meshctl.host.base import Host
from meshctl.services.parsing import parse_output, parser

STATEFUL = "migration.stateful"
"""The setting without which a virtual machine cannot migrate live."""

START_COMMANDS = "raw.qemu.qmp.pre-start"
"""The setting with the commands that Incus sends to each new QEMU, also on the target of a migration."""
_OWN_COMMAND = re.compile(r'\[\{"id": "meshctl", [^{}]*\{"max-bandwidth": \d+\}\}\]')

FIRMWARE = ("/usr/share/OVMF", "/usr/share/AAVMF", "/opt/incus/share/qemu")
"""The directories in which the distributions and Zabbly install UEFI firmware."""

OLD_CERTIFICATES = (
    "a current Windows needs Microsoft's certificates of 2023, which Debian 13's firmware lacks, "
    "so set security.secureboot=false"
)

SECURE_BOOT_ADVICE = (
    "If its console shows no system, set security.secureboot=false. Debian 13's firmware refuses a boot loader that is "
    "unsigned, or signed only with Microsoft's certificates of 2023."
)

_FEATURES = ("sse4_2", "aes", "avx", "avx2")
"""The CPU features that guests commonly require or use for speed."""

_LOOK = rf"""
awk -F '[ \t]*: *' '/^$/ {{ exit }} $1 == "vendor_id" || $1 == "CPU implementer" {{ print "vendor=" $2 }}
    $1 == "flags" {{ print $2 }}' /proc/cpuinfo | tr ' ' '\n' |
    grep -xE 'vendor=.*|vmx|svm|hypervisor|{"|".join(_FEATURES)}'
echo "model=$(grep -m2 -E '^(model name|flags)' /proc/cpuinfo | cksum | cut -d' ' -f1)"
echo "threads=$(ls -d /{THREADS} | wc -l)"
[ ! -e /dev/kvm ] || echo kvm
for directory; do [ ! -d "$directory" ] || echo firmware; done
"""
LOOK = ("sh", "-c", _LOOK, "sh", *FIRMWARE)


@dataclass(frozen=True, slots=True)
class Support:
    """The CPU features, the KVM device and the UEFI firmware that were found on a host."""

    vendor: str = ""
    extensions: bool = False
    """Whether the host's CPU offers VT-x or AMD-V."""
    nested: bool = False
    """Whether the host is a virtual machine itself."""
    kvm: bool = False
    firmware: bool = False
    threads: int = 0
    """The number of CPU threads, up to the number that makes a difference for a live migration."""
    features: frozenset[str] = frozenset()
    """The commonly required features that the CPU has."""
    model: str = ""
    """A checksum of the CPU's name and flags."""

    @property
    def without_kvm(self) -> str:
        """The reason why the host has no KVM and how to fix it, or "" if KVM is available."""
        if self.kvm:
            return ""
        if self.nested and not self.extensions:
            return "the host is a virtual machine without nested virtualization; enable that feature on its hypervisor"
        if not self.extensions:
            return "the host's CPU offers no virtualization; enable VT-x or AMD-V (SVM) in the firmware"
        return "the host has no /dev/kvm; `journalctl -k -g kvm` shows whether the firmware has disabled virtualization"


async def read_support(host: Host) -> Support:
    """Query a host's support for virtual machines. The query works even before Incus and QEMU are installed."""
    return parse_output(host.name, LOOK, support, (await host.query(LOOK)).stdout)


@parser
def support(output: str) -> Support:
    """Parse the output of the script that detects CPU features, KVM and UEFI firmware."""
    words = set(output.split())
    values = dict(word.partition("=")[::2] for word in words)
    features = bool(words & {"vmx", "svm"}), "hypervisor" in words, "kvm" in words, "firmware" in words
    threads = min(int(values.get("threads", 0)), MOST_HOTPLUG_CPUS)
    return Support(
        values.get("vendor", ""), *features, threads, frozenset(words.intersection(_FEATURES)), values.get("model", "")
    )


@parser
def incus_runs_vms(server: Any) -> bool:
    """Return whether Incus found a working QEMU when it started, given the response to `/1.0`."""
    return "qemu" in server["environment"]["driver"]


def vendors_differ(found: Mapping[str, Support]) -> str:
    """Return a message if different CPU vendors prevent live migration between hosts, and otherwise ""."""
    listed = _unequal_hosts({name: one.vendor for name, one in found.items() if one.kvm})
    return listed and f"virtual machines cannot migrate live between the CPUs of {listed}"


def threads_differ(found: Mapping[str, Support]) -> str:
    """Return a message if different numbers of CPU threads prevent live migration between hosts, and otherwise ""."""
    listed = _unequal_hosts({name: str(one.threads) for name, one in found.items() if one.kvm})
    return listed and f"before Incus 7.0.2, VMs cannot migrate live between hosts with {listed} CPU threads"


def withheld_features(found: Mapping[str, Support], name: str) -> list[str]:
    """Return the CPU features that all other hosts have, and that virtual machines lack because of this host.

    Incus ignores members with a different architecture, which have none of these features.
    """
    others = [one.features for other, one in found.items() if other != name and one.features]
    own = found[name].features
    return sorted(frozenset.intersection(*others) - own) if others and own else []


def _unequal_hosts(values: Mapping[str, str]) -> str:
    """Return a list of the values with their hosts, or "" if all hosts have the same value."""
    hosts: dict[str, list[str]] = {}
    for name, value in values.items():
        hosts.setdefault(value, []).append(name)
    return " and ".join(f"{value} ({', '.join(names)})" for value, names in hosts.items()) if len(hosts) > 1 else ""


def migration_command(rate: int) -> str:
    """Return the value of `START_COMMANDS` that limits a live migration to `rate` bytes per second."""
    return json.dumps([{"id": "meshctl", "execute": "migrate-set-parameters", "arguments": {"max-bandwidth": rate}}])


def is_own_command(value: str) -> bool:
    """Return whether `migration_command` has written a value, and nobody has added a command."""
    return _OWN_COMMAND.fullmatch(value) is not None
