#!/bin/sh
# The first process of a test guest, which is a container or a virtual machine with only busybox.
#
# One writer for each disk appends the record "NUMBER BOOT" and syncs it. BOOT identifies this start of
# the guest, and the numbers continue those on the disk. The disks are the root disk and all volumes under /mnt.
# After each sync, the writer reports "MAC ADDRESS BOOT DISK FIRST LAST UPTIME".
#
# The life test puts an address into /etc/history. The guest then writes once a second, and sends its reports there by
# UDP. On the ports 80 and 81, /cgi-bin/state prints "MAC ADDRESS BOOT", and /cgi-bin/records?DISK a disk's records.
# For `certify --host-loss`, it writes ten times a second, appends the reports to /run/reports, and opens no port.
PATH=/bin

prepare_virtual_machine() {
    mount -t devtmpfs dev /dev && mount -t proc proc /proc && mount -t sysfs sys /sys
    for module in /modules/*; do insmod "$module"; done
    until [ -e /dev/sda2 ]; do sleep 0.1; done
    mount /dev/sda2 /mnt/root
    mkdir -p /etc/acpi/PWRF && script /etc/acpi/PWRF/00000080 'kill -PWR 1' && acpid
    trap 'kill -TERM -1; sleep 1; umount /mnt/root; poweroff -f' PWR
}

script() { printf '#!/bin/sh\n%s\n' "$2" >"$1" && chmod +x "$1"; }

# shellcheck disable=SC2016  # The scripts expand their own variables.
serve() {
    mkdir -p /run/www/cgi-bin
    script /run/lease 'case $1 in bound | renew) ;; *) exit 0 ;; esac
ip link set eth0 mtu "${mtu:-1400}"
ip address replace "$ip/$mask" dev eth0 && ip route replace default via "${router%% *}" && echo "$ip" >/run/address'
    script /run/www/cgi-bin/state 'echo; echo $(cat /sys/class/net/eth0/address /run/address /run/boot)'
    # Direct I/O reads the disk and not the guest's cache.
    script /run/www/cgi-bin/records 'echo; dd "if=/mnt/$QUERY_STRING/records" iflag=direct bs=1M status=none'
    ip link set lo up && ip link set eth0 up
    udhcpc -f -i eth0 -O mtu -s /run/lease -T 1 -A 1 >/dev/null 2>&1 &
    httpd -p 80 -h /run/www && httpd -p 81 -h /run/www
}

# The writer stops at the first error, because a failed sync leaves the file in an unknown state.
write_records() {
    file=$1/records address=none
    number=$(grep -as '^[0-9][0-9]* [0-9a-f]\{8\}$' "$file" | tail -n 1 | cut -d ' ' -f 1)
    number=$((number + 1)) first=$number
    # The empty line ends a record that a crash has cut short.
    echo >>"$file" && sync "$file" "$1" || return
    while echo "$number $boot" >>"$file" && sync "$file"; do
        [ ! -s /run/address ] || read -r address </run/address
        read -r uptime _ </proc/uptime
        echo "$mac $address $boot ${1##*/} $first $number $uptime"
        number=$((number + 1))
        sleep "$2"
    done
}

trap exit PWR
[ ! -d /modules ] || prepare_virtual_machine
mount -t tmpfs run /run
cut -c 1-8 /proc/sys/kernel/random/uuid >/run/boot
read -r boot </run/boot
read -r mac </sys/class/net/eth0/address
if [ -e /etc/history ]; then
    serve
    syslogd -R "$(cat /etc/history)"
    until [ -S /dev/log ]; do sleep 0.1; done
    for disk in /mnt/*; do write_records "$disk" 1 | logger -t record & done
else
    write_records /mnt/root 0.1 >>/run/reports &
fi
while :; do
    sleep 3600 &
    wait $!
done
