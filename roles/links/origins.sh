#!/bin/sh
# Print "NAME:TYPE:FILE:DEFINED" for each named device that exists. FILE is the .network file that systemd-networkd
# applies to it, and DEFINED is "netplan" if netplan creates it.
for name; do
    [ -e "/sys/class/net/$name" ] || continue
    state=/run/systemd/netif/links/$(cat "/sys/class/net/$name/ifindex")
    file='' defined=''
    [ ! -e "$state" ] || file=$(sed -n 's|^NETWORK_FILE=.*/||p' "$state")
    [ ! -e "/run/systemd/network/10-netplan-$name.netdev" ] || defined=netplan
    echo "$name:$(sed -n 's/^DEVTYPE=//p' "/sys/class/net/$name/uevent"):$file:$defined"
done
