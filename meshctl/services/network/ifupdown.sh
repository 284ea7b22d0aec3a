# shellcheck shell=sh
# Functions that move a device from one ifupdown configuration to another. deadman.py puts them before its scripts.

# These options only configure addresses. Any other option may need the hooks and the link change of a whole `ifdown`.
ADDRESS_OPTIONS='address|netmask|network|broadcast|gateway|metric|scope|dns-[a-z]*|hostname|leasetime|vendor|client'
ADDRESS_OPTIONS="$ADDRESS_OPTIONS|accept_ra|autoconf|privext|dhcp|request_prefix|dad-[a-z]*|ll-[a-z]*|preferred-lifetime"

# Succeed if the stanzas with which a device was configured have only those options. A mapping may name other stanzas
# by now. ifupdown2 rejects these queries, and therefore gets a whole `ifdown`.
sets_only_addresses() {
	configured=$(ifquery --state "$1")
	options=$(ifquery --no-mappings "${configured:-$1}") || return 1
	! printf %s "$options" | grep -qvE "^($ADDRESS_OPTIONS):"
}

# Deconfigure a device, and keep its link up if its stanzas allow that. A port that goes down needs seconds for its
# carrier, and a switch with spanning tree then blocks it for 30 s. `ifdown` has no option to keep the link up, so this
# function runs the other commands that `ifdown --no-act` prints.
deconfigure() {
	if ! sets_only_addresses "$1"; then
		timeout $((30 * ${MESHCTL_SLOW:-1})) ifdown "$1"
		return
	fi
	commands=$(ifdown --no-act --no-scripts "$1" 2>&1 | grep -vE '^ifdown: |ip link set (dev [^ ]* down|down dev)')
	ifdown --force "$1=meshctl-no-stanza" # only records that the device is not configured
	timeout $((30 * ${MESHCTL_SLOW:-1})) sh -c "$commands"
	ip -4 address flush dev "$1"
	restart_ipv6 "$1"
}

# Drop the addresses and routes from router advertisements, and solicit new ones, as the kernel does for a new link.
restart_ipv6() {
	switch=${MESHCTL_ROOT-}/proc/sys/net/ipv6/conf/$1/disable_ipv6
	! grep -qsx 0 "$switch" || { echo 1 >"$switch" && echo 0 >"$switch"; }
}

# Run `ifup` until the device has an address. Some DHCP clients give up before a blocked switch port forwards.
configure() {
	last_attempt=$(($(date +%s) + 60 * ${MESHCTL_SLOW:-1}))
	until timeout $((90 * ${MESHCTL_SLOW:-1})) ifup "$1"; do
		[ -z "$(ip -4 -o address show dev "$1")" ] && [ "$(date +%s)" -lt "$last_attempt" ] || return 1
		sleep 1
	done
}

