#!/bin/bash
# Stops containers that keep running here although Incus has moved them to another host: this one was cut off or hung, and its
# disks on Ceph were taken from it. $1: this member's name; or --on-ceph, which ends all instances that use Ceph, once.
#
# Their monitors go first, and hard: an orderly stop would tell Incus that the instance has stopped, and take its network away
# where it runs now. Two looks must agree, because a container that moves is for a moment nowhere.
elsewhere="SELECT CASE projects.name WHEN 'default' THEN '' ELSE projects.name || '_' END || instances.name
    FROM instances JOIN projects ON projects.id = instances.project_id JOIN nodes ON nodes.id = instances.node_id
    WHERE instances.type = 0 AND nodes.name != '$1' AND EXISTS (SELECT 1 FROM nodes WHERE name = '$1')" # or it is alone
cgroups=/sys/fs/cgroup

running() {
    local path name
    for path in "$cgroups"/lxc.payload.*; do
        name=${path##*/lxc.payload.}
        grep -qs "populated 1" "$path/cgroup.events" || continue
        # LXC and LXD call their groups the same.
        ! pgrep -f "^\[lxc monitor\] /var/lib/incus/containers $name( |\$)" >/dev/null || echo "$name"
    done | sort
}

# Nothing is asked while nothing runs, and nothing is found while Incus does not answer.
strays() {
    local here
    here=$(running)
    [[ -z $here ]] || comm -12 <(echo "$here") <(timeout 20 incus admin sql global --format csv "$elsewhere" 2>/dev/null | sort)
}

kill_container() {
    local group
    for group in "$cgroups"/lxc.{monitor,payload}."$1"; do
        echo 1 >"$group/cgroup.kill"
        timeout 10 sh -c 'while grep -qs "populated 1" "$1/cgroup.events"; do sleep 0.1; done' sh "$group"
        find "$group" -depth -type d -exec rmdir {} \; # or its next start here gets another name
    done
}

end() {
    local name=$1 device place
    echo "$name runs on another host now: stopped here, where its disk was taken away"
    kill_container "$name"
    while read -r device place _; do
        [[ $place = */containers/$name ]] || continue
        umount --lazy "$place"
        [[ $device != /dev/rbd* ]] || timeout 60 rbd device unmap -o force "$device"
    done </proc/mounts
    unplug
}

unplug() {
    local device place
    ovs-vsctl --timeout=5 --format=csv --no-headings --columns=name,error list Interface | while IFS=, read -r device place; do
        [[ $place != *"No such device"* ]] || ovs-vsctl --timeout=5 --if-exists del-port "${device//\"/}"
    done
}

# Devices of the images that Incus has mapped.
mapped() {
    rbd device list | awk '/ (zombie_)?(container|virtual-machine|custom|image)_/ { print $NF }'
}

# Incus' QEMUs that speak to Ceph themselves.
machines() {
    local pid
    for pid in $(pgrep -f '^[^ ]*qemu-system[^ ]* .*/run/incus/'); do
        ! grep -qsx msgr-worker-0 /proc/"$pid"/task/*/comm || echo "$pid"
    done
}

# Processes with a file or their directory on a volume on Ceph: swtpm, which outlives its QEMU, or a shell. They would keep
# the kernel's client, which Ceph has banned, and every later mapping would fail. Reading the links touches no volume.
holders() {
    local device place kind
    while read -r device place kind _; do
        [[ $place = /var/lib/incus/* && ($device = /dev/rbd* || $kind = ceph) ]] || continue
        find /proc/[0-9]*/{cwd,fd} -maxdepth 1 \( -lname "$place" -o -lname "$place/*" \) 2>/dev/null
    done </proc/mounts | cut -d/ -f3 | sort -u | grep -vx "$(systemctl show -P MainPID incus.service)"
}

# A CephFS that was unmounted lazily keeps its client, with the writes that it has buffered, until they are aborted.
detached_cephfs() {
    local clients mounted
    clients=$(find /sys/class/bdi -name 'ceph-*' | wc -l)
    mounted=$(awk '/ - ceph / { print $3 }' /proc/1/mountinfo | sort -u | wc -l)
    ((clients <= mounted)) || echo CephFS
}

# Fails while anything is left: the kernel closes a disk only when Ceph has answered what was on its way.
on_ceph() {
    local name pid device place kind left force
    set -o pipefail
    # It may be starting instances, and counts their mounts. Without a quorum it doesn't stop in an orderly way.
    systemctl kill --kill-who=main --signal=STOP incus.service 2>/dev/null
    trap 'systemctl kill --kill-who=main --signal=KILL incus.service 2>/dev/null' EXIT # systemd starts it again
    for name in $(running); do
        pid=$(find "$cgroups/lxc.payload.$name" -name cgroup.procs -exec cat {} + | head -1)
        grep -qsE ' - ([^ ]+ /dev/rbd|ceph )' "/proc/$pid/mountinfo" || continue
        echo "$name is stopped: it has disks on Ceph"
        kill_container "$name" &
    done
    machines | xargs -r kill -KILL
    wait
    holders | xargs -r kill -KILL 2>/dev/null
    while read -r device place kind _; do
        [[ $place = /var/lib/incus/* && ($device = /dev/rbd* || $kind = ceph) ]] || continue
        [[ $kind = ceph ]] && force=--force || force=
        timeout -s KILL 5 umount --lazy $force --no-canonicalize "$place" >/dev/null 2>&1 &
    done < <(tac /proc/mounts)
    wait
    mapped | xargs -rn1 -P16 timeout -s KILL 20 rbd device unmap -o force >/dev/null 2>&1
    unplug
    find "$cgroups"/lxc.payload.* -maxdepth 0 2>/dev/null | while read -r place; do
        ! grep -qs "populated 0" "$place/cgroup.events" || find "$place" -depth -type d -exec rmdir {} \;
    done
    left=$(mapped && machines && detached_cephfs) || return
    [[ -z $left ]] || { echo "disks on Ceph are still open:" $left >&2 && return 1; }
}

if [[ $1 = --on-ceph ]]; then
    on_ceph
    exit
fi

before= ended=
while :; do
    now=$(strays)
    both=$(comm -12 <(echo "$before") <(echo "$now"))
    for name in $both; do
        end "$name"
    done
    # It still counts their mounts, and would leave the disk of one that returns and stops again mounted here.
    [[ -z $both || $both = "$ended" ]] || systemctl restart incus.service
    ended=$both
    before=$now
    sleep 10
done
