"""Read and change a host's power state through the Redfish API of its BMC."""

import base64
import hashlib
import json
import re
import ssl
import time
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import cached_property
from http import HTTPStatus
from http.client import HTTPException, HTTPSConnection
from threading import Event
from typing import Any, TypeVar
from urllib.parse import urlsplit

from meshctl.errors import ConnectError, HostError, RefusedError
from meshctl.services.secret_files import read_secret
from meshctl.topology import Node, Topology

ON, OFF = "on", "off"
_STATES = {"On": ON, "Off": OFF, "PoweringOn": "powering on", "PoweringOff": "powering off", "Paused": "paused"}
_LONGEST_ANSWER, _LONGEST_MESSAGE = 1 << 20, 400
_POLL_INTERVAL = 2
_CHECK_URL = "Check `bmc.url`, and that Redfish is enabled on the BMC."
_TRY_AGAIN = "The BMC may be busy or restarting. Check the host's power state, and run the command again."
_T = TypeVar("_T")


class TransientError(ConnectError):
    """The BMC reports a server error, or has stopped answering. A BMC that was never reached is not transient."""


class Redfish:
    """A client for one host's BMC. It uses no proxy and follows no redirect, so only the BMC gets the password."""

    def __init__(self, topology: Topology, node: Node, timeout: float, cancelled: Event) -> None:
        if node.bmc is None:
            raise HostError(node.name, "no BMC is configured", advice="Add `bmc` to the node in the topology.")
        self._name, self._bmc, self._timeout, self._cancelled = node.name, node.bmc, timeout, cancelled
        self._password = read_secret(topology, node, "bmc.secret", node.bmc.secret)
        self._credentials = base64.b64encode(f"{node.bmc.user}:{self._password}".encode()).decode()
        self._reached = False

    def state(self, seconds: float = 0) -> str:
        """Return the power state, such as `on` or `off`. Transient errors are retried for `seconds`."""
        return self._retry(self._read_state, time.monotonic() + seconds)

    def switch_on(self, seconds: float) -> None:
        """Switch the host on unless it is on, and wait until the BMC reports that."""
        if self.state(seconds) == _STATES["PoweringOff"]:
            self._wait(OFF, seconds, "Run the command again when the host is off.")
        self._reset_unless({ON, _STATES["PoweringOn"]}, ("On", "ForceOn"), seconds)
        self._wait(ON, seconds, "Check the BMC's event log and the host's power supply.")

    def switch_off(self, seconds: float, *, force: bool) -> None:
        """Shut the host down, or cut its power if `force` is set, and wait until it is off."""
        self._reset_unless({OFF}, ("ForceOff",) if force else ("GracefulShutdown", "PushPowerButton"), seconds)
        advice = "The host may still be stopping its instances. If it hangs, cut its power with --force."
        self._wait(OFF, seconds, "Check the BMC's event log." if force else advice)

    def _read_state(self) -> str:
        return _STATES.get(str(_field(self._request(self._system), "PowerState")), "unknown")

    def _wait(self, wanted: str, seconds: float, advice: str) -> None:
        deadline = time.monotonic() + seconds
        while (state := self._retry(self._read_state, deadline)) != wanted:
            if not self._pause(deadline):
                raise HostError(self._name, f"the power is still {state} after {seconds:g} s", advice=advice)

    def _retry(self, attempt: Callable[[], _T], deadline: float) -> _T:
        """Repeat an attempt after each transient error, and raise the last error at the deadline."""
        while True:
            try:
                return attempt()
            except TransientError:
                if not self._pause(deadline):
                    raise

    def _pause(self, deadline: float) -> bool:
        """Wait before the next request. Return False if the deadline has passed or the command was cancelled."""
        left = deadline - time.monotonic()
        return left > 0 and not self._cancelled.wait(timeout=min(_POLL_INTERVAL, left))

    def _reset_unless(self, states: set[str], types: Sequence[str], seconds: float) -> None:
        """Request a reset unless the host is in one of the power states.

        Every attempt reads the state first, because the BMC may have carried out a request whose answer was lost.
        """

        def attempt() -> None:
            if self._read_state() not in states:
                self._reset(*types)

        self._retry(attempt, time.monotonic() + seconds)

    def _reset(self, *types: str) -> None:
        """Request the first of the reset types that the BMC supports."""
        action = _field(self._request(self._system), "Actions", "#ComputerSystem.Reset")
        allowed = _list(action, "ResetType@Redfish.AllowableValues") or self._types_in_action_info(action)
        supported = [kind for kind in types if not allowed or kind in allowed]
        if not supported:
            message = f"the BMC does not support {' or '.join(types)}, only {self._printable(map(str, allowed), ', ')}"
            raise HostError(self._name, message, advice="Use the BMC's own interface.")
        self._request(self._path(_field(action, "target")), {"ResetType": supported[0]})

    def _types_in_action_info(self, action: Any) -> list[Any]:
        """Return the reset types in the action's ActionInfo resource, or [] if the BMC does not provide one."""
        try:
            info = self._request(self._path(_field(action, "@Redfish.ActionInfo")))
        except TransientError:
            raise
        except HostError:  # The resource is optional. If the reset fails too, its error is reported.
            return []
        parameters = (one for one in _list(info, "Parameters") if _field(one, "Name") == "ResetType")
        return _list(next(parameters, None), "AllowableValues")

    @cached_property
    def _system(self) -> str:
        if path := "".join(self._bmc.url.partition("/redfish/v1/")[1:]):
            return path
        collection = self._path(_field(self._request("/redfish/v1/"), "Systems", "@odata.id"))
        paths = [self._path(_field(one, "@odata.id")) for one in _list(self._request(collection), "Members")]
        if len(paths) != 1:
            advice = f"Append this host's path to `bmc.url`: {', '.join(paths[:20])}" if paths else _CHECK_URL
            raise RefusedError(self._name, f"the BMC manages {len(paths)} systems", advice=advice)
        return paths[0]

    def _path(self, link: Any) -> str:
        if not isinstance(link, str) or not re.fullmatch(r"/redfish/[!-~]{1,300}", link):
            raise HostError(self._name, "the BMC's answer lacks a required Redfish link", advice=_CHECK_URL)
        return link

    def _request(self, path: str, body: dict[str, str] | None = None) -> Any:
        """Send a GET request, or a POST request with `body`, and return the parsed answer."""
        headers = {"Authorization": f"Basic {self._credentials}", "Accept": "application/json"}
        try:
            with closing(self._connect()) as connection:
                self._reached = True
                if body:
                    connection.request("POST", path, json.dumps(body), headers | {"Content-Type": "application/json"})
                else:
                    connection.request("GET", path, headers=headers)
                with connection.getresponse() as response:
                    status, content = response.status, response.read(_LONGEST_ANSWER)
        except (OSError, HTTPException, ValueError) as error:
            reason = (error.strerror or "timed out") if isinstance(error, OSError) else type(error).__name__
            message = f"the BMC at {self._bmc.url} does not answer: {reason}"
            if self._reached:
                raise TransientError(self._name, message, advice=_TRY_AGAIN) from error
            raise ConnectError(self._name, message, advice=_CHECK_URL) from error
        if status >= HTTPStatus.MULTIPLE_CHOICES:
            raise self._status_error(path, status, content)
        try:
            return None if body else json.loads(content)
        except ValueError:
            raise HostError(self._name, f"the BMC's answer for {path} is not JSON", advice=_CHECK_URL) from None

    def _status_error(self, path: str, status: int, content: bytes) -> HostError:
        """Return the error for a failed request, with the BMC's own message."""
        reason = f": {text}" if (text := self._printable(_messages(content), " ")) else ""
        message = f"the BMC answers {path} with HTTP status {status}{reason}"
        if status == HTTPStatus.UNAUTHORIZED:
            advice = f"Check `bmc.user`, and the password in {self._bmc.secret}."
            return ConnectError(self._name, f"the BMC rejects the user {self._bmc.user}{reason}", advice=advice)
        if status == HTTPStatus.FORBIDDEN:
            advice = f"Check that {self._bmc.user} may control the power, and that the BMC's licence includes Redfish."
            return ConnectError(self._name, message, advice=advice)
        if status >= HTTPStatus.INTERNAL_SERVER_ERROR and status != HTTPStatus.NOT_IMPLEMENTED:
            return TransientError(self._name, message, advice=_TRY_AGAIN)
        is_wrong_place = status < HTTPStatus.BAD_REQUEST or status == HTTPStatus.NOT_FOUND
        return HostError(self._name, message, advice=_CHECK_URL if is_wrong_place else "Check the BMC's event log.")

    def _printable(self, texts: Iterable[str], separator: str) -> str:
        """Join texts from the BMC into one short line, without control characters and without the password."""
        text = separator.join(texts).replace(self._credentials, "…").replace(self._password, "…")
        return " ".join("".join(c if c.isprintable() else " " for c in text).split())[:_LONGEST_MESSAGE]

    def _connect(self) -> HTTPSConnection:
        """Open a connection whose certificate has the configured fingerprint, or else a trusted signature."""
        fault = "does not match `bmc.fingerprint`"
        if not self._bmc.fingerprint:
            try:
                return self._open(ssl.create_default_context())
            except ssl.SSLCertVerificationError as error:
                fault = f"is not trusted: {error.verify_message}"
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        connection = self._open(context)
        seen = hashlib.sha256(connection.sock.getpeercert(binary_form=True) or b"").hexdigest()
        if seen == (self._bmc.fingerprint or "").replace(":", "").lower():
            return connection
        connection.close()
        advice = f'If the BMC\'s own interface shows this SHA-256 fingerprint, add it to `bmc`:\nfingerprint: "{seen}"'
        raise ConnectError(self._name, f"the BMC's certificate {fault}", advice=advice)

    def _open(self, context: ssl.SSLContext) -> HTTPSConnection:
        url = urlsplit(self._bmc.url)
        connection = HTTPSConnection(url.hostname or "", url.port or 443, timeout=self._timeout, context=context)
        connection.connect()
        return connection


