# shellcheck shell=sh
# Move the host's addresses between the management NIC and its bridge. The dead-man switch runs this script detached
# from the SSH session, with the functions of meshctl/services/network/ifupdown.sh.
#
#   create PROGRAM BRIDGE NIC ADDRESSES           put meshctl's files into effect
#   delete PROGRAM BRIDGE NIC ADDRESSES FILE...   remove meshctl's files and the bridge
#
# The script ends when the new device has one of the space-separated ADDRESSES. A rollback reports its last line.
set -u
export LC_ALL=C
action=$1 program=$2 bridge=$3 nic=$4 addresses=$5
shift 5

# networkd may have lost its connection to D-Bus; see meshctl/services/network/networkd.py.
reload_networkd() {
	timeout $((5 * ${MESHCTL_SLOW:-1})) networkctl reload || systemctl restart systemd-networkd.service
}

remove_bridge() {
	rm -f -- "$@"
	rmdir /etc/systemd/network/*.network.d 2>/dev/null
	ip link del dev "$bridge"
}

wait_for_address() {
	[ -n "$addresses" ] || return 0
	while :; do
		current=$(ip -o address show dev "$1" scope global | sed 's/^[^ ]* [^ ]* *inet6* \([^ /]*\).*/\1/' | xargs)
		for address in $addresses; do
			case " $current " in *" $address "*) return 0 ;; esac
		done
		echo "$1 has ${current:-no address} instead of $addresses"
		sleep 0.5
	done
}

case $action-$program in
create-ifupdown)
	deconfigure "$nic"
	configure "$nic" && configure "$bridge" && wait_for_address "$bridge"
	;;
create-networkd)
	reload_networkd && wait_for_address "$bridge"
	;;
delete-ifupdown)
	ifdown "$bridge"
	deconfigure "$nic"
	remove_bridge "$@"
	configure "$nic" && wait_for_address "$nic"
	;;
delete-networkd)
	remove_bridge "$@"
	reload_networkd || exit
	networkctl reconfigure "$nic"
	wait_for_address "$nic"
	;;
esac
