#!/bin/bash
# The lab's own rbd (rbd.sh), with the list of mapped images that the kernel's driver keeps in /sys/devices/rbd. Incus finds
# the disks of virtual machines there, and Incus 7 unmaps only what is listed.
listed=/sys/devices/rbd

# sysfs takes no new folders: a copy of its devices does, with everything in its place.
make_list() {
    local copy=/run/devices device
    mkdir "$copy" && mount -t tmpfs -o mode=755 tmpfs "$copy" || return
    for device in /sys/devices/*; do
        mkdir "$copy/${device##*/}" && mount --rbind "$device" "$copy/${device##*/}"
    done
    mkdir "$copy/rbd" && mount --rbind "$copy" /sys/devices
}

# Incus reads the list while other images are mapped, so entries that stay are not touched, and a new one appears whole.
list() {
    local path image device entry=$listed/.new
    local -A mapped
    for path in /run/rbd/*/device; do
        [[ -s $path ]] || continue
        image=${path%/device} image=${image##*/} device=$(<"$path")
        device=$listed/${device#/dev/rbd} mapped[$device]=1
        [[ $path -nt $device ]] || continue
        rm -rf "$device" "$entry" && mkdir "$entry"
        echo "${image%%\%*}" >"$entry/pool"
        image=${image#*%} && [[ $image = *@* ]] || image+=@-
        echo "${image%@*}" >"$entry/name"
        echo "${image#*@}" >"$entry/current_snap"
        mv "$entry" "$device"
    done
    for device in "$listed"/[0-9]*; do
        [[ ${mapped[$device]} || ! -d $device ]] || { mv "$device" "$entry" && rm -rf "$entry"; }
    done
}

case " $* " in
    *" map "* | *" unmap "*)
        bash /usr/lib/lab/rbd "$@"
        status=$?
        exec 9>/run/rbd.list && flock 9
        [[ -d $listed ]] || make_list
        list
        exit $status
        ;;
    *) exec bash /usr/lib/lab/rbd "$@" ;;
esac
