"""Send requests to the Incus API as a client does, and print each status and answer. This program runs on a host.

The arguments are the server's address, and either the files of a certificate and its key, or the file of a token.
"""

import http.client
import json
import ssl
import sys
from pathlib import Path

HOST, *CREDENTIALS = sys.argv[1:]
HEADERS = {"Content-Type": "application/json"}
RUNNING = 103


def ask(link, method, path, body=None):
    """Status and answer; of an operation, how it ended."""
    link.request(method, path, None if body is None else json.dumps(body), HEADERS)
    answer = link.getresponse()
    status, text = answer.status, answer.read()
    told = json.loads(text) if text.startswith(b"{") else {"error": text.decode()}
    if status != http.HTTPStatus.ACCEPTED:
        return status, told.get("error", ""), told.get("metadata")
    ended = {"status_code": RUNNING}
    while ended["status_code"] == RUNNING:  # a busy member's answer may come before the end
        _, _, ended = ask(link, "GET", f"{told['operation']}/wait?timeout=240")
    return ended["status_code"], ended["err"], None


def main():
    """Requests come as JSON: a list of method, path and body."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE  # it is this host
    if len(CREDENTIALS) == 1:
        HEADERS["Authorization"] = f"Bearer {Path(CREDENTIALS[0]).read_text()}"
    else:
        context.load_cert_chain(*CREDENTIALS)
    answers = []
    for request in json.load(sys.stdin):
        link = http.client.HTTPSConnection(HOST, 8443, context=context, timeout=250)
        answers.append(ask(link, *request))
    json.dump(answers, sys.stdout)


main()
