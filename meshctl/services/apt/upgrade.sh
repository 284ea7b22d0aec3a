# Puts newer versions in the place of installed packages while every daemon continues with the code that it has (after
# apt.sh). Arguments: the packages that will change, then "--", then NAME=VERSION of those that apt is asked for. Without
# any it ends what an interrupted run has begun.
#
# The packages' units are masked meanwhile: a client of a socket, a timer or a crash must not start a daemon
# from half of its files. Masks below /run end with the boot; the lists say which are ours, and what ran before.

masked=$root/run/meshctl-masked
running=$root/run/meshctl-running
wrappers=$root/var/lib/meshctl/upgrade-bin

# A unit with a watchdog, such as FRR's, is not masked: systemd would ignore its keep-alive messages, and then kill it.
without_watchdog() {
    while read -r file; do grep -qs '^WatchdogSec=' "$root$file" || echo "${file##*/}"; done
}
mask() {
    units=$(dpkg -L "$@" | grep -E '^(/usr)?/lib/systemd/system/[^/]+\.(service|socket|timer|path)$' | without_watchdog | sort -u)
    [ -n "$units" ] || return 0
    echo "$units" >"$masked" || return
    [ -e "$running" ] || remember >"$running"
    xargs systemctl mask --runtime <"$masked"
}
remember() {
    systemctl list-units --type=service --state=running --plain --no-legend | while read -r unit _; do
        ! echo "$unit" | sed 's/@.*\./@./' | grep -qxFf "$masked" || echo "$unit"
    done
}
# ovn-host stops ovn-controller before it is unpacked, whatever policy-rc.d says.
resume() {
    [ ! -e "$masked" ] || xargs systemctl unmask --runtime <"$masked"
    allow_starts
    rm -rf "$wrappers" && hash -r
    [ ! -s "$running" ] || xargs systemctl start <"$running"
    rm -f "$running" "$masked"
}
trap resume EXIT

# Open vSwitch's package stops it before it is unpacked, and with it the host's whole network.
forbidden() {
    "$policy" openvswitch-switch stop
    [ $? = 101 ] || { echo "E: $policy is not meshctl's and lets packages stop daemons; it has to exit with 101"; return 1; }
}

# Zabbly's packages ignore policy-rc.d: they enable and restart their units with systemctl, and fail if those are masked.
spare_masked() {
    mkdir -p "$wrappers" && cat >"$wrappers/systemctl" <<END && chmod 755 "$wrappers/systemctl" && PATH=$wrappers:$PATH
#!/bin/sh
case " \$* " in *" enable "* | *" start "* | *" restart "* | *" reload "*)
    for word; do ! grep -qsxF -e "\$word" -e "\$word.service" "$masked" || exit 0; done
esac
exec $(command -v systemctl) "\$@"
END
}

work() {
    forbid_starts && forbidden || return
    changing=
    while [ $# != 0 ] && [ "$1" != -- ]; do
        changing="$changing $1"
        shift
    done
    # shellcheck disable=SC2086  # names of packages
    [ -z "$changing" ] || mask $changing || return
    spare_masked && repair || return
    [ $# = 0 ] || shift
    [ $# = 0 ] || apt install --only-upgrade "$@"
}

conclude "$@"
