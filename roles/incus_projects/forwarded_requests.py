"""Ask the local Incus daemon how it answers other clients. This program runs on a host, and changes nothing.

A member forwards a client's request with the client's name in two headers, and the receiver authorizes that client.
The program sends such requests with the member's own certificate, so it needs neither a client's key nor a login.

The arguments are the daemon's address and port, a timeout, and a JSON list of requests. Each request is a protocol, a
client and a path. The output is a JSON list with the HTTP status of each.
"""

import http.client
import json
import ssl
import sys


def main() -> None:
    """Send the requests, and print the status of each."""
    address, port, timeout, requests = sys.argv[1:]
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE  # The address is this host's own.
    context.load_cert_chain("/var/lib/incus/server.crt", "/var/lib/incus/server.key")
    connection = http.client.HTTPSConnection(address, int(port), context=context, timeout=float(timeout))
    statuses = []
    for protocol, client, path in json.loads(requests):
        headers = {"X-Incus-forwarded-protocol": protocol, "X-Incus-forwarded-username": client}
        connection.request("GET", path, headers=headers)
        response = connection.getresponse()
        response.read()
        statuses.append(response.status)
    json.dump(statuses, sys.stdout)


if __name__ == "__main__":
    main()
