# How packages are changed, whatever is done with them. A script that defines `work` follows, and `conclude "$@"` runs it.
# Debian's packages start and stop daemons (a standalone OVN database, a FRR without configuration): while policy-rc.d says
# 101 they don't. It goes away however the script ends; one that the operator made stays.
# MESHCTL_ROOT is the root of another system (for tests).

root=${MESHCTL_ROOT-}
policy=$root/usr/sbin/policy-rc.d
mark='# meshctl: nothing starts while packages are being installed'
log=$root/var/log/meshctl-packages.log
# needrestart would restart daemons on this host alone, and take its time after each call of apt.
export DEBIAN_FRONTEND=noninteractive LC_ALL=C NEEDRESTART_SUSPEND=1

# A second run waits for the first one, which continues even when its controller was lost.
exec 9>"$root/run/meshctl-packages.lock"
flock 9
trap '' HUP PIPE
exec 3>&2 >>"$log" 2>&1
began=$(wc -c <"$log")
date

allow_starts() { ! grep -qsxF "$mark" "$policy" || rm -f "$policy"; }
forbid_starts() {
    [ -e "$policy" ] || { printf '%s\n' '#!/bin/sh' "$mark" 'exit 101' >"$policy.new"
        chmod 755 "$policy.new" && mv "$policy.new" "$policy"; }
}
trap allow_starts EXIT
trap 'exit 143' INT TERM

apt() {
    apt-get -y -q --no-install-recommends -o "$unpinned" -o DPkg::Lock::Timeout=120 -o Dpkg::Use-Pty=0 \
        -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold ${wrappers:+-o "DPkg::Path=$PATH"} "$@"
}

# Ends what an interrupted run has begun. dpkg itself doesn't wait for its lock as apt does, and another program may be
# installing: unattended-upgrades does at boot. What dpkg can't configure may need a package that was never unpacked: apt
# fetches it, or says what is wrong.
repair() {
    for _ in $(seq 120); do
        said=$(dpkg --configure -a 2>&1) && break
        echo "$said"
        case $said in *'lock was locked by '*) sleep 1 ;; *) break ;; esac
    done
    mend apt --no-remove
}

# Arguments: how apt is called. A package that dpkg was unpacking when it ended is "in a very bad inconsistent state". dpkg refuses
# to configure it, and apt (2.6, 3.0) unpacks the same version again only when it is told.
mend() {
    "$@" -f install
    failed=$?
    damaged=$(dpkg-query -W -f '${db:Status-Eflag} ${binary:Package}\n' | sed -n 's/^reinstreq //p')
    [ -n "$damaged" ] || return $failed
    # shellcheck disable=SC2086  # names of packages
    "$@" -f --reinstall install $damaged
}

conclude() {
    work "$@" 3>&- 9>&- </dev/null # and not the rest of this script
    status=$?
    [ $status = 0 ] || {
        tail -c "+$((began + 1))" "$log" | grep -E '^(E|dpkg|W): |error' | tail -n 3
        [ -z "$unread" ] || echo "$unread" | sed '/^$/d; s/^[EW]: /not read: /' | head -n 2
        echo "all of it: $log"
    } >&3
    [ $status != 0 ] || [ -z "$unread" ] || echo "$unread" | sed '/^$/d' >&3
    exit $status
}
