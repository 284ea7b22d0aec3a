# shellcheck shell=sh
# Functions that change the settings of an existing bond. deadman.py puts them before its scripts.

# Print the MAC address and the options of a bond, as `reset_bond` takes them.
bond_settings() {
	sysfs=${MESHCTL_ROOT-}/sys/class/net/$1
	read -r settings_found <"$sysfs/address"
	for option in mode xmit_hash_policy min_links lacp_rate; do
		read -r setting _ <"$sysfs/bonding/$option"
		case "$option $settings_found " in
		lacp_rate*" mode 802.3ad "*) ;;
		lacp_rate*) continue ;; # The driver rejects this option in the other modes.
		esac
		settings_found="$settings_found $option $setting"
	done
	echo "$settings_found"
}

# reset_bond BOND MAC OPTION...
# The driver changes the mode only while the bond is down and has no members. The bond is not deleted, because its VLANs
# would disappear with it. It gets a random MAC address when its last member leaves.
reset_bond() {
	reset_name=$1 reset_mac=$2
	shift 2
	reset_members=$(cat "${MESHCTL_ROOT-}/sys/class/net/$reset_name/bonding/slaves")
	ip link set dev "$reset_name" down
	for member in $reset_members; do ip link set dev "$member" nomaster; done
	ip link set dev "$reset_name" type bond "$@"
	reset_status=$?
	ip link set dev "$reset_name" address "$reset_mac"
	for member in $reset_members; do
		ip link set dev "$member" down
		ip link set dev "$member" master "$reset_name"
	done
	ip link set dev "$reset_name" up
	return "$reset_status"
}