def on_each(
    topology: Topology, nodes: Sequence[Node], action: Callable[[Redfish], str], timeout: float
) -> dict[str, str | HostError]:
    """Run an action on several BMCs at once, and return each result or error. `timeout` applies to one request."""
    cancelled = Event()

    def attempt(node: Node) -> str | HostError:
        try:
            return action(Redfish(topology, node, timeout, cancelled))
        except HostError as error:
            return error

    with ThreadPoolExecutor(len(nodes) or 1) as pool:
        try:
            return dict(zip((node.name for node in nodes), pool.map(attempt, nodes), strict=True))
        finally:
            cancelled.set()  # After Ctrl-C, the threads must stop waiting.


def _messages(content: bytes) -> list[str]:
    """Return the messages of a Redfish error response. Some BMCs, such as HPE's, send only a message ID."""
    try:
        error = _field(json.loads(content), "error")
    except ValueError:  # The web server in front of the Redfish service answers in HTML.
        return []
    details = [_field(one, "Message") or _field(one, "MessageId") for one in _list(error, "@Message.ExtendedInfo")]
    texts = [text for text in details if text] or [_field(error, "message")]
    return list(dict.fromkeys(text for text in texts if isinstance(text, str)))


def _list(document: Any, key: str) -> list[Any]:
    """Return a list in a document, or [] if it is missing."""
    value = _field(document, key)
    return value if isinstance(value, list) else []


def _field(document: Any, *keys: str) -> Any:
    """Return a nested value, or None if it is missing."""
    for key in keys:
        document = document.get(key) if isinstance(document, dict) else None
    return document
