# Empty a disk; `unchanged.sh` goes before.
# What tells that the disk isn't empty goes last: killed anywhere, it is seen again and done again.
size=$(blockdev --getsize64 "$disk")
zero() { dd if=/dev/zero of="$disk" bs=4096 seek=$(($1 / 4096)) count=$(($2 / 4096)) conv=notrunc,nocreat,fsync status=none; }
# Ceph 19 and later keep copies of an OSD's label there; RAID and GPT have theirs at the end.
for gib in 1 10 100 1000; do
    if [ $(((gib << 30) + 4096)) -le "$size" ]; then zero $((gib << 30)) 4096; fi
done
zero $(((size - 1048576) / 4096 * 4096)) 1048576
lsblk -nrpo NAME,TYPE "$disk" | while read -r part type; do
    if [ "$type" = part ] && [ -b "$part" ]; then wipefs --all "$part" >/dev/null; fi
done
wipefs --all "$disk" >/dev/null
zero 0 10485760
blockdev --rereadpt "$disk" 2>/dev/null || partx --delete --nr 1:128 "$disk" 2>/dev/null || : # loop devices need partx
exec 9<&- # udev postpones the events of a disk while it is locked.
if command -v udevadm >/dev/null; then udevadm settle --timeout=$((10 * ${MESHCTL_SLOW:-1})) || :; fi
