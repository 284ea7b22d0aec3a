"""Read the BFD sessions on the tunnels that carry the instances' traffic between the hosts.

OVN runs BFD only on tunnels to a gateway chassis, so a cluster without an uplink has no sessions.
"""

import json
from collections.abc import Mapping

COMMAND = ("ovs-vsctl", "--format=json", "--columns=options,bfd_status", "find", "Interface", "bfd:enable=true")

WITNESS_MARK = "meshctl-witness"
"""The external ID of the entry that keeps a witness in a gateway group, so that the servers run BFD with it."""
SAVED_PRIORITY = "meshctl-priority"
"""The external ID that holds a host's gateway priority while the host or its uplink is down."""


def is_witness_entry(priority: int, ids: Mapping[str, str]) -> bool:
    """Return whether a row of HA_Chassis is only such an entry. Incus raises it when the host becomes a gateway."""
    return WITNESS_MARK in ids and not priority and SAVED_PRIORITY not in ids


def sessions(output: str) -> dict[str, bool]:
    """Return whether each tunnel forwards packets, keyed by the address of its other end."""
    rows = ((dict(options[1]), dict(status[1])) for options, status in json.loads(output)["data"])
    return {
        options["remote_ip"]: status.get("forwarding") == "true" for options, status in rows if "remote_ip" in options
    }
