#!/bin/sh
# Run `rbd bench` on a test image in the pool $1, and print the name of each job with the last line of its output.
# $2 is the name of this host. If $3 is "unencrypted", large reads are also compared with and without encryption.
# The test images, including those of an interrupted run, are deleted.
set -e
image=$1/meshctl-certify
delete() { if rbd info "$1" >/dev/null 2>&1; then rbd rm --no-progress "$1"; fi; }
fill() { delete "$1" && rbd create --size "$2" "$1" && rbd bench --io-type write --io-size "$3" --io-total "$4" \
    --io-threads 4 --io-pattern "$5" --rbd_cache=false "$1" >/dev/null; }

job() {
    name=$1
    shift
    output=$("$@" --io-pattern rand --rbd_cache=false "$image")
    echo "$name $(echo "$output" | tail -n 1)"
}

# `rbd bench` has no time limit, but prints its result after SIGTERM. With --foreground, it gets only one such signal.
briefly() { timeout --foreground --preserve-status $((3 * ${MESHCTL_SLOW:-1})) rbd bench --io-total 1T "$@"; }

trap 'delete "$image"; delete "$image-2"' EXIT
trap 'exit 143' HUP INT TERM
fill "$image" 256M 4M 256M seq
# A copy does not serve the object that its placement group wrote last, so other objects are written afterwards.
fill "$image-2" 4G 4K 2M rand
for policy in default localize; do
    job "$policy" rbd bench --io-type read --io-size 4M --io-total 1G --io-threads 4 \
        --rbd_read_from_replica_policy="$policy" --crush_location="host=$2"
done
if [ "$3" = unencrypted ]; then
    for mode in "crc secure" secure; do
        job "${mode%% *}" briefly --io-type read --io-size 4M --io-threads 4 --ms_client_mode="$mode" \
            --rbd_read_from_replica_policy=default
    done
fi
for type in read write; do
    job "$type" briefly --io-type "$type" --io-size 4K --io-threads 16
done
