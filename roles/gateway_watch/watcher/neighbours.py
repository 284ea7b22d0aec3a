"""Let the MAC addresses expire that Incus' routers have learned.

OVN keeps them forever by default. After the owner has replaced the uplink's router, instances would go on sending to
the old one.
"""

import json
from collections.abc import Iterator

LIST = ("--format=json", "--columns=name,options", "list", "Logical_Router")
EVERY = 60
"""Seconds between two checks for new routers."""

_OPTION, _SECONDS = "mac_binding_age_threshold", 120


def changes(listing: str) -> Iterator[str]:
    """Yield the arguments of ovn-nbctl that set the expiry. A value of the owner's stays."""
    for name, (_, options) in json.loads(listing)["data"]:
        if name.startswith("incus-net") and _OPTION not in dict(options):
            yield from ("--", "--if-exists", "set", "Logical_Router", name, f"options:{_OPTION}={_SECONDS}")
