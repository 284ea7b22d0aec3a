# shellcheck shell=sh
# Functions with which bridge.sh and bond.sh move the host's addresses to another device.

# networkd may have lost its connection to D-Bus; see meshctl/services/network/networkd.py.
reload_networkd() {
	timeout $((5 * ${MESHCTL_SLOW:-1})) networkctl reload || systemctl restart systemd-networkd.service
}

# Wait until the device has one of the space-separated addresses in the second argument.
wait_for_address() {
	[ -n "$2" ] || return 0
	while :; do
		current=$(ip -o address show dev "$1" scope global | sed 's/^[^ ]* [^ ]* *inet6* \([^ /]*\).*/\1/' | xargs)
		for address in $2; do
			case " $current " in *" $address "*) return 0 ;; esac
		done
		echo "$1 has ${current:-no address} instead of $2"
		sleep 0.5
	done
}

