"""Containers that get an address by DHCP, and serve a small and a large file on the ports 80 and 8081."""

from tests.lab.guests import wait_for

_IMAGE = r"""
set -e
cd "$(mktemp -d)"
mkdir -p rootfs/bin rootfs/sbin rootfs/dev rootfs/proc rootfs/sys rootfs/etc rootfs/root rootfs/www
cp /bin/busybox rootfs/bin/ && ln -s busybox rootfs/bin/sh
echo served >rootfs/www/index.html && head -c 2000000 /dev/urandom >rootfs/www/large
cat >rootfs/sbin/init <<'INIT'
#!/bin/sh
trap exit PWR
ip link set eth0 up
udhcpc -f -i eth0 -s /etc/lease -T 1 -A 1 &
httpd -p 80 -h /www && httpd -p 8081 -h /www
while :; do wait; done
INIT
cat >rootfs/etc/lease <<'LEASE'
#!/bin/sh
[ "$1" = bound ] || exit 0
ip address replace "$ip/$mask" dev eth0 && ip route replace default via "${router%% *}" && touch /root/bound
LEASE
chmod 755 rootfs/sbin/init rootfs/etc/lease
printf 'architecture: %s\ncreation_date: 1\n' "$(uname -m)" >metadata.yaml
tar -cf image.tar metadata.yaml rootfs
incus image info server >/dev/null 2>&1 || incus image import -q image.tar --alias server
"""


def launch_servers(lab, **options):
    lab.ssh("node1", "sh -s", given=_IMAGE)
    for name, words in options.items():
        lab.ssh("node1", f"incus launch -q server {name} -s local {words} </dev/null")
        wait_for("its address", lambda one=name: succeeds(lab, one, "test -e /root/bound"), 60)


def succeeds(lab, name, command):
    return lab.there("node1", f"incus exec -T {name} -- sh -c '{command}' </dev/null").returncode == 0


def address(lab, name):
    return lab.ssh("node1", f"incus config get {name} volatile.eth0.last_state.ip_addresses").strip()


def fetches(lab, name, place):
    return succeeds(lab, name, f"timeout 8 wget -q -O /dev/null http://{place}")
