"""The DHCP client that a timed rollback starts with `ifup` outlives the rollback's unit, and renews its lease."""

import os

import pytest

from meshctl.services.network import deadman
from tests.lab.conftest import running_lab

pytestmark = [pytest.mark.lab, pytest.mark.long]

# The image's repository has no dhcpcd, but ifupdown also starts BusyBox's client. Both daemonize in the same way.
LAN = """
set -eu
apt-get -q update
DEBIAN_FRONTEND=noninteractive apt-get -qy --no-install-recommends install ifupdown busybox-static </dev/null
ln -s /usr/bin/busybox /usr/sbin/udhcpc
mkdir -p /etc/udhcpc
cat >/etc/udhcpc/default.script <<'END'
#!/bin/sh
/bin/ip link set "$interface" up
case $1 in bound | renew) /bin/ip address replace "$ip/24" dev "$interface" valid_lft 90 preferred_lft 90 ;; esac
echo "$1" >>/run/dhcp-events
END
chmod 755 /etc/udhcpc/default.script
ip netns add router
ip link add lan0 up type veth peer name router0 netns router
ip -n router address add 192.0.2.1/24 dev router0
ip -n router link set router0 up
printf 'interface router0\\nstart 192.0.2.9\\nend 192.0.2.9\\noption lease 30\\n' >/run/udhcpd.conf
systemd-run ip netns exec router busybox udhcpd -f -a 0 /run/udhcpd.conf
echo 'iface lan0 inet dhcp' >/etc/network/interfaces.d/lan0
ifup lan0 </dev/null >/dev/null 2>&1
"""
UNCONFIRMED_CHANGE = f"""
set -eu
sh {deadman.FOLDER}/deadman arm token 5 /etc/network/interfaces.d/lan0 -- lan0
ifdown lan0
rm /etc/network/interfaces.d/lan0
while [ -e {deadman.PENDING} ] || systemctl -q is-active meshctl-rollback-token.service; do sleep 0.5; done
: >/run/dhcp-events
"""
RENEWED = "timeout 80 sh -c 'until grep -x renew /run/dhcp-events; do sleep 1; done'"


def test_the_lease_is_renewed_after_a_timed_rollback():
    for lab in running_lab(f"dhcp{os.getpid()}", "--image", "bare"):
        lab.ssh("node1", LAN)
        lab.ssh("node1", f"mkdir -p {deadman.FOLDER} && cat >{deadman.FOLDER}/deadman", given=deadman.SCRIPT)
        lab.ssh("node1", UNCONFIRMED_CHANGE)
        assert "192.0.2.9/24" in lab.ssh("node1", "ip -br address show lan0")
        lab.ssh("node1", RENEWED)
