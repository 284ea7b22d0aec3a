"""An ordinary user in the group libvirt, with a copy of the clone and of meshctl's dependencies."""

import os
import pwd
import shlex
import shutil
import subprocess
import sys
import sysconfig
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
NAME = "mesh-vagrant"
HOME = Path("/var/tmp") / NAME

_NOT_COPIED = shutil.ignore_patterns(".vagrant", "ssh_config", "meshctl.yaml")


@dataclass(frozen=True)
class User:
    """`variables` are added to the environment of a login."""

    variables: dict[str, str]

    def run(self, *argv, directory=HOME, seconds=None, **options):
        """Run a command as the user, and return the completed process. `options` are those of `subprocess.run`."""
        entry = pwd.getpwnam(NAME)
        login = {"HOME": str(HOME), "USER": NAME, "LANG": "C.UTF-8", "PATH": f"{HOME}/bin:/usr/bin:/bin"}
        return subprocess.run(
            argv,
            cwd=directory,
            env=login | self.variables,
            user=entry.pw_uid,
            group=entry.pw_gid,
            extra_groups=os.getgrouplist(NAME, entry.pw_gid),
            stdin=subprocess.DEVNULL,
            text=True,
            timeout=seconds,
            check=False,
            **options,
        )

    def output(self, *argv, codes=(0,), **options):
        """Return the standard output of a command that must exit with one of the codes."""
        done = self.run(*argv, capture_output=True, **options)
        assert done.returncode in codes, f"{shlex.join(argv)}: exit code {done.returncode}\n{done.stdout}{done.stderr}"
        return done.stdout

    def shell(self, line, directory):
        """Run a line of the shell that must succeed. Its output goes to the log while it runs."""
        print(f"$ {line}", flush=True)
        assert self.run("sh", "-ec", line, directory=directory).returncode == 0, line

    def write(self, path, text):
        path.write_text(text)
        shutil.chown(path, NAME, NAME)


def _install_meshctl():
    """Copy what the user needs, because the clone and its virtual environment may be in root's home directory."""
    for name in ("meshctl", "topologies", "vagrant"):
        shutil.copytree(ROOT / name, HOME / "clone" / name, ignore=_NOT_COPIED)
    shutil.copytree(sysconfig.get_path("purelib"), HOME / "lib")
    (HOME / "bin").mkdir()
    python = Path(sys.executable).resolve()
    command = HOME / "bin/meshctl"
    command.write_text(f'#!/bin/sh\nPYTHONPATH={HOME}/clone:{HOME}/lib exec {python} -m meshctl "$@"\n')
    command.chmod(0o755)
    subprocess.run(["chown", "-R", f"{NAME}:", HOME], check=True)


@contextmanager
def ordinary_user(variables):
    """Create the user, and delete it with its home directory afterwards. An existing user of that name is an error."""
    HOME.mkdir(mode=0o700)
    try:
        subprocess.run(["useradd", f"--home-dir={HOME}", "--user-group", "--groups=libvirt", NAME], check=True)
        try:
            _install_meshctl()
            yield User(variables)
        finally:
            subprocess.run(["userdel", "--force", NAME], check=True)
    finally:
        shutil.rmtree(HOME)
