# Before a disk is written to: `sh -c … sh DISK SHA256 …`, the sum being that of its first 4 KiB when it was looked at.
# Ends the script unless the disk still is what was looked at, and nothing uses it or a part of it. Holds Ceph's own lock.
set -eu
disk=$1 seen=$2
exec 9<"$disk"
flock -w $((10 * ${MESHCTL_SLOW:-1})) 9 || { echo "$disk is locked: an OSD runs on it" >&2; exit 1; }
now=$(head -c 4096 "$disk" | sha256sum)
if [ "${now%% *}" != "$seen" ]; then
    echo "what is on $disk has changed since it was looked at; it was left alone" >&2
    exit 1
fi
wipefs --all --no-act "$disk" >/dev/null # opens it exclusively, which the kernel refuses for anything in use
