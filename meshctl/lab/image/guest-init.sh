#!/bin/sh
# The first process of the lab's guest. It gets an address by DHCP, offers a shell on the console, appends a numbered line
# to /data/log five times a second with fsync, and shuts down when its power button is pressed.
#
# http://ADDRESS/cgi-bin/state prints the boot id, the last number written, and how the previous boot ended.
# http://ADDRESS/cgi-bin/log prints the log as it is on the disk.
mount -t devtmpfs dev /dev
mount -t proc proc /proc
mount -t sysfs sys /sys
for module in /modules/*; do insmod "$module"; done

mkdir -p /www/cgi-bin /etc/acpi/PWRF
script() { printf '#!/bin/sh\n%s\n' "$2" >"$1" && chmod +x "$1"; }
# shellcheck disable=SC2016  # the scripts expand their own variables
{
    script /etc/lease '[ "$1" = bound ] || exit 0
ip link set "$interface" mtu "${mtu:-1400}"
ip address add "$ip/$mask" dev "$interface"
ip route add default via "$router"'
    script /www/cgi-bin/state 'echo; echo $(cat /proc/sys/kernel/random/boot_id /last /previous)'
    script /www/cgi-bin/log 'echo; echo 1 >/proc/sys/vm/drop_caches; cat /data/log'
    script /etc/acpi/PWRF/00000080 'touch /stop'
}

# Linux names SCSI disks in no fixed order, and only the root disk has a second partition.
until ls /dev/sd?2 >/dev/null 2>&1; do sleep 0.1; done
mount /dev/sd?2 /data
cat /data/state >/previous 2>/dev/null || echo new >/previous
echo crashed >/data/state && sync
number=$(tail -n 1 /data/log 2>/dev/null || echo 0)
echo "$number" >/last

acpid
ip link set lo up
ip link set eth0 up
udhcpc -b -O mtu -i eth0 -s /etc/lease
httpd -h /www
echo "The lab's guest is running."
while :; do setsid cttyhack sh; done </dev/console >/dev/console 2>&1 &

until [ -e /stop ]; do
    number=$((number + 1))
    echo "$number" >>/data/log && sync /data/log && echo "$number" >/last.new && mv /last.new /last
    sleep 0.2
done
echo clean >/data/state
umount /data
poweroff -f
