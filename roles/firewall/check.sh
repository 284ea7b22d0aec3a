# Are the rules in force that meshctl wrote, and will they be after the next boot? Says what is amiss; "absent" where it never wrote any.
# $1: what the unit noted when it loaded them, the kernel's list and the file; $2: the file; $3: what starts the unit at boot
if [ ! -e "$2" ]; then
    echo absent
elif ! now=$(nft -s list table inet meshctl 2>/dev/null); then
    echo "not loaded"
elif ! (printf '%s\n' "$now" && nft -s list table bridge meshctl 2>/dev/null) | cat - "$2" | cmp -s - "$1"; then
    echo "others than meshctl wrote"
elif [ ! -L "$3" ]; then
    echo "not loaded at the next boot"
fi
