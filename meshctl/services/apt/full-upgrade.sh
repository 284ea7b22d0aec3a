# Takes a drained host to the next release (after apt.sh and `each_source`, see release.sh). Arguments: packages that only the
# next release has, then "--", then those whose daemons stay down until the host has rebooted.
#
# These are masked, with a list in /var/lib/meshctl/masked: whatever happens to the host meanwhile, nothing starts from half of
# its files. When all packages are in place, /run/reboot-required.pkgs says what is left to do, until the boot takes it away.

masked=$root/var/lib/meshctl/masked
due=$root/run/reboot-required
units=$root/etc/systemd/system
links=$root/etc/systemd/network
export APT_LISTCHANGES_FRONTEND=none

# An old sshd can't start new ones from new files: it alone restarts.
forbid_starts() {
    [ -e "$policy" ] || { printf '%s\n' '#!/bin/sh' "$mark" 'case $1 in ssh | ssh.*) exit 0 ;; esac' 'exit 101' >"$policy.new"
        chmod 755 "$policy.new" && mv "$policy.new" "$policy"; }
}

# Conffiles: those that were never changed here get their new content, all others stay (confdef, confold).
release() {
    apt-get -y -q -o DPkg::Lock::Timeout=120 -o Dpkg::Use-Pty=0 -o Acquire::Retries=3 \
        -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold "$@"
}

mask() {
    [ -e "$masked" ] || {
        mkdir -p "${masked%/*}"
        dpkg -L "$@" | sed -nE 's,^(/usr)?/lib/systemd/system/([^/]+\.(service|socket|timer|path))$,\2,p' | sort -u |
            while read -r unit; do [ -e "$units/$unit" ] || echo "$unit"; done >"$masked.new"
        mv "$masked.new" "$masked"
    }
    xargs -r systemctl mask <"$masked"
}

# Sources keep a copy, which apt overlooks by its name.
in_place() {
    base64 -d >"$root$1.new"
    if cmp -s "$root$1.new" "$root$1"; then rm "$root$1.new"; else
        cp -a "$root$1" "$root$1.save" && chmod --reference="$root$1" "$root$1.new" && mv "$root$1.new" "$root$1"
    fi
}

# systemd may call NICs otherwise from now on. Each keeps the name that it has, by its own address, unless an earlier file says
# more. Names like eth0 are the kernel's, and NICs that share an address can't be told apart by it.
keep_names() {
    for at in "$root"/sys/class/net/*/device; do
        nic=${at%/device} && nic=${nic##*/}
        echo "$(ethtool -P "$nic" | sed 's/^Permanent address: //') $nic"
    done | grep -E '^([0-9a-f]{2}:){5}[0-9a-f]{2} ' | grep -vE '^00:00:00:00:00:00| eth[0-9]+$' | sort | uniq -w 17 -u |
        while read -r address nic; do
            printf '%s\n' '# Made by meshctl: an upgrade to another release must not rename it.' \
                '[Match]' "PermanentMACAddress=$address" '' '[Link]' "Name=$nic" >"$links/90-meshctl-$nic.link"
        done
}

work() {
    more=
    while [ "$1" != -- ]; do more="$more $1"; shift; done
    shift
    # Without it nothing but the root is decrypted at boot, and apt merely recommends it.
    ! grep -qsE '^[[:space:]]*[^#[:space:]]' "$root/etc/crypttab" || more="$more systemd-cryptsetup"
    forbid_starts && mask "$@" || return
    rm -f "$pin" # The owner may have to finish the upgrade by hand. The role `system` writes the file again.
    each_source in_place
    keep_names
    dpkg --configure -a # after an interrupted run; what it can't do, the next two can
    update || return
    mend release && release full-upgrade || return
    # shellcheck disable=SC2086  # names of packages
    [ -z "$more" ] || release install $more || return
    grep -qsxF release-upgrade "$due.pkgs" || echo release-upgrade >>"$due.pkgs"
    touch "$due"
    xargs -r systemctl unmask <"$masked" && rm "$masked"
}

conclude "$@"
