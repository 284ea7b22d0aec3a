# All that preflight wants to know about a host but its disks, in one go: read-only, POSIX sh, and nothing beyond the essential
# packages but iproute2 (which is one of the things to find out). meshctl/services/network/reached.sh stands before it.

section() { printf '\n@@ %s\n' "$*"; }

# What other products keep under the host's name.
filed() {
    name=$(cat /proc/sys/kernel/hostname)
    ls -d "/etc/pve/nodes/$name" "/var/lib/ceph/mon/ceph-$name" "/var/lib/ceph/mgr/ceph-$name" \
        /var/lib/kubelet/pki /var/lib/rancher/k3s/server /var/lib/docker/swarm/docker-state.json
    grep -lsw -e "$name" /etc/corosync/corosync.conf /etc/drbd.d/*.res
}

facts() {
    section clock.start; date +%s.%N
    section uid; id -u
    section os; cat /etc/os-release
    section architecture; uname -m
    section cpu; grep -m1 -owE 'ssse3|sse4_1|sse4_2' /proc/cpuinfo
    section machine; cat /etc/machine-id
    section boot; cat /proc/sys/kernel/random/boot_id
    section hostname; cat /proc/sys/kernel/hostname
    section filed; filed
    section proxmox; ls -d /etc/pve /usr/share/pve-manager
    section memory; grep MemTotal: /proc/meminfo
    section space; df -Pk / /var/lib
    section init; readlink /proc/1/exe; ls -d /run/systemd/system
    section ssh; for unit in ssh.service ssh.socket sshd.service; do systemctl is-enabled $unit | grep -x enabled && break; done
    section fsid; grep -E '^[[:space:]]*fsid[[:space:]]*=' /etc/ceph/ceph.conf
    section bond; cat /usr/local/lib/meshctl/lan-bond
    section nics; ip -j -d addr show
    section reached; reached
    section known; cat /usr/local/lib/meshctl/nics
    section ours; grep -hsE '^(Address=|# has: )' /etc/systemd/network/*-meshctl-*.network /etc/netplan/90-meshctl.yaml \
        /etc/network/interfaces.d/meshctl /etc/rc.d/*meshctl
    section clock.end; date +%s.%N
}

facts 2>/dev/null </dev/null
exit 0
