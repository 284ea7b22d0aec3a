"""Read the BFD sessions on the tunnels that carry the instances' traffic between the hosts.

OVN runs BFD only on tunnels to a gateway chassis, so a cluster without an uplink has no sessions.
"""

import json

COMMAND = ("ovs-vsctl", "--format=json", "--columns=options,bfd_status", "find", "Interface", "bfd:enable=true")


def sessions(output: str) -> dict[str, bool]:
    """Return whether each tunnel forwards packets, keyed by the address of its other end."""
    rows = ((dict(options[1]), dict(status[1])) for options, status in json.loads(output)["data"])
    return {
        options["remote_ip"]: status.get("forwarding") == "true" for options, status in rows if "remote_ip" in options
    }
