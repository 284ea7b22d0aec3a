"""Wait for the messages that alerts send."""

import json
import time
from urllib.parse import quote

from meshctl.roles.monitoring.rules import RECENT
from tests.lab.guests import wait_for

WITHIN = 120
_SUPPRESSED = " or ".join(f"max_over_time(meshctl:{state}[{RECENT}])" for state in ("quiet", "operated", "host_away"))


def query(lab, expression, node="node1"):
    answer = lab.ssh("node1", f"busybox wget -qO- http://{node}:9483/api/v1/query?query={quote(expression)}")
    return json.loads(answer)["data"]["result"]


def wait_for_calm(lab):
    """Wait until no alert but the heartbeat is pending or firing, and nothing would suppress a new one."""
    active = f'ALERTS{{alertname!="heartbeat"}} or {_SUPPRESSED}'
    wait_for("the end of all alerts", lambda: query(lab, active), 420, accept=lambda found: not found, pause=5)


def sent_alerts(inbox, since):
    """Return the alerts of all notifications of the webhook, with the `seconds` after which each has arrived."""
    hooks = [one for one in inbox.received if one.path == "/hook" and one.at > since]
    return [{**alert, "seconds": hook.at - since} for hook in hooks for alert in hook.body["alerts"]]


def changed_alerts(inbox, since, status):
    """Return the sorted names of the alerts that have changed to a status. Notifications repeat unchanged alerts."""
    last, names = {}, []
    for alert in sent_alerts(inbox, since):
        if alert["status"] == status and last.get(alert["fingerprint"], "resolved") != status:
            names.append(alert["labels"]["alertname"])
        last[alert["fingerprint"]] = alert["status"]
    return sorted(names)


def heartbeats(inbox, since):
    return [one.at for one in inbox.received if one.path == "/alive" and one.at > since]


def told(inbox, since, status="firing"):
    """Seconds until the first message, by alert."""
    hooks = [one for one in inbox.received if one.path == "/hook" and one.at > since and one.body["status"] == status]
    return {one.body["commonLabels"]["alertname"]: round(one.at - since) for one in reversed(hooks)}


def awaited(inbox, since, names, status="firing"):
    seconds = since + 2 * WITHIN - time.monotonic()
    return wait_for(list(names), lambda: told(inbox, since, status), seconds, accept=set(names).issubset)
