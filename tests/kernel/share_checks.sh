#!/bin/sh
# The init of a small machine that serves NFS and SMB to itself. It mounts the shares with the commands in
# /mnt/mount-NAME, runs meshctl's agent, and prints one line of "RESULT NAME=yes" or "RESULT NAME=no" for each check.
export PATH=/usr/sbin:/usr/bin
shares=/mnt/meshctl

check() {
    name=$1
    shift
    if timeout 120 "$@"; then echo "RESULT $name=yes"; else echo "RESULT $name=no"; fi
}

# check_in_container NAME ID COMMAND... runs the command as a user of a namespace that has the ID map of Incus.
check_in_container() {
    name=$1 id=$2 map=0:1000000:1000000000
    shift 2
    check "$name" unshare --map-users=$map --map-groups=$map --setuid="$id" --setgid="$id" "$@"
}

start_machine() {
    mount -t proc proc /proc
    mount -t sysfs sysfs /sys
    mount -t devtmpfs devtmpfs /dev
    for directory in /run /tmp /srv /var/lib/samba /var/lib/nfs /var/log /var/cache $shares; do
        mount --mkdir -t tmpfs -o mode=755 tmpfs "$directory"
    done
    dmesg --console-off
    hostname nas
    echo 127.0.0.1 localhost nas >/etc/hosts
    ip link set lo up
}

start_servers() {
    mkdir -p /srv/nfs /srv/smb /var/lib/samba/private /var/lib/nfs/v4recovery /var/log/samba /var/cache/samba /run/samba
    printf '[global]\ninterfaces = lo\ndisable netbios = yes\nload printers = no\n' >/etc/samba/smb.conf
    printf '[smb]\npath = /srv/smb\nread only = no\n' >>/etc/samba/smb.conf
    printf 'secret\nsecret\n' | smbpasswd -sa root
    printf 'username=root\npassword=secret\n' >/etc/meshctl-share-smb.credentials
    cp /etc/meshctl-share-smb.credentials /etc/meshctl-share-linked.credentials
    smbd
    modprobe nfsd
    mount -t nfsd nfsd /proc/fs/nfsd
    touch /var/lib/nfs/etab /etc/exports
    exportfs -o rw,fsid=0,no_root_squash,no_subtree_check 127.0.0.1:/srv/nfs
    rpc.mountd --no-nfs-version 3
    rpc.nfsd --no-nfs-version 3 -G 10 -L 10
    timeout 120 sh -c 'until ss -Htln sport 445 | grep -q .; do sleep 1; done'
}

# An instance of release 0.4.0 runs on a mount without an owner, which systemd then replaces.
check_takeover() {
    echo film >/srv/smb/film
    check smb-takes-the-flag-as-an-option sh -c "$(cat /mnt/mount-former),nosymfollow"
    sh /mnt/mount-former
    mount --mkdir --bind $shares/.smb /run/instance
    check_in_container former-mount-is-read 0 cat /run/instance/film
    check_in_container former-mount-is-written 0 touch /run/instance/new
    umount --lazy $shares/.smb
    sh /mnt/mount-smb
    check_in_container former-mount-is-read-after-takeover 0 cat /run/instance/film
}

start_agent() {
    mkdir /run/meshctl-shares
    for share in smb nfs linked; do ln -s /run/meshctl-shares/$share $shares/$share; done
    python3 -BS /mnt/agent.pyz keep-shares 10 node1 smb nfs linked &
    check agent-offers-the-shares sh -c "until [ -d $shares/smb ] && [ -d $shares/nfs ] && [ -d $shares/linked ]
        do sleep 1; done"
    grep $shares/ /proc/self/mountinfo
}

check_smb_writes() {
    check_in_container container-root-writes 0 sh -ec "cd $shares/smb
        mkdir folder; echo new >folder/a; mv folder/a folder/b; echo more >>film; touch gone; rm gone; sync folder/b"
    check nas-has-the-file grep -x new /srv/smb/folder/b
    check_in_container container-user-reads 1000 cat $shares/smb/film
    check_in_container container-user-writes 1000 touch $shares/smb/user
    check host-root-writes touch $shares/smb/root
    check host-user-reads setpriv --reuid=1000 --regid=1000 --clear-groups cat $shares/smb/film
    check host-user-writes setpriv --reuid=1000 --regid=1000 --clear-groups \
        sh -c "touch $shares/smb/user || echo more >>$shares/smb/film"
}

check_links() {
    echo host >/run/file-of-the-host
    for share in nfs linked; do
        check "$share-link-is-created" ln -s /run $shares/$share/outside
        check "$share-link-is-followed" cat $shares/$share/outside/file-of-the-host
        check "$share-keeps-nosuid-and-nodev" grep -q "$shares/.$share rw,nosuid,nodev" /proc/self/mountinfo
    done
    for type in 9p virtiofs; do
        check "$type-link-is-followed" sh -c "mount --mkdir -t $type $type /run/$type && grep -x film /run/$type/inside"
    done
}

start_machine
start_servers
mkdir $shares/.smb $shares/.nfs $shares/.linked
check_takeover
sh /mnt/mount-nfs
sh /mnt/mount-linked
start_agent
check_smb_writes
check_links
dmesg | tail -n 20
busybox reboot -f
