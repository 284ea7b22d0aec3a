# shellcheck shell=sh
# Add the CRUSH rule $1, which chooses two OSDs on each host, optionally of the device class $2. No Ceph command creates
# such a rule, so the map is edited. Ceph rejects the new map if its version has changed since it was read, which
# happens while OSDs are created.
set -eu
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 143' HUP INT TERM
for _ in 1 2 3 4 5; do
    ceph osd getcrushmap -o "$work/map" 2>"$work/version" || { cat "$work/version" >&2; exit 1; }
    crushtool -d "$work/map" -o "$work/text"
    if grep -q "^rule $1 {" "$work/text"; then exit 0; fi
    id=$(awk '$1 == "id" && $2 > last + 0 { last = $2 } END { print last + 1 }' "$work/text")
    cat >>"$work/text" <<RULE
rule $1 {
    id $id
    type replicated
    step take default ${2:+class $2}
    step choose firstn 0 type host
    step choose firstn 2 type osd
    step emit
}
RULE
    crushtool -c "$work/text" -o "$work/map"
    if ceph osd setcrushmap -i "$work/map" "$(tail -n 1 "$work/version")"; then exit 0; fi
done
exit 1
