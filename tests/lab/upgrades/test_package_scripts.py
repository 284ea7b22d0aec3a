"""A package that enables and restarts its unit with systemctl, like Zabbly's Incus, is upgraded without a restart."""

import os

import pytest

from meshctl.services import apt
from tests.lab.conftest import running_lab

pytestmark = [pytest.mark.lab, pytest.mark.long]

INSTALL = r"""set -eu
mkdir -p /srv/own/p/DEBIAN /srv/own/p/usr/lib/systemd/system && cd /srv/own
printf '[Service]\nExecStart=sleep infinity\n[Install]\nWantedBy=default.target\n' >p/usr/lib/systemd/system/own.service
printf '#!/bin/sh -e\nsystemctl enable own.service --now\nsystemctl restart own\n' >p/DEBIAN/postinst
chmod 755 p/DEBIAN/postinst
for version in 1 2; do
    printf 'Package: own\nVersion: %s\nArchitecture: all\nMaintainer: none\nDescription: own\n' $version >p/DEBIAN/control
    dpkg-deb -b p $version.deb
done
{ cat p/DEBIAN/control; echo Filename: 2.deb; echo "Size: $(wc -c <2.deb)"; echo "SHA256: $(sha256sum 2.deb | head -c 64)"; } >Packages
echo 'deb [trusted=yes] file:/srv/own ./' >/etc/apt/sources.list
dpkg -i 1.deb && apt-get update
"""  # noqa: E501  (one command on each line)
STATE = "systemctl show -p MainPID,UnitFileState own"


def test_the_package_is_configured_and_its_daemon_keeps_running():
    for lab in running_lab(f"pkg{os.getpid()}", "--image", "bare"):
        lab.ssh("node1", INSTALL)
        before = lab.ssh("node1", STATE)
        lab.ssh("node1", "sh -s -- own -- own=2", given=apt.UPGRADE)
        assert lab.ssh("node1", "dpkg-query -Wf '${Version} ${db:Status-Status}' own") == "2 installed"
        assert lab.ssh("node1", STATE) == before
