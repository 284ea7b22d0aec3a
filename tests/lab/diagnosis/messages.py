"""Wait for the messages that alerts send."""

import time

WITHIN = 90


def told(inbox, since, status="firing"):
    """Seconds until the first message, by alert."""
    hooks = [one for one in inbox.received if one.path == "/hook" and one.at > since and one.body["status"] == status]
    return {one.body["commonLabels"]["alertname"]: round(one.at - since) for one in reversed(hooks)}


def awaited(inbox, since, names, status="firing"):
    while not set(names) <= told(inbox, since, status).keys():
        assert time.monotonic() - since < 2 * WITHIN, told(inbox, since, status)
        time.sleep(1)
    return told(inbox, since, status)
