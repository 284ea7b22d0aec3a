"""Reconnect a virtual machine to OVN after a failed live migration.

The target starts the machine's NICs before it starts QEMU. When it then fails, it deletes their logical ports and the
names of their tap devices, although the guest still runs on the source.
"""

import json
import re
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlencode

from meshctl.services.instances import marks
from meshctl.services.instances.inventory import Instance
from meshctl.services.onhost import Daemons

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


def disconnected(daemons: Daemons, one: Instance) -> list[Port]:
    """Return the ports of a running instance whose tap device Incus does not know any more."""
    listing = daemons.run("ovs-vsctl", "--format=json", "--columns=name,external_ids", "list", "Interface")
    pattern = re.compile(rf"(incus-net\d+)-instance-{re.escape(one.config.get('volatile.uuid', ''))}-(.+)")
    named = ((tap, pattern.fullmatch(dict(ids[1]).get("iface-id", ""))) for tap, ids in json.loads(listing)["data"])
    ports = [Port(tap, found[0], f"{found[1]}-ls-int", found[2]) for tap, found in named if found]
    return [port for port in ports if one.config.get(f"volatile.{port.device}.host_name") != port.tap]


def reconnect(daemons: Daemons, one: Instance, port: Port) -> None:
    """Create the logical port with the guest's addresses, and enable it when Incus has given it its ACLs and routes."""
    instance = daemons.incus("GET", one.path(), seconds=_SECONDS)
    mac = instance["expanded_devices"][port.device].get("hwaddr") or one.config[f"volatile.{port.device}.hwaddr"]
    addresses = one.config.get(f"volatile.{port.device}.last_state.ip_addresses", "").replace(",", " ")
    chassis = daemons.run("ovs-vsctl", "get", "Open_vSwitch", ".", "external_ids:system-id").strip()
    columns = [f'addresses="{mac} dynamic"', f'dynamic_addresses="{mac} {addresses}"', "enabled=false"]
    created = ("--may-exist", "lsp-add", port.switch, port.name)
    daemons.run(
        *_NBCTL,
        *created,
        "--",
        "set",
        "Logical_Switch_Port",
        port.name,
        *columns,
        f"options:requested-chassis={chassis}",
    )
    _configure_again(daemons, one, instance, port.device)
    daemons.run(*_NBCTL, "clear", "Logical_Switch_Port", port.name, "enabled")
    daemons.sql(
        marks.set_key(one.id, f"volatile.{port.device}.host_name", port.tap),
        marks.set_key(one.id, marks.POWER, "RUNNING"),
    )


def _configure_again(daemons: Daemons, one: Instance, instance: dict[str, Any], device: str) -> None:
    """Incus configures the port of a running instance only when its ACLs change, so add and remove an empty one."""
    project, nic = urlencode({"project": one.project}), instance["expanded_devices"][device]
    own = [name for name in nic.get(_ACLS, "").split(",") if name not in {"", _ACL}]
    if not any(
        f"/{_ACL}" in path for path in daemons.incus("GET", f"/1.0/network-acls?{project}", seconds=_SECONDS) or ()
    ):
        daemons.incus("POST", f"/1.0/network-acls?{project}", {"name": _ACL}, _SECONDS)
    devices = dict(instance["devices"])
    if _ACL in devices.get(device, {}).get(_ACLS, ""):  # an earlier attempt was interrupted
        devices[device] = {**nic, _ACLS: ",".join(own)}
    for step in ({**devices, device: {**nic, _ACLS: ",".join([*own, _ACL])}}, devices):
        daemons.incus("PUT", one.path(), {**instance, "devices": step}, _SECONDS)
    daemons.incus("DELETE", f"/1.0/network-acls/{_ACL}?{project}", seconds=_SECONDS)
