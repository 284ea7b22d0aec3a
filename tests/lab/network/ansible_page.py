"""Follow docs/how-to/ansible.md on the owner's PC. The lab has no internet, so the PC gets local copies of packages."""

import re
import subprocess
import sys
from pathlib import Path

from meshctl.lab.dhcp import NAME as PC
from tests.lab.conftest import ROOT
from tests.lab.network.lan_guests import copy_files, offer_packages

_PAGE = ROOT / "docs/how-to/ansible.md"
_BLOCK = re.compile(r"^```(sh|yaml)\n(.*?)^```", re.MULTILINE | re.DOTALL)
_FILE_NAME = re.compile(r"# (\S+\.yml)\n")
_REQUIREMENTS = Path(__file__).with_name("ansible-requirements.txt")
_PYTHON_OF_DEBIAN = "3.13"
_WHEELS = "/srv/wheels"
_PREPARE = """set -e
echo 'APT::Get::Assume-Yes "true";' >/etc/apt/apt.conf.d/60-yes
apt-get -q update
apt-get -q install sudo
"""
# pip takes PIP_COMPILE=0 for --no-compile, which saves a minute for modules that the page does not use.
_ENVIRONMENT = f"PIP_NO_INDEX=1 PIP_FIND_LINKS={_WHEELS} PIP_COMPILE=0"


def _blocks(heading):
    """Return the language and the text of each code block in a section of the page."""
    section = _PAGE.read_text().split(f"\n## {heading}\n")[1].partition("\n## ")[0]
    return _BLOCK.findall(section)


def offer_ansible(lab, directory):
    """Make the Debian packages and the wheels that the page installs available on the PC."""
    offer_packages(lab, [PC], directory / "apt", "sudo", "incus-client", "pipx")
    wheels = directory / "wheels"
    options = ["--quiet", "--only-binary=:all:", f"--python-version={_PYTHON_OF_DEBIAN}", f"--dest={wheels}"]
    subprocess.run([sys.executable, "-m", "pip", "download", *options, "-r", _REQUIREMENTS], check=True, timeout=600)
    copy_files(lab, PC, wheels.iterdir(), _WHEELS)
    lab.ssh(PC, _PREPARE)


def follow(lab, heading):
    """Write the files of a section, run its commands in a new login shell, and return their output."""
    output = ""
    for language, text in _blocks(heading):
        if language == "sh":
            lab.ssh(PC, "cat >commands.sh", given=text)
            output += lab.ssh(PC, f"{_ENVIRONMENT} bash --login -e commands.sh 2>&1")
        elif file_name := _FILE_NAME.match(text):
            lab.ssh(PC, f"cat >{file_name[1]}", given=text)
    return output
