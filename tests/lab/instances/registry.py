"""An OCI registry in the lab, with one image that serves a page."""

import gzip
import hashlib
import io
import json
import tarfile
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from tests.lab.site_servers import serving

_MEDIA = "application/vnd.oci.image."


def _digest(data):
    return f"sha256:{hashlib.sha256(data).hexdigest()}"


def _documents():
    """Return the answers by the last part of their paths."""
    with tarfile.open(fileobj=(tar := io.BytesIO()), mode="w") as archive:
        archive.add("/bin/busybox", "bin/busybox")
        archive.add("/etc", "etc", recursive=False)
    rootfs, command = {"type": "layers", "diff_ids": [_digest(tar.getvalue())]}, ["/bin/busybox", "httpd", "-f"]
    image = {"architecture": "amd64", "os": "linux", "created": "2026-01-01T00:00:00Z", "rootfs": rootfs}
    config, layer = json.dumps(image | {"config": {"Cmd": command}}).encode(), gzip.compress(tar.getvalue())
    first, *layers = (
        {"mediaType": _MEDIA + kind, "digest": _digest(data), "size": len(data)}
        for kind, data in (("config.v1+json", config), ("layer.v1.tar+gzip", layer))
    )
    manifest = json.dumps({"schemaVersion": 2, "config": first, "layers": layers}).encode()
    blobs = {_digest(one): one for one in (config, layer, manifest)}
    return blobs | {"": b"{}", "stable": manifest, "list": b'{"tags": ["stable"]}'}


def serving_registry(lab, address, port):
    documents = _documents()

    class Handler(BaseHTTPRequestHandler):
        def handle(self):
            if self.rfile.peek(1).startswith(b"G"):  # skopeo tries TLS first.
                super().handle()

        def do_GET(self):
            body = documents.get(self.path.rpartition("/")[2], b"")
            self.send_response_only(200 if body else 404)
            self.send_header("Content-Type", f"{_MEDIA}manifest.v1+json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    return serving(lab, ThreadingHTTPServer, (address, port), Handler)
