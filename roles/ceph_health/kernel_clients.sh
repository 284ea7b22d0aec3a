#!/bin/sh
# Prints "rbd ADDRESS IMAGE" for each image that the kernel has mapped, and "cephfs DIRECTORY" for each mount whose
# client a metadata server has evicted. Such a client answers at once. Any other client may hang while Ceph is down.
for device in /sys/bus/rbd/devices/*; do
    [ ! -e "$device" ] || echo "rbd $(cat "$device/client_addr") $(cat "$device/name")"
done
findmnt --list --noheadings --types ceph --output TARGET | while read -r directory; do
    case $(LC_ALL=C timeout -s KILL "$1" stat "$directory" 2>&1) in
    *"Permission denied") echo "cephfs $directory" ;;
    esac
done
