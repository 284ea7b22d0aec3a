"""A web server and a mail server that keep what they are sent."""

import json
import threading
from base64 import b64decode
from contextlib import AbstractContextManager
from email import message_from_bytes, policy
from http.server import BaseHTTPRequestHandler
from socketserver import StreamRequestHandler, ThreadingTCPServer
from time import monotonic, sleep
from typing import Any, NamedTuple


class Received(NamedTuple):
    at: float
    path: str
    secret: str
    body: Any


class _Web(BaseHTTPRequestHandler):
    def do_POST(self):
        content = self.rfile.read(int(self.headers["Content-Length"]))
        body = json.loads(content) if "json" in self.headers["Content-Type"] else None
        token = self.headers.get("Authorization", "").removeprefix("Bearer ")
        self.server.received.append(Received(monotonic(), self.path, token, body))
        self.send_response_only(401 if token == "wrong" else 200)  # noqa: S105  (no secret)
        self.end_headers()

    def do_GET(self):
        token = self.headers.get("Authorization", "").removeprefix("Bearer ")
        self.server.received.append(Received(monotonic(), self.path, token, None))
        self.send_response_only(200)
        self.end_headers()
        self.wfile.write(self.server.pages.get(self.path, "").encode())

    def do_PUT(self):
        self.do_POST()


class _Mail(StreamRequestHandler):
    def handle(self):
        sleep(self.server.greeting_delay)
        self.wfile.write(b"220 inbox\r\n")
        password = ""
        for line in self.rfile:
            verb = line[:4].upper()
            if verb == b"AUTH":
                password = b64decode(line.split()[2]).decode().split("\0")[2]
            if verb == b"DATA":
                self.wfile.write(b"354 go\r\n")
                mail = message_from_bytes(b"".join(iter(self.rfile.readline, b".\r\n")), policy=policy.default)
                self.server.received.append(Received(monotonic(), "mail", password, mail))
            answers = {b"EHLO": b"250-inbox\r\n250 AUTH PLAIN", b"AUTH": b"235 ok", b"QUIT": b"221 bye"}
            self.wfile.write(answers.get(verb, b"250 ok") + b"\r\n")


class Inbox(AbstractContextManager):
    def __init__(self, address, ports=(0, 0), greeting_delay=0):
        self.received = []
        self.pages = {}
        """The answers to GET requests, by path."""
        self._servers = [ThreadingTCPServer((address, p), kind) for p, kind in zip(ports, (_Web, _Mail), strict=True)]
        self.url, self.smtp = f"http://{address}:{self._servers[0].server_address[1]}", self._servers[1].server_address
        for server in self._servers:
            server.pages = self.pages
            server.received, server.greeting_delay, server.daemon_threads = self.received, greeting_delay, True
            threading.Thread(target=server.serve_forever, args=(0.1,), daemon=True).start()

    def __exit__(self, *_):
        for server in self._servers:
            server.shutdown()
            server.server_close()
