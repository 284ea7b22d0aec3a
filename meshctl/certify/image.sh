#!/bin/sh
# Build a container image whose first process is on standard input, and import it as "workload" into the project $1.
set -e
umask 022
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
trap 'exit 143' HUP INT TERM
cd "$directory"
for name in bin sbin etc dev proc sys run mnt/root; do mkdir -p "rootfs/$name"; done
cp /bin/busybox rootfs/bin/
for name in $(/bin/busybox --list | grep -vx busybox); do ln -s busybox "rootfs/bin/$name"; done
cat >rootfs/sbin/init
chmod 755 rootfs/sbin/init
printf 'architecture: %s\ncreation_date: 1\n' "$(uname -m)" >metadata.yaml
tar -cf image.tar metadata.yaml rootfs
# If copying the image to a busy member times out, that member fetches it when it needs it.
output=$(incus image import -q --project "$1" image.tar 2>&1) || case $output in
*'syncing image between servers'*) ;;
*) echo "$output" >&2 && exit 1 ;;
esac
incus image alias create -q --project "$1" workload "$(sha256sum image.tar | cut -c 1-64)"
