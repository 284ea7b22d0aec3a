"""Set an expiry time for the MAC addresses that the OVN routers of Incus networks have learned.

By default, OVN keeps these addresses forever. If the upstream router were replaced, traffic from instances would still
be sent to the MAC address of the old router.
"""

import json
from collections.abc import Iterator

LIST = ("--format=json", "--columns=name,options", "list", "Logical_Router")
EVERY = 60
"""Seconds between two checks for new routers."""

_OPTION, _SECONDS = "mac_binding_age_threshold", 120


def changes(listing: str) -> Iterator[str]:
    """Yield the ovn-nbctl arguments that set the expiry time on routers that do not have one yet."""
    for name, (_, options) in json.loads(listing)["data"]:
        if name.startswith("incus-net") and _OPTION not in dict(options):
            yield from ("--", "--if-exists", "set", "Logical_Router", name, f"options:{_OPTION}={_SECONDS}")
