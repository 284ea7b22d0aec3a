#!/bin/bash
# Builds the lab's guest image, /guest.tar.gz, inside a scratch root of Debian. The packages of the kernel and of
# systemd-boot are in /packages, and the guest's first process is /guest-init.sh.
set -euo pipefail
mkdir -p /work && cd /work
for package in /packages/*.deb; do dpkg-deb -x "$package" unpacked; done
kernel=$(basename unpacked/usr/lib/modules/*)

# The guest's whole system is its initramfs: busybox, and the modules for its disk, NIC and power button.
mkdir -p root/{bin,dev,proc,sys,data,modules,var/log,var/run}
cp /usr/bin/busybox root/bin/
for applet in $(busybox --list | grep -vx busybox); do ln -s busybox "root/bin/$applet"; done
install /guest-init.sh root/init
depmod -b unpacked/usr "$kernel"
modprobe -d unpacked/usr -S "$kernel" --show-depends -a crc32c virtio_pci virtio_scsi sd_mod virtio_net evdev button ext4 |
    awk '$1 == "insmod" && !seen[$2]++ { print $2 }' | nl -n rz | while read -r position module; do
    xz -dcf "$module" >"root/modules/$position.ko"
done
(cd root && find . | busybox cpio -o -H newc | gzip -1) >initrd

mkdir -p esp/EFI/BOOT esp/loader/entries
cp unpacked/usr/lib/systemd/boot/efi/systemd-bootx64.efi esp/EFI/BOOT/BOOTX64.EFI
cp "unpacked/boot/vmlinuz-$kernel" esp/linux
cp initrd esp/initrd
printf '%s\n' 'linux /linux' 'initrd /initrd' 'options console=ttyS0 quiet mitigations=off no_timer_check' >esp/loader/entries/guest.conf

# Two partitions: 32 MiB for the firmware to boot from, and 64 MiB for the guest's data.
truncate -s 100M disk
printf '%s\n' 'label: gpt' 2048,65536,U 67584,131072,L | sfdisk -q disk
mformat -i disk@@1M -T 65536 ::
mcopy -s -i disk@@1M esp/* ::
mkfs.ext4 -q -F -E offset=$((67584 * 512)) disk 64M
qemu-img convert -O qcow2 disk rootfs.img

cat >metadata.yaml <<METADATA
architecture: x86_64
creation_date: 1
properties:
  description: Guest of the meshctl lab (Linux $kernel, busybox)
  requirements.secureboot: "false"
METADATA
tar -c metadata.yaml rootfs.img | gzip -1 >/guest.tar.gz
