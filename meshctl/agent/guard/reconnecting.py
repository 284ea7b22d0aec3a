"""Reconnect a virtual machine to OVN after a failed live migration.

Incus on the target host sets up the VM's NICs before it starts QEMU. If the migration then fails, Incus deletes the
NICs' logical ports in OVN and its record of their tap devices. The guest, which still runs on the source host, loses
its network as a result.
"""

import json
import re
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlencode

from meshctl.agent import database
from meshctl.agent.instances import marks
from meshctl.agent.instances.inventory import Instance
from meshctl.agent.system import System

_ACL = "meshctl-reconnect"
_ACLS = "security.acls"
_SECONDS = 120
_NBCTL = ("ovn-nbctl", "--no-leader-only")


@dataclass(frozen=True)
class Port:
    """A tap device on this host, with the logical port that it belongs to."""

    tap: str
    name: str
    switch: str
    device: str
    """The name of the NIC in the instance's configuration."""


def disconnected_ports(system: System, instance: Instance) -> list[Port]:
    """Return the ports of a running instance whose tap devices are missing from its Incus configuration."""
    listing = system.run("ovs-vsctl", "--format=json", "--columns=name,external_ids", "list", "Interface")
    pattern = re.compile(rf"(incus-net\d+)-instance-{re.escape(instance.config.get('volatile.uuid', ''))}-(.+)")
    named = ((tap, pattern.fullmatch(dict(ids[1]).get("iface-id", ""))) for tap, ids in json.loads(listing)["data"])
    ports = [Port(tap, match[0], f"{match[1]}-ls-int", match[2]) for tap, match in named if match]
    return [port for port in ports if instance.config.get(f"volatile.{port.device}.host_name") != port.tap]


def restore_records(system: System, before: Instance, now: Instance) -> None:
    """Record again that the guest runs, and which tap devices it has outside of OVN. `reconnect` handles the others."""
    on_ovn = {port.tap for port in disconnected_ports(system, now)}
    taps = {key: tap for key, tap in before.config.items() if key.endswith(".host_name") and tap not in on_ovn}
    lost = (database.set_key(now.id, key, tap) for key, tap in taps.items() if now.config.get(key) != tap)
    system.sql(*lost, database.set_key(now.id, marks.POWER, "RUNNING"))


def reconnect(system: System, one: Instance, port: Port) -> None:
    """Recreate the guest's logical port in OVN, and enable it after Incus has applied its ACLs and routes."""
    instance = system.incus("GET", one.path(), seconds=_SECONDS)
    nic = instance["expanded_devices"].get(port.device, {})
    if not (nic and (mac := nic.get("hwaddr") or one.mac_address(port.device))):
        raise OSError(f"the NIC {port.device} was removed or has no valid MAC address, so it cannot be reconnected")
    addresses = one.config.get(f"volatile.{port.device}.last_state.ip_addresses", "").replace(",", " ")
    chassis = system.run("ovs-vsctl", "get", "Open_vSwitch", ".", "external_ids:system-id").strip()
    columns = [f'addresses="{mac} dynamic"', f'dynamic_addresses="{mac} {addresses}"', "enabled=false"]
    created = ("--may-exist", "lsp-add", port.switch, port.name)
    system.run(
        *_NBCTL,
        *created,
        "--",
        "set",
        "Logical_Switch_Port",
        port.name,
        *columns,
        f"options:requested-chassis={chassis}",
    )
    _reconfigure_port(system, one, instance, port.device)
    system.run(*_NBCTL, "clear", "Logical_Switch_Port", port.name, "enabled")
    system.sql(
        database.set_key(one.id, f"volatile.{port.device}.host_name", port.tap),
        database.set_key(one.id, marks.POWER, "RUNNING"),
    )


def _reconfigure_port(system: System, one: Instance, instance: dict[str, Any], device: str) -> None:
    """Add and remove an empty ACL, because Incus reconfigures a running instance's port only when its ACLs change."""
    project, nic = urlencode({"project": one.project}), instance["expanded_devices"][device]
    acls = [name for name in nic.get(_ACLS, "").split(",") if name not in {"", _ACL}]
    if not any(
        f"/{_ACL}" in path for path in system.incus("GET", f"/1.0/network-acls?{project}", seconds=_SECONDS) or ()
    ):
        system.incus("POST", f"/1.0/network-acls?{project}", {"name": _ACL}, _SECONDS)
    devices = dict(instance["devices"])
    if _ACL in devices.get(device, {}).get(_ACLS, ""):  # An earlier attempt was interrupted.
        devices[device] = {**nic, _ACLS: ",".join(acls)}
    for step in ({**devices, device: {**nic, _ACLS: ",".join([*acls, _ACL])}}, devices):
        system.incus("PUT", one.path(), {**instance, "devices": step}, _SECONDS)
    system.incus("DELETE", f"/1.0/network-acls/{_ACL}?{project}", seconds=_SECONDS)
