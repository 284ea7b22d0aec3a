#!/bin/bash
# `rbd` as a lab's hosts have it: the real one, except that `map` and `unmap` ask nothing of the kernel's driver, whose
# devices would be the machine's and not the host's. Each mapped image has a qemu-storage-daemon on its host, which shows it as
# a file through librbd, and a loop device on that file, called /dev/rbdN as callers expect. Incus calls this some twenty
# times for each instance, so it is a shell script.
real=/usr/bin/rbd.real
mapped=/run/rbd
cgroup=/sys/fs/cgroup/lab.rbd # of its own, as instances have: who restarts the unit that mapped an image leaves it alone

words=() pool=rbd user=admin cluster=ceph options='' readonly=off format=plain
parse() {
    while (($#)); do
        case $1 in
            --id | --user | --pool | -p | --cluster | --options | -o | --format | --size | -s) set -- "$1=$2" "${@:3}" ;;
        esac
        case $1 in
            --id=* | --user=*) user=${1#*=} ;;
            --pool=* | -p=*) pool=${1#*=} ;;
            --cluster=*) cluster=${1#*=} ;;
            --options=* | -o=*) options=${1#*=} ;;
            --format=*) format=${1#*=} ;;
            --read-only) readonly=on ;;
            -*) ;;
            *) words+=("$1") ;;
        esac
        shift
    done
    [[ ${words[0]} != device ]] || words=("${words[@]:1}")
}

# Sets `here`, the folder with all that is known of the mapped image that was named, by its name or its device.
find_mapping() {
    local name=${words[1]}
    case $name in
        /dev/*) here=$(grep -lxF -- "$name" "$mapped"/*/device 2>/dev/null) && here=${here%/device} || here=$mapped/none ;;
        */*) here=$mapped/${name/\//%} ;;
        *) here=$mapped/$pool%$name ;;
    esac
}

map() {
    if [[ ! -s $here/device ]]; then
        end KILL # what an interrupted call left
        mkdir "$here" && show && attach || { end KILL && exit 1; }
    fi
    cat "$here/device"
}

# The image as a file, which is there when the daemon has gone to the background.
show() {
    local image=${here##*/} snapshot=
    pool=${image%%\%*} image=${image#*%}
    [[ $image != *@* ]] || snapshot=,snapshot=${image#*@} readonly=on
    mkdir -p "$cgroup" && echo $$ >"$cgroup/cgroup.procs" && touch "$here/image" || return
    local source="driver=rbd,node-name=image,conf=/etc/ceph/$cluster.conf,user=$user,pool=$pool,image=${image%@*}$snapshot"
    local file="type=fuse,id=file,node-name=image,mountpoint=$here/image"
    [[ $readonly = on ]] || file+=,writable=on
    qemu-storage-daemon --daemonize --pidfile "$here/daemon" --blockdev "$source,cache.direct=on,read-only=$readonly" \
        --export "$file" </dev/null >/dev/null 9>&-
}

# The first free loop device on that file. It ends with its last user, so a process has it open as long as it is wanted.
attach() {
    local number device tries=50 access=()
    [[ $readonly = off ]] || access=(--read-only)
    [[ -e /dev/loop-control ]] || mknod /dev/loop-control c 10 237
    while ((tries--)); do
        number=$(losetup --find | tr -dc 0-9) device=/dev/rbd$number
        [[ -e $device ]] || mknod -m 600 "$device" b 7 "$number" || [[ -e $device ]] || return # or another map was faster
        losetup "${access[@]}" "$device" "$here/image" 2>"$here/error" && break # or another host was faster
    done
    ((tries >= 0)) || { cat "$here/error" >&2 && return 1; }
    exec 8<"$device" && losetup --detach "$device"
    setsid sleep infinity </dev/null >/dev/null 2>&1 9>&- &
    echo $! >"$here/keeper"
    exec 8<&-
    echo "$device" >"$here/device"
}

# A file system claims its device until it has written everything. After a lazy unmount, /proc/mounts no longer shows it.
is_claimed() {
    perl -MFcntl -e 'exit(sysopen(my $device, shift, O_RDONLY | O_EXCL) || !$!{EBUSY})' "$1"
}

unmap() {
    [[ -s $here/device ]] || { echo "rbd: ${words[1]}: not a mapped image or snapshot" >&2 && exit 22; }
    if [[ $options = *force* ]]; then
        end KILL
    elif is_claimed "$(<"$here/device")"; then
        echo "rbd: sysfs write failed: $(<"$here/device") is mounted" >&2 && exit 16
    else
        end TERM
    fi
}

# The kernel's driver follows an image that is resized. The file and the loop device have to be told.
follow_size() {
    local name=${here##*/} size
    [[ -s $here/device ]] || return 0
    size=$("$real" --id "$user" --cluster "$cluster" info --format json "${name/\%//}" | grep -oP '"size":\K\d+') &&
        truncate -s "$size" "$here/image" && losetup --set-capacity "$(<"$here/device")"
}

# First the loop device, so that it has written everything when the daemon ends.
end() {
    local name pid
    [[ ! -s $here/device ]] || rm -f "$(<"$here/device")"
    for name in keeper daemon; do
        pid=$(cat "$here/$name" 2>/dev/null) || continue
        kill "-$1" "$pid" 2>/dev/null
        while kill -0 "$pid" 2>/dev/null; do sleep 0.02; done
    done
    umount --lazy "$here/image" 2>/dev/null # which looks as if it weren't there when its daemon was killed
    rm -rf "$here"
}

list() {
    local path image device rows=()
    for path in "$mapped"/*/device; do
        [[ -s $path ]] || continue
        image=${path%/device} image=${image##*/} device=$(<"$path")
        [[ $image = *@* ]] || image+=@-
        set -- "${device#/dev/rbd}" "${image%%\%*}" "${image#*%}" "$device"
        set -- "$1" "$2" "${3%@*}" "${3#*@}" "$4"
        if [[ $format = json ]]; then
            rows+=("$(printf '{"id":"%s","pool":"%s","namespace":"","name":"%s","snap":"%s","device":"%s"}' "$@")")
        else
            rows+=("$*")
        fi
    done
    if [[ $format = json ]]; then
        (IFS=, && echo "[${rows[*]}]")
    elif ((${#rows[@]})); then
        printf '%s\n' "id pool image snap device" "${rows[@]}"
    fi
}

parse "$@"
case ${words[0]} in
    showmapped) list ;;
    list | ls) [[ " $* " = *" device "* ]] && list || exec "$real" "$@" ;;
    map | unmap)
        mkdir -p "$mapped"
        find_mapping
        if [[ $options != *force* ]]; then
            exec 9>"$mapped/.${here##*/}" && flock 9
        fi
        "${words[0]}"
        ;;
    resize) "$real" "$@" && find_mapping && follow_size ;;
    *) exec "$real" "$@" ;;
esac
