# Saves and restores the files of a CephFS. Runs in mount and process namespaces of its own, so that the mount and its
# client end with it.
#
#   save NAME SNAPSHOTS OLD NEW    prints a tar.gz of all directories and of the files that differ from the listing OLD
#   load NAME                      reads the length of a list of removed names, that list, and a tar.gz
#   first NAME                     prints the name of any one file
set -euo pipefail
verb=$1 name=$2
snapshot=/mnt/.snap/meshctl-backup
options=(--numeric-owner --acls --xattrs --xattrs-include='*')

finish() {
    cd /
    if [ "$verb" = save ] && [ -d $snapshot ]; then rmdir $snapshot; fi
    umount /mnt
    wait "$client"
}

typed_names() { cut -z -d' ' -f1,3- | sort -z; }

save() {
    local old=${2:-/dev/null} new=$3
    if [ "$1" = true ]; then
        if [ -d $snapshot ]; then rmdir $snapshot; fi
        mkdir $snapshot
        cd $snapshot
    fi
    # Type, size and two times. A change of content, owner, mode, links or attributes changes the second time.
    find . -ignore_readdir_race -printf '%y %s:%T@:%C@ %p\0' | sort -z >"$new"
    comm -z -23 <(typed_names <"$old") <(typed_names <"$new") | cut -z -d' ' -f2- >"$new.removed"
    { comm -z -13 "$old" "$new"; grep -z '^d ' "$new"; } | cut -z -d' ' -f3- | sort -zu >"$new.changed"
    tar -c --format=posix "${options[@]}" --null --no-recursion --no-unquote -T "$new.changed" --ignore-failed-read \
        --warning=no-file-ignored --warning=no-file-changed 2>"$new.errors" | gzip -1 || [ "${PIPESTATUS[*]}" = "1 0" ]
    # Without a snapshot, files may go while they are read. Any other complaint means that data is missing.
    ! grep -v 'No such file or directory$' "$new.errors" >&2
}

load() {
    local length
    read -r length
    head -c "$length" | xargs -0r rm -rf --
    tar -xzp "${options[@]}" --warning=no-timestamp
}

log=$(mktemp)
exec 4<"$log" 5>"$log"
rm "$log"
ceph-fuse -f --client_fs "$name" --client_acl_type=posix_acl --fuse_default_permissions=false /mnt </dev/null >&5 2>&5 &
client=$!
until [ "$(findmnt -rno FSTYPE /mnt | tail -1)" = fuse.ceph-fuse ]; do
    kill -0 $client 2>/dev/null || { cat <&4 >&2; exit 1; }
    sleep 0.1
done
trap finish EXIT
trap 'exit 143' HUP INT TERM
cd /mnt
case $verb in
save) save "${@:3}" ;;
load) load ;;
first) find . ! -type d -print -quit ;;
esac
