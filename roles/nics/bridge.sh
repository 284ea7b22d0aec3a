# shellcheck shell=sh
# Move the host's addresses between the management NIC and its bridge. The dead-man switch runs this script detached
# from the SSH session, with the functions of moving.sh and meshctl/services/network/ifupdown.sh.
#
#   create PROGRAM BRIDGE NIC ADDRESSES           put meshctl's files into effect
#   delete PROGRAM BRIDGE NIC ADDRESSES FILE...   remove meshctl's files and the bridge
#
# The script ends when the new device has one of the space-separated ADDRESSES. A rollback reports its last line.
set -u
export LC_ALL=C
action=$1 program=$2 bridge=$3 nic=$4 addresses=$5
shift 5

remove_bridge() {
	rm -f -- "$@"
	rmdir /etc/systemd/network/*.network.d 2>/dev/null
	ip link del dev "$bridge"
}

case $action-$program in
create-ifupdown)
	deconfigure "$nic"
	configure "$nic" && configure "$bridge" && wait_for_address "$bridge" "$addresses"
	;;
create-networkd)
	reload_networkd && wait_for_address "$bridge" "$addresses"
	;;
delete-ifupdown)
	ifdown "$bridge"
	deconfigure "$nic"
	remove_bridge "$@"
	configure "$nic" && wait_for_address "$nic" "$addresses"
	;;
delete-networkd)
	remove_bridge "$@"
	reload_networkd || exit
	networkctl reconfigure "$nic"
	wait_for_address "$nic" "$addresses"
	;;
esac
