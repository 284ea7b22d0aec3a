#!/bin/sh
# Boots the kernel of the image $1 in QEMU, with /mnt/share_checks.sh as its init. The subdirectory `files` of $2 appears
# as /mnt, and `packages` lies over the image. The script must run in new mount, network and PID namespaces.
set -eu
image=$1 work=$2 root=$2/root

mount -t tmpfs tmpfs "$work/layers"
mkdir "$work/layers/upper" "$work/layers/work"
mount -t overlay overlay -o "lowerdir=$work/packages:$image,upperdir=$work/layers/upper,workdir=$work/layers/work" "$root"
cp "$work"/files/* "$root/mnt"
mount --bind "$root" "$root/srv"
mount -t proc proc "$root/proc"
mount --rbind /dev "$root/dev"

# Debian's initramfs cannot mount a root file system with 9p.
mkdir -p "$work/initramfs/root"
cp "$root/usr/bin/busybox" "$work/initramfs"
for module in fs/netfs/netfs net/9p/9pnet net/9p/9pnet_virtio fs/9p/9p; do
    xz -dc "$root"/usr/lib/modules/*/kernel/$module.ko.xz >"$work/initramfs/${module##*/}.ko"
done
cat >"$work/initramfs/init" <<'END'
#!/busybox sh
for module in netfs 9pnet 9pnet_virtio 9p; do /busybox insmod /$module.ko; done
/busybox mount -t 9p -o trans=virtio,cache=loose,msize=262144 root /root
exec /busybox switch_root /root /mnt/share_checks.sh
END
chmod 755 "$work/initramfs/init"
(cd "$work/initramfs" && find . | ./busybox cpio -o -H newc) >"$root/tmp/initramfs"

# This directory stands for a share that Incus passes to a virtual machine.
mount -t tmpfs -o nosymfollow tmpfs "$root/media"
echo film >"$root/media/film"
ln -s film "$root/media/inside"
chroot "$root" /usr/libexec/virtiofsd --sandbox=none --rlimit-nofile=0 --cache=never --shared-dir=/media \
    --socket-path=/tmp/virtiofsd &
until [ -S "$root/tmp/virtiofsd" ]; do
    kill -0 $!
    sleep 0.1
done

chroot "$root" qemu-system-x86_64 -nodefaults -display none -no-reboot -serial stdio -accel tcg -m 1G \
    -object memory-backend-memfd,id=memory,size=1G,share=on -machine q35,memory-backend=memory -device virtio-rng-pci \
    -virtfs local,id=root,path=/srv,mount_tag=root,security_model=passthrough,multidevs=remap \
    -virtfs local,id=media,path=/media,mount_tag=9p,security_model=passthrough \
    -chardev socket,id=virtiofsd,path=/tmp/virtiofsd -device vhost-user-fs-pci,chardev=virtiofsd,tag=virtiofs \
    -kernel /vmlinuz -initrd /tmp/initramfs \
    -append "console=ttyS0 panic=-1 mitigations=off no_timer_check norandmaps cryptomgr.notests"
