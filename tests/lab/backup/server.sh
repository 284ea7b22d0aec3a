#!/bin/sh
# Run a program of a lab's image as a NAS would. Start this script in new mount and PID namespaces.
# Arguments: the lower directories of the overlay, the directory for /srv, the one for /etc/nas, and the command.
set -eu
lower=$1 served=$2 settings=$3
shift 3
mount -t tmpfs tmpfs /mnt
mkdir /mnt/upper /mnt/work /mnt/root
mount -t overlay overlay -o "lowerdir=$lower,upperdir=/mnt/upper,workdir=/mnt/work" /mnt/root
mkdir -p /mnt/root/run/sshd
cp -a "$settings" /mnt/root/etc/nas
for device in null urandom; do
    touch "/mnt/root/dev/$device"
    mount --bind "/dev/$device" "/mnt/root/dev/$device"
done
mount -t proc proc /mnt/root/proc
mount --bind "$served" /mnt/root/srv
# This shell stays the first process, so that all others end with it, whichever user they become.
chroot /mnt/root "$@" &
wait $!
