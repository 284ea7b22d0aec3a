# shellcheck shell=sh
# Prints INSTANCE SOURCE for each soft mount. One process of each mount namespace is enough.
# The cgroup of a container and the socket of virtiofsd name the instance. A process may end meanwhile.
for pid in $(lsns -t mnt -n -o PID); do
    sed -nE 's/.* - (nfs4?|cifs) ([^ ]+) (.*,)?soft(,.*)?$/\2/p' "/proc/$pid/mountinfo" | while read -r source; do
        cat "/proc/$pid/cgroup" "/proc/$pid/cmdline" | tr '\0' '\n' |
            sed -nE 's,.*(lxc\.payload\.|/var/lib/incus/devices/)([^/]+).*,\2,p' | head -n 1 |
            while read -r instance; do printf '%s %s\n' "$instance" "$source"; done
    done
done 2>/dev/null
true
