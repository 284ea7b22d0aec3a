"""Check that each gateway can store, return and delete an object.

This program runs on a host, and the test user's keys never leave the process. It prints the error of each gateway and
the list of all users. Example:

    python3 - '{"gateways": {"node1": "10.50.1.1"}, "port": 7480, "ca": "", "seconds": 5}'
"""

import hashlib
import hmac
import json
import secrets
import ssl
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection, HTTPSConnection
from typing import Any

USER = "meshctl"
"""The name of the S3 test user and of its bucket. The bucket is empty between checks."""

_SIGNED = "host;x-amz-content-sha256;x-amz-date"


class Client:
    """A minimal S3 client for one gateway, which signs requests with AWS Signature Version 4."""

    def __init__(self, address: str, options: Any, access: str, secret: str) -> None:
        port, seconds = options["port"], options["seconds"]
        self.name = f"[{address}]:{port}" if ":" in address else f"{address}:{port}"
        self.access, self.secret = access, secret
        if options["ca"]:
            trusted = ssl.create_default_context(cafile=options["ca"])
            self.connection: HTTPConnection = HTTPSConnection(address, port, timeout=seconds, context=trusted)
        else:
            self.connection = HTTPConnection(address, port, timeout=seconds)

    def ask(self, method: str, path: str, body: bytes = b"") -> "tuple[int, bytes]":
        """Send a signed request, and return the HTTP status and body of the response."""
        now, digest = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()), hashlib.sha256(body).hexdigest()
        scope = f"{now[:8]}/us-east-1/s3/aws4_request"
        headers = {"host": self.name, "x-amz-content-sha256": digest, "x-amz-date": now}
        lines = [method, path, "", *(f"{name}:{value}" for name, value in headers.items()), "", _SIGNED, digest]
        request = hashlib.sha256("\n".join(lines).encode()).hexdigest()
        key = f"AWS4{self.secret}".encode()
        for part in (*scope.split("/"), f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{request}"):
            key = hmac.digest(key, part.encode(), "sha256")
        credential = f"Credential={self.access}/{scope}, SignedHeaders={_SIGNED}, Signature={key.hex()}"
        self.connection.request(method, path, body, {**headers, "authorization": f"AWS4-HMAC-SHA256 {credential}"})
        answer = self.connection.getresponse()
        return answer.status, answer.read()


def fault_of(client: Client, name: str) -> str:
    """Write, read and delete a test object. Return a description of the error, or "" on success."""
    path, content = f"/{USER}/{name}-{secrets.token_hex(8)}", f"{name} {time.time()}".encode()
    try:
        status, body = client.ask("PUT", path, content)
        if status == 404:  # noqa: PLR2004  (no bucket yet)
            client.ask("PUT", f"/{USER}")
            status, body = client.ask("PUT", path, content)
        if status == 200:  # noqa: PLR2004
            status, body = client.ask("GET", path)
            deleted, _ = client.ask("DELETE", path)
            if body != content:
                return f"the object that was read differs from the object that was stored (HTTP {status})"
            return "" if deleted in {200, 204} else f"the object cannot be deleted (HTTP {deleted})"
    except Exception as error:  # noqa: BLE001  (any error is a test result)
        return f"{type(error).__name__}: {error}"
    finally:
        client.connection.close()
    return f"HTTP {status}: {body[:200].decode(errors='replace')}"


def main() -> None:
    """Test all gateways in parallel, and print the results as JSON."""
    options = json.loads(sys.argv[1])
    result = subprocess.run(["radosgw-admin", "user", "info", f"--uid={USER}"], stdout=subprocess.PIPE, check=False)
    if result.returncode:
        sys.exit(result.returncode)  # radosgw-admin has already printed the error
    key = json.loads(result.stdout)["keys"][0]
    clients = {
        name: Client(address, options, key["access_key"], key["secret_key"])
        for name, address in options["gateways"].items()
    }
    with ThreadPoolExecutor(len(clients)) as pool:
        faults = dict(zip(clients, pool.map(fault_of, clients.values(), clients), strict=True))
    users = []
    for name, client in clients.items():
        if not faults[name]:
            users = json.loads(client.ask("GET", "/admin/metadata/user")[1])
            break
    sys.stdout.write(json.dumps({"faults": faults, "users": users}))


if __name__ == "__main__":
    main()
