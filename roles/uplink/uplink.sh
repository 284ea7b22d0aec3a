#!/bin/sh
# shellcheck disable=SC2086,SC2154  # The role sets nic, table, vrrp, mac and gateway. Selectors have several words.
# What a host needs to be a router of the uplink, and what FRR doesn't keep over a reboot.
# start: make it; stop: take it away; check: say what is missing.

# Packets from the uplink go to the provider or nowhere, never into the mesh or the management network. The host's own
# go there when it has no other way. networkd removes rules that aren't its own, unless they look like the kernel's.
rules() {
    for from in "$nic" $vrrp; do
        "$@" 1790 "iif $from" "lookup $table"
        "$@" 1791 "iif $from" unreachable
    done
    "$@" 32790 "" "lookup $table"
}
there() { [ -n "$(ip -4 rule show pref "$1" $2)" ]; }
add() { there "$1" "$2" || ip -4 rule add pref "$1" $2 $3 protocol kernel; }
remove() { ! there "$1" "$2" || ip -4 rule del pref "$1" $2; }
missing() { there "$1" "$2" || echo "no rule $1 $2 $3"; }

address() { ip -o -4 addr show dev "$vrrp" to "$gateway" up 2>/dev/null | grep -q .; }

# VRRP's address answers with VRRP's MAC address, and with no other.
device() {
    ip link show dev "$vrrp" >/dev/null 2>&1 ||
        ip link add link "$nic" name "$vrrp" address "$mac" type macvlan mode bridge
    [ ! -d /proc/sys/net/ipv6 ] || echo 1 >"/proc/sys/net/ipv6/conf/$vrrp/disable_ipv6"
    for own in "$nic" "$vrrp"; do
        echo 1 >"/proc/sys/net/ipv4/conf/$own/arp_ignore"
        echo 2 >"/proc/sys/net/ipv4/conf/$own/arp_announce"
    done
    ip addr replace "$gateway/32" dev "$vrrp"
    ip link set dev "$vrrp" up
}

case $1 in
start)
    tries=0
    until ip link show dev "$nic" >/dev/null 2>&1 || [ $tries -ge 300 ]; do
        tries=$((tries + 1))
        sleep 0.1
    done
    set -e
    [ -z "$vrrp" ] || device
    rules add
    ;;
stop)
    [ -z "$vrrp" ] || ip link del dev "$vrrp" 2>/dev/null
    rules remove
    ;;
check)
    [ -z "$vrrp" ] || address || echo "no $gateway on $vrrp"
    rules missing
    ;;
esac
