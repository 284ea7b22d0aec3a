# Installs packages, repairing what an interrupted run left (after apt.sh). Arguments: KEY-URL KEYRING FINGERPRINT for each
# foreign repository, then "--", then the packages, then "--" and those that will be installed later.

# A fresh host has no lists; what they say about the repository without a key doesn't matter.
first_key() {
    [ -s "$2" ] && return
    command -v gpg || update
    apt install ca-certificates gpg && fetch_key "$@"
}

# Fail if apt would remove a package, except the time daemons that chrony replaces, and busybox, which busybox-static replaces.
spare() {
    lost=$(apt -s install "$@" | awk '$1 == "Remv" { print $2 }' | grep -vxE 'systemd-timesyncd|ntp|ntpsec|openntpd|busybox')
    [ -z "$lost" ] || { echo "E: the cluster's packages would remove" $lost; return 1; }
}

# Each package that has a unit lets systemd read all units again. Nothing starts meanwhile, so that once is enough.
# https://systemd.io/ENVIRONMENT/
export SYSTEMD_OFFLINE=1
trap 'allow_starts; unset SYSTEMD_OFFLINE; systemctl daemon-reload' EXIT

# Layer after layer installs its packages: the lists are read by the first one, and again when sources have changed or apt
# has failed with them. Arguments: as for `refresh`.
look_up() {
    [ -n "$(find "$read" -mmin -10 2>/dev/null)" ] && [ -z "$(find "$root/etc/apt" -newer "$read")" ] && return
    refresh "$@"
    echo "$said"
    touch "$read"
}
read=$root/run/meshctl-packages.read

# Later packages are downloaded while these are being unpacked: apt calls this between the two. It locks its own folder for as
# long as it installs, so they have another one until the next call.
ahead=$root/var/cache/apt/meshctl
fetch_ahead() {
    [ $# != 0 ] && mkdir -p "$ahead/partial" || return 0
    echo "flock '$ahead/lock' apt-get -y -q --no-install-recommends -o '$unpinned' -o Debug::NoLocking=1 -o Dir::Cache::archives='$ahead/' \
        --download-only install $* </dev/null >'$ahead/log' 2>&1 &"
}
arrived() {
    [ -d "$ahead" ] || return 0
    flock "$ahead/lock" find "$ahead" -maxdepth 1 -name '*.deb' -exec mv -t "$root/var/cache/apt/archives" {} +
    rm -rf "$ahead"
}

work() {
    arrived
    forbid_starts || return
    repair || return
    keys=
    while [ "$1" != -- ]; do
        mkdir -p "$root/etc/apt/keyrings" && first_key "$1" "$root$2" "$3" || return
        keys="$keys $1 $2 $3"
        shift 3
    done
    shift
    now=
    while [ $# != 0 ] && [ "$1" != -- ]; do
        now="$now $1"
        shift
    done
    [ $# = 0 ] || shift
    # shellcheck disable=SC2086  # three words for each key, and names of packages
    look_up $keys
    # shellcheck disable=SC2086
    spare $now && apt -o "DPkg::Pre-Invoke::=$(fetch_ahead "$@")" install $now && return
    failed=$?
    rm -f "$read"
    return $failed
}

conclude "$@"
