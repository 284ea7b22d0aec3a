"""restic's rest-server and OpenSSH, as Debian packages them. They write as an unprivileged user."""

import base64
import hashlib
import os
import subprocess
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from meshctl.lab.image.build import image_path
from tests.lab.fetched import fetch
from tests.lab.guests import wait_for

USER, USER_ID = "backup", 34
"""An account that every Debian system has."""
LOGIN, PASSWORD = "home", "p@ss/word"

_SCRIPT = Path(__file__).with_name("server.sh")
_SSHD_CONFIG = """HostKey /etc/nas/host_key
AuthorizedKeysFile /etc/nas/id.pub
StrictModes no
UsePAM no
Subsystem sftp internal-sftp
ForceCommand internal-sftp
"""


@dataclass(frozen=True)
class Servers:
    """The servers of a NAS. They serve the subdirectory `nas`. The command prefix `inside` selects their network."""

    directory: Path
    address: str
    inside: tuple[str, ...] = ()

    @property
    def settings(self):
        return self.directory / "settings"

    def install(self):
        """Unpack the rest-server, and write the keys. The owner's files are `id`, `login` and `settings/tls.pem`."""
        (package,) = fetch(image_path("full") / "rootfs", self.directory / "apt", "restic-rest-server")
        subprocess.check_call(["dpkg-deb", "-x", package, self.directory / "package"])
        (self.directory / "nas").mkdir()
        os.chown(self.directory / "nas", USER_ID, USER_ID)
        self.settings.mkdir()
        self._write_ssh_files()
        self._write_rest_files()

    def _write_ssh_files(self):
        for key in (self.directory / "id", self.settings / "host_key"):
            subprocess.check_call(["ssh-keygen", "-qN", "", "-t", "ed25519", "-f", key])
        (self.directory / "id.pub").rename(self.settings / "id.pub")
        (self.settings / "sshd_config").write_text(_SSHD_CONFIG)
        (self.directory / "known_hosts").write_text("* " + (self.settings / "host_key.pub").read_text())

    def _write_rest_files(self):
        digest = hashlib.sha1(PASSWORD.encode()).digest()  # noqa: S324  (a format of htpasswd)
        (self.settings / "htpasswd").write_text(f"{LOGIN}:{{SHA}}{base64.b64encode(digest).decode()}\n")
        (self.directory / "login").touch(0o600)
        (self.directory / "login").write_text(f"RESTIC_REST_USERNAME={LOGIN}\nRESTIC_REST_PASSWORD={PASSWORD}\n")
        key = ("-newkey", "ed25519", "-nodes", "-keyout", "tls.key")
        names = ("-subj", "/CN=nas", "-addext", f"subjectAltName=IP:{self.address}")
        argv = ["openssl", "req", "-x509", *key, *names, "-out", "tls.pem"]
        subprocess.run(argv, cwd=self.settings, capture_output=True, check=True)
        os.chown(self.settings / "tls.key", USER_ID, USER_ID)

    def rest_server(self, port, *options):
        as_user = ("setpriv", f"--reuid={USER_ID}", f"--regid={USER_ID}", "--clear-groups")
        return self._running(
            port, *as_user, "restic-rest-server", "--path=/srv", f"--listen={self.address}:{port}", *options
        )

    def append_only_server(self, port):
        """Run the rest-server as the manual advises against ransomware, with TLS and a login."""
        tls = ("--tls", "--tls-cert=/etc/nas/tls.pem", "--tls-key=/etc/nas/tls.key")
        return self.rest_server(port, "--append-only", "--private-repos", "--htpasswd-file=/etc/nas/htpasswd", *tls)

    def sshd(self, port):
        """Run OpenSSH for SFTP only. It refuses an account whose shell does not exist."""
        command = f"/usr/sbin/sshd -De -f /etc/nas/sshd_config -o ListenAddress={self.address}:{port}"
        return self._running(port, "sh", "-c", f"/usr/sbin/usermod --shell /bin/sh {USER} && exec {command}")

    @contextmanager
    def _running(self, port, *command):
        lower = f"{self.directory}/package:{image_path('full')}/rootfs"
        script = ["sh", _SCRIPT, lower, self.directory / "nas", self.settings]
        argv = [*self.inside, "unshare", "--mount", "--pid", "--fork", "--kill-child", *script, *command]
        listening = [*self.inside, "ss", "-Hltn", "sport", str(port)]
        with (self.directory / "nas.log").open("a") as log, subprocess.Popen(argv, stdout=log, stderr=log) as server:
            try:
                wait_for("the server", lambda: server.poll() is not None or subprocess.check_output(listening), 60)
                assert server.returncode is None, (self.directory / "nas.log").read_text()
                yield
            finally:
                server.kill()
