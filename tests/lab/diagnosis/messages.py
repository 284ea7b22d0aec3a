"""Wait for the messages that alerts send."""

import json
import time
from urllib.parse import quote

from meshctl.roles.monitoring.rules import RECENT

WITHIN = 120
_SUPPRESSED = " or ".join(f"max_over_time(meshctl:{state}[{RECENT}])" for state in ("quiet", "operated", "host_away"))


def query(lab, expression, node="node1"):
    answer = lab.ssh("node1", f"busybox wget -qO- http://{node}:9483/api/v1/query?query={quote(expression)}")
    return json.loads(answer)["data"]["result"]


def wait_for_calm(lab):
    """Wait until no alert but the heartbeat is pending or firing, and nothing would suppress a new one."""
    began = time.monotonic()
    while left := query(lab, f'ALERTS{{alertname!="heartbeat"}} or {_SUPPRESSED}'):
        assert time.monotonic() - began < 420, left
        time.sleep(5)


def told(inbox, since, status="firing"):
    """Seconds until the first message, by alert."""
    hooks = [one for one in inbox.received if one.path == "/hook" and one.at > since and one.body["status"] == status]
    return {one.body["commonLabels"]["alertname"]: round(one.at - since) for one in reversed(hooks)}


def awaited(inbox, since, names, status="firing"):
    while not set(names) <= told(inbox, since, status).keys():
        assert time.monotonic() - since < 2 * WITHIN, told(inbox, since, status)
        time.sleep(1)
    return told(inbox, since, status)
