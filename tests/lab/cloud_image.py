"""An image of Debian with cloud-init, for virtual machines that run an OSD. The lab cannot download the public one.

Like that one, it uses systemd-networkd and has no Ceph OSD. To save emulated CPUs ten minutes, the dependencies of
ceph-osd and ceph-volume are installed already, and the two packages are in a repository on its own disk.
"""

from tests.lab.guest_images import cached_image

_PACKAGES = (
    *("linux-image-cloud-amd64", "systemd-sysv", "systemd-boot-efi", "udev", "dbus", "iproute2", "cloud-init"),
    *("ceph-osd", "ceph-volume", "lvm2", "e2fsprogs", "fdisk", "mtools", "qemu-utils"),
)
_REPOSITORY = """export APT_CONFIG="$MMDEBSTRAP_APT_CONFIG" && mkdir "$1/srv/packages" && cd "$1/srv/packages" &&
apt-get -q download ceph-osd ceph-volume && apt-ftparchive packages . >Packages &&
chroot "$1" dpkg --purge ceph-osd ceph-volume"""

_ASSEMBLE = r"""
set -eu
rm -rf rootfs/etc/apt/sources.list.d/* rootfs/etc/apt/apt.conf.d/99mmdebstrap rootfs/etc/hostname
echo 'deb [trusted=yes] file:/srv/packages ./' >rootfs/etc/apt/sources.list
echo 'LABEL=root / ext4 defaults 0 0' >rootfs/etc/fstab
echo 'datasource_list: [NoCloud]' >rootfs/etc/cloud/cloud.cfg.d/50-lab.cfg
chroot rootfs systemctl -q enable systemd-networkd.service
truncate -s 3G disk
mkfs.ext4 -q -F -L root -d rootfs -E offset=$((264192 * 512)) disk 2800M
mkdir rootfs/work && mv disk rootfs/work/
chroot rootfs sh -eu <<'INSIDE'
cd /work
mkdir -p esp/EFI/BOOT esp/loader/entries
cp /usr/lib/systemd/boot/efi/systemd-bootx64.efi esp/EFI/BOOT/BOOTX64.EFI
cp /boot/vmlinuz-* esp/linux
cp /boot/initrd.img-* esp/initrd
printf '%s\n' 'linux /linux' 'initrd /initrd' \
    'options root=LABEL=root rw console=ttyS0 quiet mitigations=off norandmaps no_timer_check' \
    >esp/loader/entries/a.conf
printf '%s\n' 'label: gpt' 2048,262144,U 264192,5734400,L | sfdisk -q disk 2>/dev/null
mformat -i disk@@1M -T 262144 ::
mcopy -s -i disk@@1M esp/* ::
qemu-img convert -O qcow2 disk rootfs.img
printf 'architecture: x86_64\ncreation_date: 1\n' >metadata.yaml
tar -cf image.tar metadata.yaml rootfs.img
INSIDE
mv rootfs/work/image.tar .
"""


def cloud_image():
    return cached_image("cloud", _PACKAGES, _REPOSITORY, _ASSEMBLE)
