"""Ask and nudge the monitor on this host through its admin socket, which needs no quorum. A host may have none."""

import re
from typing import Any

from meshctl.agent.system import System

PORT = 3300
_SLOW = 30
"""The age at which Ceph reports a request as slow, in seconds."""


def drop_ignored_requests(system: System, own_name: str) -> None:
    """Close the sessions of OSDs whose request the leader has ignored. The OSDs reconnect at once.

    An OSD that was marked down while it was peering gets no reply to `osd_alive`. The monitor that forwarded the
    request then reports SLOW_OPS for as long as the session lasts (Ceph's issue 55101, not fixed in 18.2).
    """
    requests = _ask(system, own_name, "ops", format="json").get("ops", ())
    ignored = (one for one in requests if one["description"].startswith("osd_alive(") and one["age"] > _SLOW)
    sources = " ".join(one["type_data"]["info"]["source"] for one in ignored)
    for address in sorted(set(re.findall(r"v2:(\S+):\d+/", sources))):
        system.run("ss", "-Ktn", "src", f"*:{PORT}", "dst", address)


def _ask(system: System, own_name: str, prefix: str, **arguments: str) -> dict[str, Any]:
    socket = f"/run/ceph/ceph-mon.{own_name}.asok"
    if not system.path(socket).exists():
        return {}
    (answer,) = system.ceph({"prefix": prefix, "to": socket, **arguments})
    return dict(answer or {})
