#!/bin/bash
# Keep the bridges of Incus connected to the LAN. Each argument is NETWORK:PORT:PARENT:VLAN, and VLAN may be empty.
#
#   NETWORK -- PORT (a VLAN of PARENT)
#   NETWORK -- PORT == PORTp -- PARENT (a bridge)
#   NETWORK -- PORT == PORTp -- PORTb (a bridge) -- PARENT (a spare NIC)
#
# Without a PORT, the network is a macvlan network, whose PARENT only has to be up. Incus 6.0.4 leaves it down.
#
# The devices outlive this script, so restarting it interrupts nothing. Each has its argument as its alias. Devices
# whose argument is missing are deleted, so a call without arguments removes them all.
set -u
NET=/sys/class/net

create() {
    local name=$1
    shift
    [ -e "$NET/$name" ] || ip link add name "$name" "$@" || return
    [ "$(<"$NET/$name/ifalias")" = "meshctl:$entry" ] || ip link set dev "$name" alias "meshctl:$entry"
    without_ipv6 "$name"
}

# The host must not take an address from the routers of the instances' network.
without_ipv6() {
    local setting=/proc/sys/net/ipv6/conf/$1/disable_ipv6
    [ ! -e "$setting" ] || [ "$(<"$setting")" = 1 ] || echo 1 >"$setting"
}

set_up() {
    (($(<"$NET/$1/flags") & 1)) || ip link set dev "$1" up
}

# A device that belongs to a different bridge or bond is left there.
join() {
    [ -e "$NET/$1/master" ] || ip link set dev "$1" master "$2"
    set_up "$1"
}

# The host takes no address from the routers behind a NIC that nothing else has brought up.
bring_up_spare() {
    local setting=/proc/sys/net/ipv6/conf/$1/accept_ra
    (($(<"$NET/$1/flags") & 1)) && return
    [ ! -e "$setting" ] || echo 0 >"$setting"
    set_up "$1"
}

connect() {
    local network port parent vlan mtu
    IFS=: read -r network port parent vlan <<<"$entry"
    [ -e "$NET/$parent" ] || return
    if [ -z "$port" ]; then
        bring_up_spare "$parent"
        return
    elif [ -n "$vlan" ]; then
        create "$port" link "$parent" type vlan id "$vlan" || return
        set_up "$parent"
    else
        mtu=$(<"$NET/$parent/mtu") # A port with a smaller MTU would lower that of the owner's bridge.
        if [ ! -e "$NET/$parent/bridge" ]; then
            create "${port}b" type bridge || return
            join "$parent" "${port}b"
            parent=${port}b
            set_up "$parent"
        fi
        # A bridge without a fixed address takes the lowest one of its ports, so this port gets the highest.
        create "$port" mtu "$mtu" type veth peer name "${port}p" mtu "$mtu" address fe:ff:ff:ff:ff:ff || return
        without_ipv6 "${port}p"
        join "${port}p" "$parent"
    fi
    if [ -e "$NET/$network/bridge" ] && [ -d "/var/lib/incus/networks/$network" ]; then join "$port" "$network"; fi
}

for device in "$NET"/mlan*; do
    [ -e "$device" ] || continue
    entry=$(<"$device/ifalias")
    if [[ $entry == meshctl:* && " $* " != *" ${entry#meshctl:} "* ]]; then ip link delete dev "${device##*/}"; fi
done
[ $# -gt 0 ] || exit 0

# Incus and the owner's network tools create and replace their bridges at any time.
report_due=0
ip -o monitor link | while :; do
    read -r uptime _ </proc/uptime
    if [ -n "${WATCHDOG_USEC:-}" ] && ((${uptime%.*} >= report_due)); then
        systemd-notify WATCHDOG=1
        report_due=$((${uptime%.*} + 8))
    fi
    for entry; do connect; done
    read -r -t 5 || [ $? -gt 128 ] || exit 1
done
