"""Clients of the Incus API on node1, with certificates or with tokens of a small OpenID Connect provider."""

import base64
import json
import time
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import padding, rsa

from tests.lab.conftest import Lab
from tests.lab.guests import until
from tests.unit.topology.certificates import keyed

ADDRESS, FOLDER = "10.50.1.1", "/root/clients"
ISSUER = "http://127.0.0.1:8099"
OIDC = {"issuer": ISSUER, "client": "incus"}
_PROGRAM = Path(__file__).with_name("tenant_client.py").read_text()


def _put(lab, name, text):
    lab.ssh("node1", f"mkdir -p $(dirname {FOLDER}/{name}) && cat >{FOLDER}/{name}", given=text)
    return f"{FOLDER}/{name}"


@dataclass(frozen=True)
class Client:
    lab: Lab
    files: tuple[str, ...]
    certificate: str = ""

    @classmethod
    def with_certificate(cls, lab, name):
        certificate, key = keyed(name)
        return cls(lab, (_put(lab, f"{name}.crt", certificate), _put(lab, f"{name}.key", key)), certificate)

    @classmethod
    def trusted_by_hand(cls, lab, name, options=""):
        client = cls.with_certificate(lab, name)
        lab.ssh("node1", f"incus config trust add-certificate {client.files[0]} --name {name} {options}")
        return client

    def ask(self, *requests):
        """Return the status, the error and the content of the answer to each request."""
        command = f"python3 {_put(self.lab, 'client.py', _PROGRAM)} {ADDRESS} {' '.join(self.files)}"
        return json.loads(self.lab.ssh("node1", command, given=json.dumps(requests)))

    def may(self, *request):
        """Return whether a request is allowed. Any answer other than a success or a refusal fails the test."""
        ((status, error, _),) = self.ask(request)
        assert status in {200, 201, 403}, error
        return status != 403

    def is_administrator(self):
        return self.may("PATCH", "/1.0", {"config": {"user.trial": ""}})

    def names(self, collection):
        """Return the names that the client sees in a collection."""
        ((status, error, listed),) = self.ask(("GET", f"{collection}?recursion=1"))
        assert status == 200, error
        return sorted(one["name"] for one in listed)


def _encoded(content):
    return base64.urlsafe_b64encode(content).rstrip(b"=").decode()


@contextmanager
def provider(lab):
    """Publish a provider's key on node1, and yield a function that logs a user in with a token signed by it."""
    key = rsa.generate_private_key(public_exponent=65537, key_size=2048)
    modulus = _encoded(key.public_key().public_numbers().n.to_bytes(256))
    published = {"kty": "RSA", "use": "sig", "alg": "RS256", "kid": "lab", "n": modulus, "e": "AQAB"}
    _put(lab, "www/keys", json.dumps({"keys": [published]}))
    _put(lab, "www/.well-known/openid-configuration", json.dumps({"issuer": ISSUER, "jwks_uri": f"{ISSUER}/keys"}))

    def log_in(user):
        now = int(time.time())
        claims = {"iss": ISSUER, "sub": user, "aud": ["incus"], "iat": now, "exp": now + 3600}
        signed = ".".join(_encoded(json.dumps(part).encode()) for part in ({"alg": "RS256", "kid": "lab"}, claims))
        signature = key.sign(signed.encode(), padding.PKCS1v15(), hashes.SHA256())
        return Client(lab, (_put(lab, f"{user}.token", f"{signed}.{_encoded(signature)}"),))

    lab.ssh("node1", f"systemd-run -q -G -u provider python3 -m http.server -b 127.0.0.1 -d {FOLDER}/www 8099")
    try:
        until(lab, "node1", "ss -Hltn | grep -F 127.0.0.1:8099", 30)
        yield log_in
    finally:
        lab.ssh("node1", "systemctl stop provider")
