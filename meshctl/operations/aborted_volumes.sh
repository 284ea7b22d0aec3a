#!/bin/sh
# Unmount a file system that has become read-only, and check it if it is on Ceph: MOUNT_POINT [POOL/IMAGE]
set -eu
! mountpoint -q "$1" || umount "$1"
[ -n "${2:-}" ] || exit 0
# Unmapping fails while another instance still has the file system mounted, and a check would then damage it.
mapped=$(rbd device list --format json)
if echo "$mapped" | tr '}' '\n' | grep -F "\"pool\":\"${2%%/*}\"" | grep -qF "\"name\":\"${2#*/}\""; then
    rbd unmap "$2"
fi
device=$(rbd --id incus map "$2")
trap 'rbd unmap "$device"' EXIT
fsck -a "$device" >&2 || [ $? = 1 ] # The status 1 means that errors were corrected.
