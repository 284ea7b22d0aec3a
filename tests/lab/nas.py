"""A NAS in a lab's management network, and an owner who backs up to it."""

import json
import subprocess
import sys
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pyrage

from meshctl.lab.names import lab_namespace
from meshctl.lab.running import existing_plan
from tests.lab.accepting import accepting
from tests.lab.conftest import ROOT, TRIANGLE, Lab
from tests.lab.guests import wait_for

REST = 8000


def write_key(directory):
    """Write an age key, and return its recipient."""
    identity = pyrage.x25519.Identity.generate()
    (directory / "key").touch(0o600)
    (directory / "key").write_text(str(identity))
    return str(identity.to_public())


def write_topology(directory, more=""):
    """Write an age key and the triangle with its recipient, and return the path of the topology."""
    recipients = f"secrets: {{age_recipients: [{write_key(directory)}]}}\n"
    (directory / "my.yaml").write_text((ROOT / TRIANGLE).read_text() + recipients + more)
    return str(directory / "my.yaml")


@dataclass(frozen=True)
class Nas:
    """`directory` has the owner's `key`, and the served files in `nas`."""

    lab: Lab
    directory: Path

    @property
    def address(self):
        return existing_plan(self.lab.name).controller.partition("/")[0]

    def inside(self, *argv):
        return ["ip", "netns", "exec", lab_namespace(self.lab.name), *map(str, argv)]

    def url(self, name, port=REST):
        return f"restic:rest:http://{self.address}:{port}/{name}"

    def path(self, name):
        return self.directory / "nas" / name

    def size(self, name):
        return sum(file.stat().st_size for file in self.path(name).glob("data/*/*"))

    @contextmanager
    def serving(self, protocol="restic", port=REST, *options):
        self.path("").mkdir(exist_ok=True)
        private = ["--config=/dev/null", f"--cache-dir={self.directory}"]
        private += ["--cache-objects=false" if protocol == "restic" else "--dir-cache-time=0"]
        argv = self.inside(
            "rclone", "serve", protocol, f"--addr={self.address}:{port}", *private, *options, self.path("")
        )
        with (self.directory / "nas.log").open("a") as log, subprocess.Popen(argv, stderr=log) as server:
            try:
                wait_for("the NAS", lambda: subprocess.check_output(self.inside("ss", "-Hltn", "sport", port)), 60)
                yield server
            finally:
                server.kill()

    @contextmanager
    def counting(self):
        """Yield a function that returns the bytes that the rest-server has received and sent since."""
        chain = (
            "add chain inet nas {0} {{ type filter hook {0} priority 0; }}; add rule inet nas {0} tcp {1} {2} counter"
        )
        rules = f"add table inet nas; {chain.format('input', 'dport', REST)}; {chain.format('output', 'sport', REST)}"
        subprocess.check_call(self.inside("nft", rules))

        def counted():
            listed = json.loads(subprocess.check_output(self.inside("nft", "-j", "list table inet nas")))["nftables"]
            return [one["rule"]["expr"][-1]["counter"]["bytes"] for one in listed if "rule" in one]

        try:
            yield counted
        finally:
            subprocess.check_call(self.inside("nft", "delete table inet nas"))

    def words(self, command, *arguments):
        return [f"--age-identity={self.directory}/key", *command.split(), self.lab.topology, *map(str, arguments)]

    def run(self, command, *arguments):
        return json.loads(self.lab.ok("-ojson", *self.words(command, *arguments), timeout=3600))

    def failure(self, command, *arguments):
        """Return the exit code and all the output of a command that must fail."""
        done = self.lab.call(*self.words(command, *arguments))
        assert (bool(done.returncode), "Traceback" in done.stderr) == (True, False), done
        return done.returncode, " ".join((done.stdout + done.stderr).split())

    @contextmanager
    def started(self, command, *arguments):
        """Yield a running meshctl, which is killed afterwards."""
        argv = [
            sys.executable,
            "-m",
            "meshctl",
            f"--lab={self.lab.name}",
            "-ojson",
            *map(accepting, self.words(command, *arguments)),
        ]
        with subprocess.Popen(argv, cwd=ROOT, stdout=subprocess.PIPE, text=True) as process:
            try:
                yield process
            finally:
                process.kill()
