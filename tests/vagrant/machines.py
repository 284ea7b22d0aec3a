"""The virtual machines of vagrant/, which an ordinary user starts and manages."""

import json
import shlex
import subprocess
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.lab.guests import wait_for
from tests.vagrant.box import FILE, Box
from tests.vagrant.user import HOME, User, ordinary_user

VAGRANT = HOME / "clone/vagrant"
MARKS = [
    pytest.mark.lab,
    pytest.mark.long,
    pytest.mark.rotating,
    pytest.mark.alone,
    pytest.mark.wrapper("vagrant/isolated"),
    pytest.mark.needs("root", "vagrant", "virsh"),
]
RETURN_SECONDS = 3600
"""The time within which an emulated cluster must work again after a power loss."""

_VIRSH = ("virsh", "--connect=qemu:///system")
_SSH = ("ssh", "-F", "ssh_config", "-o", "ServerAliveInterval=30", "-o", "ConnectTimeout=120")
_SSH_SECONDS = 900
"""An emulated machine that is busy takes more than a minute for the login alone."""


@dataclass(frozen=True)
class Machines:
    """`topology` is the file as it is shipped, or a copy with longer timeouts if the machines are emulated."""

    user: User
    names: tuple[str, ...]
    topology: Path

    def shell(self, line):
        self.user.shell(line, VAGRANT)

    def up(self):
        self.shell("vagrant up")
        self.shell("vagrant ssh-config > ssh_config")

    def virsh(self, *words):
        return self.user.output(*_VIRSH, *words, seconds=120)

    def meshctl(self, command, *words, codes=(0,)):
        """Return the JSON object that a command prints for the topology."""
        argv = ["meshctl", "--ssh-config=ssh_config", "--output=json", command, str(self.topology), *words]
        return json.loads(self.user.output(*argv, directory=VAGRANT, codes=codes))

    def bootstrap(self, *options):
        report = self.meshctl("bootstrap", "--yes", *options)
        print(f"bootstrap: {report['changed']} changes in {report['wall_s']:.0f} s")
        return report

    def call(self, node, *argv, seconds=_SSH_SECONDS):
        """Run a command as root on a machine, and return the completed process."""
        line = shlex.join(["sudo", "-n", "--", *argv])
        return self.user.run(*_SSH, node, line, directory=VAGRANT, seconds=seconds, capture_output=True)

    def on(self, node, *argv, seconds=_SSH_SECONDS):
        """Return the standard output of a command that must succeed on a machine."""
        done = self.call(node, *argv, seconds=seconds)
        assert done.returncode == 0, f"{node}: {shlex.join(argv)}: exit code {done.returncode}\n{done.stderr}"
        return done.stdout

    def incus_version(self):
        """Return the version of the running Incus daemon, such as 7.0.2."""
        return json.loads(self.on(self.names[0], "incus", "query", "/1.0"))["environment"]["server_version"]

    def logical_volumes(self, node):
        """Return the paths of the logical volumes that hold a machine's OSDs."""
        osds = json.loads(self.on(node, "ceph-volume", "lvm", "list", "--format", "json"))
        return [volume["lv_path"] for volumes in osds.values() for volume in volumes]

    def lose_power(self):
        """Switch all machines off at once and on again, and wait until every gate passes.

        `vagrant halt --force` would ask them to shut down, and `vagrant up` gives up while a whole cluster starts.
        """
        for action in ("destroy", "start"):
            for name in self.names:
                self.virsh(action, f"mesh-{name}")
        wait_for(
            "every gate after the power loss",
            lambda: self.meshctl("verify", "--wait=1800", codes=(0, 1, 4)),
            RETURN_SECONDS,
            accept=lambda report: report["ok"] and not report["problems"],
            pause=10,
        )


def _topology_for(user, chosen):
    topology = Path(chosen["topology"])
    if chosen["driver"] == "kvm":
        return topology
    user.shell(f"cat {topology} emulated.yaml > meshctl.yaml", VAGRANT)
    return VAGRANT / "meshctl.yaml"


@contextmanager
def defined_machines(variant=""):
    """Yield the machines of a variant before their `vagrant up`. Afterwards, destroy them and delete their user."""
    answer = subprocess.run([*_VIRSH, "list"], capture_output=True, check=False, timeout=120)
    assert answer.returncode == 0, "libvirtd does not answer; run pytest under vagrant/isolated"
    assert (Box().directory / FILE).exists(), "the box is missing or outdated; run `make vagrant-box`"
    with ordinary_user({"MESH_VARIANT": variant}) as user:
        chosen = json.loads(user.output("ruby", "machines.rb", directory=VAGRANT))
        names = tuple(machine["name"] for machine in chosen["machines"])
        machines = Machines(user, names, _topology_for(user, chosen))
        try:
            yield machines
        finally:
            machines.shell("vagrant destroy --force")


@contextmanager
def running_machines(variant=""):
    with defined_machines(variant) as machines:
        machines.up()
        yield machines
