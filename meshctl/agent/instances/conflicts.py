"""Find the instances that Incus would not start again, because another NIC has one of their fixed addresses.

`incus copy` creates such a conflict. Incus checks it at every start of an OVN NIC, even if the other NIC's instance is
stopped (`checkAddressConflict` in nic_ovn.go).
"""

from collections.abc import Iterator
from dataclasses import dataclass

from .inventory import Instance, Inventory

_IP_KEYS = ("ipv4.address", "ipv6.address")


@dataclass(frozen=True)
class Conflict:
    """The reason why an instance would not start, and the command that frees its addresses."""

    reason: str
    command: str

    def __str__(self) -> str:
        return f"{self.reason}; `{self.command}` removes the duplicate"


@dataclass(frozen=True)
class _Nic:
    instance: Instance
    name: str
    network: tuple[str, str]
    addresses: frozenset[tuple[str, str]]


def address_conflicts(found: Inventory) -> dict[int, Conflict]:
    """Return a conflict for each instance that has one, keyed by instance ID."""
    holders: dict[tuple[tuple[str, str], tuple[str, str]], list[_Nic]] = {}
    for nic in (nic for one in found.instances for nic in _fixed_nics(one, found)):
        for address in sorted(nic.addresses):
            holders.setdefault((nic.network, address), []).append(nic)
    return {
        nic.instance.id: _conflict(nic, other)
        for nics in holders.values()
        for nic in nics
        for other in nics
        if other.instance.id != nic.instance.id
    }


def of_running(found: Inventory) -> list[tuple[Instance, Conflict]]:
    """Return the instances that should run and have a conflict."""
    conflicts = address_conflicts(found)
    return [(one, conflicts[one.id]) for one in found.instances if one.should_run and one.id in conflicts]


def conflict_of(name: str, found: Inventory) -> Conflict | None:
    """Return the conflict of the instance NAME or PROJECT/NAME, if it has one."""
    conflicts = address_conflicts(found)
    return next((conflicts[one.id] for one in found.instances if str(one) == name and one.id in conflicts), None)


def _fixed_nics(one: Instance, found: Inventory) -> Iterator[_Nic]:
    for name, device in one.devices.items():
        network = found.ovn_network(one, device)
        fixed = {key: device.settings.get(key, "").lower() for key in (*_IP_KEYS, "hwaddr")}
        fixed = {key: value for key, value in fixed.items() if value not in {"", "none"}}
        if network and fixed.keys() & _IP_KEYS:
            yield _Nic(one, name, network, frozenset(fixed.items()))


def _conflict(nic: _Nic, other: _Nic) -> Conflict:
    """Describe the conflict. The addresses are taken from the stopped instance, or else from the newer one."""
    shared = sorted(nic.addresses & other.addresses)
    loser = max(nic, other, key=lambda each: (not each.instance.should_run, each.instance.id))
    return Conflict(
        f"{other.instance} also has its fixed address {' and '.join(value for _, value in shared)}",
        loser.instance.command("config device set", loser.name, *(f"{key}=" for key, _ in shared)),
    )
