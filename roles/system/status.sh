# What a host says about itself: read-only. Prints sections that start with a line "@@ NAME".
section() { printf '\n@@ %s\n' "$1"; }
{
    section versions
    set -- frr ovn-central openvswitch-switch ceph-mon incus
    dpkg-query -W -f '${db:Status-Status} ${Package} ${Version}\n' "$@"
    # What the host's lists have: apt's timer reads them every day, `meshctl upgrade` whenever it looks.
    section updates
    free=$(dpkg-query -W -f '${db:Status-Want} ${Package}\n' "$@" | sed -n 's/^install //p') # not held back
    # shellcheck disable=SC2086  # names of packages
    [ -z "$free" ] || LC_ALL=C timeout $((2 * ${MESHCTL_SLOW:-1})) apt-cache -o "$unpinned" policy $free | awk '
        /^[^ ]/ { name = substr($1, 1, length($1) - 1) }
        $1 == "Installed:" { old = $2 }
        $1 == "Candidate:" && $2 != old { print name, $2 }'
    section kernel; uname -r
    section kernels; ls /lib/modules
    section uptime; ps -p 1 -o etimes=  # of this host, also in a container
    section required; cat /run/reboot-required /run/reboot-required.pkgs
    # Libraries that were replaced while a daemon had them open: it runs the old code until it starts again.
    section replaced
    grep -lE '/(usr/)?lib/.*\.so[^ ]* \(deleted\)$' /proc/[0-9]*/maps | while read -r maps; do
        [ "${maps%maps}ns/pid" -ef /proc/self/ns/pid ] && cat "${maps%maps}comm"
    done | sort -u
    section hangs
    dmesg | sed -n 's/.* \([^ ]*\): Detected Hardware Unit Hang.*/\1/p' | sort -u
    section dns
    # RFC 6761: every resolver answers "no such name" to .invalid at once. 124: it took longer.
    # One slow lookup can be a lost datagram or a busy moment, so only the second one counts.
    look_up() { timeout "${MESHCTL_SLOW:-1}" getent ahosts meshctl.invalid >/dev/null; }
    look_up; result=$?
    [ "$result" != 124 ] || { look_up; result=$?; }
    echo "$result"
    grep '^nameserver' /etc/resolv.conf
} 2>/dev/null </dev/null
exit 0
