"""Run on a host: requests to Incus' API as a tenant sends them, with a certificate; prints status and error of each."""

import http.client
import json
import ssl
import sys

HOST, CERTIFICATE, KEY = sys.argv[1:4]
RUNNING = 103


def ask(link, method, path, body=None):
    """Status and answer; of an operation, how it ended."""
    link.request(method, path, None if body is None else json.dumps(body), {"Content-Type": "application/json"})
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
    context.load_cert_chain(CERTIFICATE, KEY)
    answers = []
    for request in json.load(sys.stdin):
        link = http.client.HTTPSConnection(HOST, 8443, context=context, timeout=250)
        answers.append(ask(link, *request))
    json.dump(answers, sys.stdout)


main()
