#!/bin/sh
# Check that a signed apt source offers Ceph, without changing the host's lists. $key is the signing key in base64.
# Arguments: URL SUITE COMPONENT SERVER KEY_SUFFIX PROXY
set -eu
fail() {
    echo "$1" >&2
    exit 1
}
server=$4
if other=$(grep -rlsE --include='*.list' --include='*.sources' "^[^#]*[/@]$server([:/ ]|$)" /etc/apt | grep -v meshctl-ceph); then
    fail "apt pins by the server's name, which $other uses too; remove that entry, or use another name of the server"
fi
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
trap 'exit 143' HUP INT TERM PIPE
chmod 755 "$scratch"
mkdir "$scratch/partial" "$scratch/etc"
echo "${key-}" | base64 -d >"$scratch/etc/key$5"
echo "deb [signed-by=$scratch/etc/key$5] $1 $2 $3" >"$scratch/etc/list"
set -- -o "Dir::Etc::SourceList=$scratch/etc/list" -o Dir::Etc::SourceParts=/dev/null -o "Dir::State::Lists=$scratch" \
    -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= ${6:+-o "Acquire::http::Proxy=$6" -o "Acquire::https::Proxy=$6"}
said=$(apt-get "$@" -qq --error-on=any update 2>&1 </dev/null) || fail "$(echo "$said" | sed -n 's/^E: //p' | head -n 1)"
apt-cache "$@" madison ceph-mon | grep -q . || fail "it has no package ceph-mon for this host"
