# What a host has and could have (after lists.sh, and $keys). Changes nothing but apt's lists, and keys that their owners renewed. Arguments: packages; those that aren't there, or are held back, are left out.
# Prints sections that start with a line "@@ NAME"; replaced.sh follows as the last one.
export DEBIAN_FRONTEND=noninteractive
section() { printf '\n@@ %s\n' "$1"; }
would() { apt-get -s -q -y --no-install-recommends -o "$unpinned" "$@" 2>&1 | grep -E '^(Inst|Remv|E:) ?'; }

# apt says nothing about newer versions while packages lack others, as after a killed run. So it is asked for the repair,
# and for the rest with a list of packages that looks as if that were done.
would_after_repair() {
    repair=$(would --no-remove -f install)
    echo "$repair"
    names=$(echo "$repair" | sed -n 's/^Inst \([^ ]*\) .*/\1/p')
    [ -n "$names" ] && as_if=$(mktemp) || return
    awk -v RS= -v ORS='\n\n' -v names="$names" 'BEGIN { n = split(names, a, "\n"); while (n) gone[a[n--]] }
        !($2 in gone)' /var/lib/dpkg/status >"$as_if"
    # shellcheck disable=SC2086  # names of packages
    apt-cache -o "$unpinned" show --no-all-versions $names | sed 's/^Package: .*/&\nStatus: install ok installed/' >>"$as_if"
    would -o "Dir::State::status=$as_if" "$@"
    rm -f "$as_if"
}

{
    section lists
    # shellcheck disable=SC2086  # three words for each key
    refresh $keys >&2
    echo "$unread"
    section packages
    dpkg-query -W -f '${Package}\t${Version}\t${source:Package}\t${db:Status-Status}\t${db:Status-Eflag}\n' |
        grep -vE '	(config-files|not-installed)	'
    section held
    held=$(apt-mark showhold)
    echo "$held"
    section changes
    there=$(dpkg-query -W -f '${db:Status-Status} ${Package}\n' "$@" | grep -vE '^(config-files|not-installed) ' |
        cut -d ' ' -f 2 | grep -vxF "$held")
    # shellcheck disable=SC2086  # names of packages
    if [ -z "$there" ]; then
        :
    elif apt-get -s check >&2; then
        would --only-upgrade install $there
    else
        would_after_repair --only-upgrade install $there
    fi
    section unfinished
    ls /run/meshctl-masked
    grep -lxF '# meshctl: nothing starts while packages are being installed' /usr/sbin/policy-rc.d
    section replaced
} 2>/dev/null </dev/null
