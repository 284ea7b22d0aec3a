# shellcheck shell=sh
# Inspects apt's sources without changing them. The argument selects a function:
#
#   sources   prints "foreign URL" for each third-party repository, and "file MODE CONTENT PATH" (base64) for each file
#   check     downloads and verifies the Release files of the entries in $listed, with the proxy settings in $proxy
export LC_ALL=C

sources() {
    # shellcheck disable=SC2016  # apt expands these variables
    apt-get indextargets --format '$(REPO_URI) $(ORIGIN)' | awk '$2 !~ /^(Debian|Ubuntu|\$.*)?$/ { print "foreign", $1 }'
    for file in /etc/apt/sources.list /etc/apt/sources.list.d/*.list /etc/apt/sources.list.d/*.sources; do
        [ ! -f "$file" ] || echo "file $(stat -Lc %a "$file") $(base64 -w0 "$file") $file"
    done
}

check() {
    scratch=$(mktemp -d) && chmod 755 "$scratch" || exit
    trap 'rm -rf "$scratch"' EXIT
    trap 'exit 143' HUP INT TERM PIPE
    cd "$scratch" && mkdir -m 755 lists && umask 077 && cp -rL /etc/apt/apt.conf.d parts || exit
    printf '%s\n' "${listed?}" >sources.list
    printf '%s\n' "${proxy?}" '#clear APT::Update;' >parts/zz-meshctl-proxy
    echo "Dir::Etc::Parts \"$scratch/parts\";" >apt.conf
    APT_CONFIG=$scratch/apt.conf apt-get -qq update --error-on=any -o "Dir::State::Lists=$scratch/lists" \
        -o "Dir::Etc::SourceList=$scratch/sources.list" -o Dir::Etc::SourceParts=/dev/null \
        -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= \
        -o Acquire::Retries=1 -o Acquire::http::Timeout=15 -o Acquire::https::Timeout=15
}

"$@" </dev/null
