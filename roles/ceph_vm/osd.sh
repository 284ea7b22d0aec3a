#!/bin/sh
# Runs in the virtual machine at every boot, and again after a failure. It installs Ceph once, creates the OSD if the
# disk is empty, and starts it. Arguments: the disk, and options for `ceph-volume raw prepare`.
set -eu
disk=$(readlink -ev "$1")
shift

if [ ! -e /var/lib/meshctl-osd.installed ]; then
    export DEBIAN_FRONTEND=noninteractive
    dpkg --configure -a
    apt-get -q --error-on=any update
    apt-get -qy install --no-install-recommends ceph-osd ceph-volume lvm2
    touch /var/lib/meshctl-osd.installed
fi

# blkid exits with 2 when it finds no signature.
status=0
found=$(blkid -p -o export "$disk") || status=$?
case $status:$found in
2:) ceph-volume raw prepare --bluestore --data "$disk" "$@" ;;
0:*TYPE=ceph_bluestore*) ceph-volume raw activate --device "$disk" --no-systemd ;;
0:*TYPE=LVM2_member*) ceph-volume lvm activate --all --no-systemd ;; # earlier versions of meshctl used LVM
*)
    echo "$disk is neither empty nor an OSD, so it is left alone: $found" >&2
    exit 1
    ;;
esac

for directory in /var/lib/ceph/osd/ceph-*; do
    [ ! -e "$directory/ready" ] || exec systemctl start "ceph-osd@${directory##*-}.service"
done
echo "ceph-volume has activated no OSD on $disk." >&2
exit 1
