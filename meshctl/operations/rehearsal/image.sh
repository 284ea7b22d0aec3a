#!/bin/sh
# Build a container image that runs pings.sh, and import it as "load". $1 is the project, and $2 the path of pings.sh.
set -e
umask 022
d=$(mktemp -d)
trap 'rm -rf "$d"' EXIT
trap 'exit 143' HUP INT TERM
cd "$d"
for directory in bin sbin etc dev proc sys tmp run root load; do mkdir -p "rootfs/$directory"; done
# BusyBox's own ping prints no timestamps.
cp /bin/busybox /usr/bin/ping "$2" rootfs/bin/
ldd /usr/bin/ping | grep -o '/[^ ]*' | xargs cp -L --parents -t rootfs
for name in sh ip sleep; do ln -s busybox "rootfs/bin/$name"; done
cat >rootfs/sbin/init <<'INIT'
#!/bin/sh
trap 'exit 0' PWR
ip link set lo up
ip link set eth0 up
/bin/busybox udhcpc -f -i eth0 -s /etc/udhcpc.script -t 3 -T 1 -A 1 &
sh /bin/pings.sh /load &
wait
INIT
cat >rootfs/etc/udhcpc.script <<'SCRIPT'
#!/bin/sh
case $1 in bound | renew) ;; *) exit 0 ;; esac
ip address replace "$ip/$mask" dev eth0
[ -z "$router" ] || ip route replace default via "${router%% *}"
SCRIPT
chmod 755 rootfs/sbin/init rootfs/etc/udhcpc.script
printf 'architecture: %s\ncreation_date: 1\n' "$(uname -m)" >metadata.yaml
tar -cf image.tar metadata.yaml rootfs
# If copying the image to a busy member times out, that member fetches it when it needs it.
output=$(incus image import -q --project "$1" image.tar 2>&1) || case $output in
*'syncing image between servers'*) ;;
*) echo "$output" >&2 && exit 1 ;;
esac
incus image alias create -q --project "$1" load "$(sha256sum image.tar | cut -c 1-64)"
