"""Headless Chromium in a network namespace, driven through the DevTools protocol on a pipe."""

import base64
import json
import os
import select
import shutil
import subprocess
from contextlib import contextmanager

import pytest

from tests.lab.guests import wait_for

LAPTOP, PHONE = (1366, 768), (390, 844)
needs_chromium = pytest.mark.skipif(
    not all(map(shutil.which, ("chromium", "certutil"))), reason="needs chromium and libnss3-tools"
)

_OPTIONS = (
    *("--headless", "--no-sandbox", "--disable-gpu", "--no-first-run", "--no-proxy-server", "--hide-scrollbars"),
    *("--disable-background-networking", "--disable-component-update", "--remote-debugging-pipe"),
)
_SECONDS = 90


@contextmanager
def chromium(namespace, home, ca):
    """Yield a browser that trusts the CA with the certificate `ca`, and no other certificate of the cluster."""
    (store := home / ".pki/nssdb").mkdir(parents=True)
    subprocess.run(["certutil", "-N", "--empty-password", "-d", f"sql:{store}"], check=True)
    subprocess.run(
        ["certutil", "-A", "-a", "-n", "ca", "-t", "C,,", "-d", f"sql:{store}"], input=ca.encode(), check=True
    )
    on_pipe = ("sh", "-c", 'exec "$@" 3<&0 4>&1 </dev/null >/dev/null 2>&1', "sh")
    argv = ["ip", "netns", "exec", namespace, *on_pipe, "chromium", *_OPTIONS, f"--user-data-dir={home}/profile"]
    environment = {"HOME": str(home), "PATH": os.environ["PATH"]}
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0, env=environment) as process:
        try:
            yield Browser(process)
        finally:
            process.terminate()


class Browser:
    """One tab. It answers a request for a password with `login`, and cancels if that is None or was refused."""

    def __init__(self, process):
        self._process, self._unread, self._last_id, self._session = process, b"", 0, {}
        self._tried = set()
        self.login = None
        self.requests, self.complaints, self.status = [], [], None
        target = self.call("Target.createTarget", url="about:blank")
        self._session = self.call("Target.attachToTarget", **target, flatten=True)
        for domain in ("Page", "Runtime", "Log", "Network"):
            self.call(f"{domain}.enable")
        self.call("Fetch.enable", handleAuthRequests=True)
        self.resize(LAPTOP)

    def _send(self, method, **parameters):
        self._last_id += 1
        message = {"id": self._last_id, "method": method, "params": parameters, **self._session}
        self._process.stdin.write(json.dumps(message).encode() + b"\0")
        return self._last_id

    def _receive(self):
        while b"\0" not in self._unread:
            assert select.select([self._process.stdout], [], [], _SECONDS)[0], "Chromium does not answer"
            chunk = self._process.stdout.read(1 << 20)
            assert chunk, "Chromium has exited"
            self._unread += chunk
        line, _, self._unread = self._unread.partition(b"\0")
        message = json.loads(line)
        self._handle_event(message.get("method"), message.get("params"))
        return message

    def _handle_event(self, method, event):
        if method == "Fetch.requestPaused":
            self.requests.append(event["request"]["url"])
            self._send("Fetch.continueRequest", requestId=event["requestId"])
        elif method == "Fetch.authRequired":
            answer = {"response": "CancelAuth"}
            if self.login and event["requestId"] not in self._tried:
                answer = {"response": "ProvideCredentials", "username": self.login[0], "password": self.login[1]}
            self._tried.add(event["requestId"])
            self._send("Fetch.continueWithAuth", requestId=event["requestId"], authChallengeResponse=answer)
        elif method == "Network.responseReceived" and event["type"] == "Document":
            self.status = event["response"]["status"]
        elif method == "Runtime.exceptionThrown":
            self.complaints.append(event["exceptionDetails"])
        elif method == "Log.entryAdded" and event["entry"]["source"] == "security":
            self.complaints.append(event["entry"]["text"])

    def call(self, method, **parameters):
        number = self._send(method, **parameters)
        while (message := self._receive()).get("id") != number:
            pass
        assert "error" not in message, message
        return message["result"]

    def evaluate(self, expression):
        answer = self.call("Runtime.evaluate", expression=expression, returnByValue=True, awaitPromise=True)
        assert "exceptionDetails" not in answer, answer
        return answer["result"].get("value")

    def resize(self, size):
        metrics = {"width": size[0], "height": size[1], "deviceScaleFactor": 1, "mobile": size == PHONE}
        self.call("Emulation.setDeviceMetricsOverride", **metrics)

    def open(self, url):
        """Load a page anew, and return its HTTP status, or Chromium's error if there is no response."""
        self.call("Page.navigate", url="about:blank")
        self.status = None
        error = self.call("Page.navigate", url=url).get("errorText")
        loaded = "document.readyState == 'complete' && location.href != 'about:blank'"
        wait_for(url, lambda: self.evaluate(loaded), _SECONDS)
        return self.status or error

    def text(self, selector="body"):
        """Return the visible text of an element."""
        return self.evaluate(f"document.querySelector({json.dumps(selector)})?.innerText ?? ''")

    def click(self, selector):
        self.evaluate(f"document.querySelector({json.dumps(selector)}).click()")

    def choose(self, selector, value):
        """Select an option of a list."""
        element = f"document.querySelector({json.dumps(selector)})"
        self.evaluate(f"{element}.value = {json.dumps(value)}; {element}.dispatchEvent(new Event('change'))")

    def type(self, selector, text):
        """Replace the content of a field."""
        self.evaluate(f"document.querySelector({json.dumps(selector)}).select()")
        self.call("Input.insertText", text=text)

    def screenshot(self, file, *, whole=True):
        width, height = self.evaluate("[innerWidth, document.documentElement.scrollHeight]")
        area = {"clip": {"x": 0, "y": 0, "width": width, "height": height, "scale": 1}} if whole else {}
        picture = self.call("Page.captureScreenshot", captureBeyondViewport=whole, **area)
        file.write_bytes(base64.b64decode(picture["data"]))
