#!/bin/sh
# Print the last line of `rbd bench` for large reads in the pool $1: from the primary OSDs, and from the copies that are
# nearest to the host $2. The test images, including those of an interrupted run, are deleted.
set -e
image=$1/meshctl-certify
delete() { if rbd info "$1" >/dev/null 2>&1; then rbd rm --no-progress "$1"; fi; }
fill() { delete "$1" && rbd create --size "$2" "$1" && rbd bench --io-type write --io-size "$3" --io-total "$4" \
    --io-threads 4 --io-pattern "$5" --rbd_cache=false "$1" >/dev/null; }
trap 'delete "$image"; delete "$image-2"' EXIT
trap 'exit 143' HUP INT TERM
fill "$image" 256M 4M 256M seq
# A copy does not serve the object that its placement group wrote last, so other objects are written afterwards.
fill "$image-2" 4G 4K 2M rand
for policy in default localize; do
    output=$(rbd bench --io-type read --io-size 4M --io-total 1G --io-threads 4 --io-pattern rand --rbd_cache=false \
        --rbd_read_from_replica_policy="$policy" --crush_location="host=$2" "$image")
    echo "$output" | tail -n 1
done
