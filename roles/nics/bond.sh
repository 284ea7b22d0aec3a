# shellcheck shell=sh
# Create, change or delete the bond on the management NIC, once meshctl has written the new files. The dead-man switch
# runs this script detached from the SSH session, with the functions of moving.sh, ifupdown.sh and bonds.sh.
#
#   PROGRAM     ifupdown or networkd
#   ADDRESSES   the host's addresses, one of which TOP must get
#   HOLD        the seconds for which the switch may still treat the ports as before
#   TOP         the device that gets the host's addresses
#   DOWN        the devices that lose their stanza, from the top down
#   DELETED     the bond, the VLAN and the bridge that are no longer needed
#   RELEASED    the NICs that leave the bond
#   UP          the devices that get a new stanza, from the bottom up
#   NICS        the physical NICs below TOP
#   BOND        the name of the bond, or nothing if it is deleted
#   SETTINGS    the MAC address and the new options of an existing bond, or nothing
#   FILE...     meshctl's files that are no longer needed
#
# Lists are separated by spaces. A rollback reports the last line of the output.
set -u
export LC_ALL=C
program=$1 addresses=$2 hold=$3 top=$4 down=$5 deleted=$6 released=$7 up=$8 nics=$9 bond=${10} settings=${11}
shift 11
NET=/sys/class/net
HOOK=/etc/network/if-pre-up.d/meshctl-lan

remove_old_devices() {
	if [ "$program" = ifupdown ]; then
		for device in $down; do
			! ifquery --state "$device" >/dev/null || deconfigure "$device"
		done
	fi
	rm -f -- "$@"
	rmdir /etc/systemd/network/*.network.d 2>/dev/null
	for device in $deleted; do
		[ ! -e "$NET/$device" ] || ip link del dev "$device" || return
	done
	for device in $released; do
		[ ! -e "$NET/$device/master" ] || ip link set dev "$device" nomaster || return
	done
}

# The bond and its VLANs lose their routes and IPv6 addresses when they go down, and ifupdown does not notice that.
# shellcheck disable=SC2086  # the settings and each route are several words
apply_settings() {
	saved=$(mktemp) || return
	ip -6 address save scope global permanent >"$saved"
	routes=$(for family in -4 -6; do ip $family route show proto boot | sed "s/ linkdown//; s/^/$family /"; done)
	reset_bond "$bond" $settings || return
	ip address restore <"$saved" >/dev/null 2>&1 # These commands fail for whatever has not been lost.
	echo "$routes" | sort -k 3,3 | while read -r family route; do ip $family route add $route 2>/dev/null; done
	rm -f "$saved"
}

start_ifupdown() {
	[ ! -e "$HOOK" ] || IFACE=$top "$HOOK" || return # A device whose stanza stays may have got another master.
	for device in $up; do configure "$device" || return; done
}

start_networkd() {
	reload_networkd || return
	# shellcheck disable=SC2086  # the NICs are several words
	networkctl reconfigure $nics
}

wait_for_members() {
	for nic in $nics; do
		until [ -e "$NET/$nic/upper_$bond" ]; do
			echo "$nic has not joined $bond"
			sleep 0.5
		done
	done
}

remove_old_devices "$@" || exit
[ -z "$settings" ] || apply_settings || exit
sleep "$hold" &
switch_timer=$!
"start_$program" || exit
[ -z "$bond" ] || wait_for_members
wait_for_address "$top" "$addresses"
echo "waiting for the switch to end LACP"
wait "$switch_timer"
