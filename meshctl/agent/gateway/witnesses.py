"""Keep each witness in the gateway group of every Incus network, with the lowest priority.

ovn-controller gives up a gateway when it has no BFD session with any other chassis that is in the group or uses it,
because it then assumes that it is cut off (controller/ha-chassis.c). Without the witness, the loss of one server would
therefore also take the gateway from the other. The witness itself is chosen only if no server is left.
"""

import json
from collections.abc import Collection, Iterator
from typing import Any

from meshctl.agent.instances.tunnels import WITNESS_MARK, is_witness_entry

LIST = (
    *("--format=json", "--columns=name,ha_chassis", "list", "HA_Chassis_Group", "--"),
    *("--columns=_uuid,chassis_name,priority,external_ids", "list", "HA_Chassis"),
)


def changes(listing: str, witnesses: Collection[str]) -> Iterator[str]:
    """Yield the ovn-nbctl arguments that add the missing witnesses and remove former ones."""
    groups, chassis = (json.loads(line)["data"] for line in listing.splitlines() if line.strip())
    entries = {uuid: (name, is_witness_entry(priority, dict(ids))) for (_, uuid), name, priority, (_, ids) in chassis}
    for number, (group, members) in enumerate(one for one in groups if one[0].startswith("incus-net")):
        uuids = _uuids(members)
        for uuid in uuids:
            if entries[uuid][1] and entries[uuid][0] not in witnesses:
                yield from ("--", "--if-exists", "remove", "HA_Chassis_Group", group, "ha_chassis", uuid)
        for index, name in enumerate(sorted(set(witnesses) - {entries[uuid][0] for uuid in uuids})):
            row = f"@row{number}_{index}"
            columns = (f'chassis_name="{name}"', "priority=0", f"external_ids:{WITNESS_MARK}=true")
            yield from ("--", f"--id={row}", "create", "HA_Chassis", *columns)
            yield from ("--", "--if-exists", "add", "HA_Chassis_Group", group, "ha_chassis", row)


def _uuids(value: list[Any]) -> list[str]:
    """Return the UUIDs in an OVSDB set, which is written without the set if it has one element."""
    return [uuid for _, uuid in (value[1] if value[0] == "set" else [value])]
