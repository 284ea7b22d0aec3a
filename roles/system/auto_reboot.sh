#!/bin/sh
# Prints "panic VALUE" and "watchdog VALUE" with the values in effect, but only for a setting that meshctl may manage.
# Prints "file PATH" for each of meshctl's files that exists.
#
#   auto_reboot.sh PANIC_FILE WATCHDOG_FILE
#
# MESHCTL_ROOT is the root of another system (for tests).
set -eu
root=${MESHCTL_ROOT-} panic_file=$1 watchdog_file=$2

# configured_by_owner NAME FILE KEY: a file of the configuration NAME other than meshctl's FILE sets KEY.
configured_by_owner() {
	for directory in /etc /run /usr/local/lib /usr/lib; do
		for file in "$root$directory/$1.conf" "$root$directory/$1".d/*.conf "$root$directory/$1".conf.d/*.conf; do
			if [ "$file" != "$root$2" ] && grep -qsE "^\s*($3)\s*=" "$file"; then return 0; fi
		done
	done
	return 1
}

on_command_line() {
	grep -qE "(^| )($1)=" "$root/proc/cmdline"
}

has_watchdog_daemon() {
	for unit in watchdog wd_keepalive watchdog-mux watchdogd bmc-watchdog sbd wdmd; do
		for link in "$root"/etc/systemd/system/*/"$unit.service"; do
			if [ -L "$link" ]; then return 0; fi
		done
	done
	return 1
}

report_panic() {
	if configured_by_owner sysctl "$panic_file" '-?kernel[./]panic'; then return; fi
	if on_command_line 'panic|sysctl.kernel.panic'; then return; fi
	value=$(cat "$root/proc/sys/kernel/panic")
	if [ "$value" = 0 ] || [ -e "$root$panic_file" ]; then echo "panic $value"; fi
}

report_watchdog() {
	device=$root/sys/class/watchdog/watchdog0
	# A watchdog with `nowayout` cannot be stopped, and would reset the host after `destroy`.
	if [ ! -e "$device" ] || grep -qsx 1 "$device/nowayout" || has_watchdog_daemon; then return; fi
	if configured_by_owner systemd/system "$watchdog_file" 'RuntimeWatchdogSec|WatchdogDevice'; then return; fi
	if on_command_line 'systemd.watchdog.(sec|device)'; then return; fi
	value=$(systemctl show --value --property=RuntimeWatchdogUSec)
	if [ -e "$root$watchdog_file" ] || ! grep -qsx active "$device/state"; then echo "watchdog $value"; fi
}

for file; do
	if [ -e "$root$file" ]; then echo "file $file"; fi
done
# The kernel and the watchdog that a container sees belong to another system.
if systemd-detect-virt --quiet --container; then exit 0; fi
report_panic
report_watchdog
