# The lists of packages: functions, and one look at what they come from. What apt can't read is no reason to do without everything
# else: it is left out, and named in $unread, one a line.
# MESHCTL_ROOT is the root of another system (for tests).

export LC_ALL=C
root=${MESHCTL_ROOT-}
unread=

# A file that apt doesn't understand stops each of its commands, and so do two that contradict each other. From here on apt gets
# those that it can read together, the distribution's first.
leave_out() {
    apt-get indextargets >/dev/null 2>&1 && return
    there=$root/etc/apt/sources.list.d parts=$root/run/meshctl-sources
    rm -rf "$parts" && mkdir "$parts" || return
    export APT_CONFIG="$parts.conf"
    printf 'Dir::Etc::%s "%s";\n' SourceList /dev/null SourceParts "$parts" >"$APT_CONFIG"
    for file in "$root/etc/apt/sources.list" "$there/debian.sources" "$there/ubuntu.sources" "$there"/*.sources "$there"/*.list; do
        link=$parts/${file##*/}
        [ -e "$file" ] && [ ! -e "$link" ] && [ ! -e "$link.bak" ] || continue
        ln -s "$file" "$link"
        why=$(apt-get indextargets 2>&1 >/dev/null) && continue
        mv "$link" "$link.bak" # which apt overlooks
        unread="${unread}E: ${file#"$root"}: $(echo "$why" | sed "s,^E: ,,; s, in [a-z]* file $link,,; q")
"
    done
}
leave_out

# apt does not wait for the lock of its lists, which apt-daily.service holds while it reads them.
update() {
    for _ in $(seq 120); do
        output=$(apt-get -q update 2>&1)
        updated=$?
        case $output in *'Could not get lock '*) sleep 1 ;; *) break ;; esac
    done
    echo "$output"
    return $updated
}

# The fingerprints of all keys in a file; those of subkeys come with their key.
fingerprints() {
    gpg --batch --show-keys --with-colons "$1" | awk -F: '$1 == "pub" { own = 1 } $1 == "fpr" && own { print $10; own = 0 }'
}

# The key of a repository: URL, file, fingerprint.
fetch_key() {
    command -v gpg >/dev/null && "$root/usr/lib/apt/apt-helper" download-file "$1" "$2.new" || return 1
    found=$(fingerprints "$2.new")
    [ "$found" = "$3" ] || { echo "E: $1 has the key $found, expected is $3 alone"; rm "$2.new"; return 1; }
    mv "$2.new" "$2"
}

# Reads all lists again; $said is what apt says. Arguments: URL, file and fingerprint of keys. Their owners give them a new end,
# or subkeys, under the same fingerprint: they are fetched again when a list can't be read.
refresh() {
    read_lists
    [ -z "$failed" ] || ! renew "$@" || read_lists
    unread=$unread$failed
}

read_lists() {
    said=$(update 2>&1)
    failed=$(echo "$said" | sed -nE 's/^W: ((Failed to fetch|GPG error|OpenPGP signature).*)/E: \1/; s/  +/ /g; /^E: /p')
}

# Whether a key that is there has another content now.
renew() {
    renewed=1
    while [ $# != 0 ]; do
        if [ -s "$root$2" ]; then
            before=$(cat "$root$2")
            ! fetch_key "$1" "$root$2" "$3" || [ "$before" = "$(cat "$root$2")" ] || renewed=0
        fi
        shift 3
    done
    return $renewed
}
