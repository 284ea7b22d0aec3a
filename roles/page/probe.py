"""Request the status page without a login: `python3 - ADDRESS PORT CERTIFICATE SECONDS`. This runs on the hosts.

It prints what is wrong, and nothing if the server presents the certificate in that file and asks for the password.
"""

import ssl
import sys
from contextlib import closing
from http import HTTPStatus
from http.client import HTTPException, HTTPSConnection
from pathlib import Path


def fault(address: str, port: str, certificate: str, seconds: str) -> str:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE  # The certificate is compared below.
    try:
        with closing(HTTPSConnection(address, int(port), timeout=float(seconds), context=context)) as connection:
            connection.request("GET", "/")
            presented = connection.sock.getpeercert(binary_form=True)
            status = connection.getresponse().status
        if presented != ssl.PEM_cert_to_DER_cert(Path(certificate).read_text(encoding="ascii")):
            return f"the server does not present {certificate}"
    except (OSError, HTTPException, ValueError) as error:
        return str(error) or repr(error)
    return "" if status == HTTPStatus.UNAUTHORIZED else f"a request without a login got the status {status}"


if __name__ == "__main__":
    sys.stdout.write(fault(*sys.argv[1:]))
