"""Format and deliver Alertmanager notifications.

The exporter delivers the notifications because Alertmanager has no built-in support for ntfy or Matrix.
"""

import json
import smtplib
import ssl
import urllib.request
import uuid
from collections.abc import Mapping
from email.message import EmailMessage
from email.utils import formatdate, make_msgid
from typing import Any
from urllib.error import HTTPError
from urllib.parse import quote, urlsplit

from .sample import Settings

SECONDS = 8
"""The timeout in seconds for sending a notification. It is shorter than Alertmanager's own timeout."""
HEARTBEAT = "heartbeat"
"""The name of the channel to an outside monitor, and of the alert that always fires for it."""
NTFY = 3900
"""The maximum text size in bytes for ntfy, which rejects a message of 4096 bytes or turns it into an attachment."""


def format_notification(notification: Mapping[str, Any]) -> tuple[str, str]:
    """Return the title and body of a notification, with the summary, risk and fix of each alert."""
    alerts = sorted(notification["alerts"], key=lambda alert: alert["status"])
    forms = {"firing": "{summary}\nRisk: {risk}\nWhat to do: {fix}", "resolved": "Resolved: {summary}"}
    parts = [forms[alert["status"]].format_map(alert["annotations"]) for alert in alerts]
    more = f" (and {len(parts) - 1} more)" if parts[1:] else ""
    return f"{alerts[0]['labels']['cluster']}: {parts[0].splitlines()[0]}{more}", "\n\n".join(parts)


def truncate_text(text: str) -> str:
    """Truncate a text that is too long for ntfy, replacing the last alerts with their count."""
    parts = text.split("\n\n")
    kept = len(parts)
    while kept > 1 and len(json.dumps("\n\n".join(parts[:kept]))) > NTFY:
        kept -= 1
    return "\n\n".join([*parts[:kept], *([f"… and {len(parts) - kept} more"] if parts[kept:] else [])])


def send(kind: str, channel: Settings, secret: str, notification: Mapping[str, Any]) -> None:
    """Send a notification through one channel. Raises OSError if the server does not accept it."""
    if kind == HEARTBEAT:
        _http("GET", channel["url"], secret)
        return
    title, text = format_notification(notification)
    whole = f"{title.partition(':')[0]}: {text}"
    if kind == "mail":
        _mail(channel, secret, title, text)
    elif kind == "ntfy":
        server, _, topic = channel["url"].rstrip("/").rpartition("/")
        urgent = notification["status"] == "firing" and notification["commonLabels"].get("severity") == "critical"
        _http(
            "POST",
            f"{server}/",
            secret,
            {"topic": topic, "title": title, "message": truncate_text(text), "priority": 3 + urgent},
        )
    elif kind == "matrix":
        room = f"{channel['url'].rstrip('/')}/_matrix/client/v3/rooms/{quote(channel['room'])}"
        _http("PUT", f"{room}/send/m.room.message/{uuid.uuid4()}", secret, {"msgtype": "m.text", "body": whole})
    else:
        _http("POST", channel["url"], secret, {**notification, "text": whole})


def _http(method: str, url: str, token: str, body: object = None) -> None:
    headers = {"Content-Type": "application/json", "User-Agent": "meshctl"}
    content = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(url, content, headers, method=method)  # noqa: S310  (a `Url`)
    if token:
        request.add_unredirected_header("Authorization", f"Bearer {token}")
    try:
        answer = urllib.request.urlopen(request, timeout=SECONDS)  # noqa: S310  (the same)
    except HTTPError as error:
        error.close()  # The error holds the connection.
        raise
    with answer:
        if answer.url != url:  # urllib followed a redirect, without the body and the token.
            raise OSError(f"the server redirects to a different address on {urlsplit(answer.url).netloc}")


def _mail(channel: Settings, password: str, title: str, text: str) -> None:
    message, sender = EmailMessage(), channel["sender"] or channel["to"]
    message["From"], message["To"], message["Subject"] = sender, channel["to"], title
    message["Date"], message["Message-ID"] = formatdate(), make_msgid(domain=sender.partition("@")[2])
    message.set_content(text)
    place, context = (channel["server"], channel["port"]), ssl.create_default_context()
    if channel["tls"] == "implicit":
        server: smtplib.SMTP = smtplib.SMTP_SSL(*place, timeout=SECONDS, context=context)
    else:
        server = smtplib.SMTP(*place, timeout=SECONDS)
    with server:
        if channel["tls"] == "starttls":
            server.starttls(context=context)
        if password:
            server.login(channel["user"] or sender, password)
        server.send_message(message)
