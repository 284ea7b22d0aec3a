# What other sources would bring a host. Before this come lists.sh and these sources, as the function `each_source`, which gives
# each file to a function: `FUNCTION PATH`, the content in base64 on stdin. They are read in a folder of their own, so that the
# host's stay as they are. The arguments are one of these:
#
#   standing             how the host is
#   prospect COMMAND...  what apt would do with it
#   fetch                the packages of a full upgrade, into apt's cache
#
# Output has sections that start with a line "@@ NAME".
export DEBIAN_FRONTEND=noninteractive
section() { printf '\n@@ %s\n' "$1"; }

standing() {
    update >&2 # who publishes a suite is in its lists
    section release
    (. /etc/os-release && echo "$ID $VERSION_CODENAME" && echo "$PRETTY_NAME")
    section begun # see full-upgrade.sh
    cat /var/lib/meshctl/masked
    grep -xF 'release-upgrade' /run/reboot-required.pkgs
    section archives
    apt-get indextargets --format '$(REPO_URI) $(RELEASE) $(CODENAME) $(ORIGIN)' | sort -u
    section sources
    for file in /etc/apt/sources.list /etc/apt/sources.list.d/*.list /etc/apt/sources.list.d/*.sources; do
        [ ! -f "$file" ] || { echo "$file" && sed 's/^/\t/' "$file"; }
    done
    section default
    apt-config dump --no-empty --format '%v%n' APT::Default-Release
    section sshd
    dpkg-query -W -f '${Version}' openssh-server
    section settings # that the next release doesn't read
    grep -vE '^[[:space:]]*([#;]|$)' /etc/sysctl.conf
    section plain # devices whose cipher follows from the release
    awk '!/^#/ && $4 ~ /(^|,)plain(,|$)/ && $4 !~ /cipher=/ { print $1 }' /etc/crypttab
    true # what isn't there is no failure
}

# Reads the lists of the next release; what apt says is in $scratch/said.
elsewhere() {
    scratch=$(mktemp -d /var/tmp/meshctl-release.XXXXXX) && chmod 755 "$scratch" || exit
    trap 'rm -rf "$scratch"' EXIT
    trap 'exit 143' HUP INT TERM PIPE
    mkdir -p "$scratch/etc/apt/sources.list.d" "$scratch/etc/apt/preferences.d" "$scratch/lists/partial"
    [ ! -d /etc/apt/preferences.d ] || cp -r /etc/apt/preferences.d "$scratch/etc/apt"
    rm -f "$scratch/etc/apt/preferences.d/${pin##*/}"
    each_source beside
    next update >"$scratch/said" 2>&1
}
beside() { base64 -d >"$scratch$1"; }
next() {
    apt-get -q -o "Dir::Etc::SourceList=$scratch/etc/apt/sources.list" -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= \
        -o "Dir::Etc::SourceParts=$scratch/etc/apt/sources.list.d" -o "Dir::Etc::PreferencesParts=$scratch/etc/apt/preferences.d" \
        -o "Dir::State::Lists=$scratch/lists" \
        -o Acquire::Retries=3 -o Debug::NoLocking=1 "$@"
}

prospect() {
    elsewhere
    section lists
    grep -E '^[EW]: ' "$scratch/said"
    section packages
    dpkg-query -W -f '${Package}\t${Version}\t${source:Package}\t${db:Status-Status}\t${db:Status-Eflag}\n' |
        grep -vE '	(config-files|not-installed)	'
    section held
    apt-mark showhold
    section plan # to simulate a full upgrade takes minutes; this ends at apt's question, and could install nothing either
    next --assume-no --download-only --verbose-versions "$@" 2>&1
    section space
    for folder in /usr /var/cache/apt/archives /boot; do
        df -PB1 "$folder" | awk -v folder="$folder" 'NR == 2 { print folder, $6, $4 }'
    done
    true
}

fetch() {
    elsewhere
    next --assume-yes --download-only full-upgrade >>"$scratch/said" 2>&1 && return
    grep -E '^E: ' "$scratch/said" | tail -n 3 >&3
    return 100
}

"$@" 3>&2 2>/dev/null </dev/null
