"""Recognise a notification whose alert has ended or returned while Alertmanager waited for its turn.

An Alertmanager composes a notification, waits for the peers before it, and then sends what none of them has last sent.
If a peer has reported the end of the alert meanwhile, it would report the alert again, and later its end.
"""

import json
import logging
from collections.abc import Mapping
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from typing import Any

_SECONDS = 1
_log = logging.getLogger(__name__)


def is_outdated(notification: Mapping[str, Any], address: str, port: int) -> bool:
    """Return whether the Alertmanager at the address has another status for one of the notification's alerts.

    The answer is False if Alertmanager does not answer, because a duplicate does less harm than a lost alert.
    """
    try:
        active = _active_alerts(address, port)
    except (OSError, HTTPException, ValueError) as error:
        _log.warning("could not ask Alertmanager whether a notification is still current: %r", error)
        return False
    return any((alert["status"] == "firing") != (alert["fingerprint"] in active) for alert in notification["alerts"])


def _active_alerts(address: str, port: int) -> set[str]:
    with closing(HTTPConnection(address, port, timeout=_SECONDS)) as connection:
        connection.request("GET", "/api/v2/alerts")
        answer = json.load(connection.getresponse())
    if not isinstance(answer, list):
        raise HTTPException(f"Alertmanager answered {answer!r}")
    return {alert["fingerprint"] for alert in answer}
