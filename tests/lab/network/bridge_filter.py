"""A stand-in for connection tracking and `reject` in the bridge family of nftables, which some kernels lack.

Incus needs both for the ACLs of a bridged NIC. The stand-in lets br_netfilter track the connections, and marks their
packets. All other rules reach the kernel as Incus has written them.
"""

import subprocess

_PROBE = (
    "table bridge probe { chain input { type filter hook input priority 0; ct state established accept; reject; }; }"
)
_NFT = r"""#!/bin/sh
[ "$*" = "-f -" ] || exec /usr/sbin/nft "$@"
rules=$(cat)
case $rules in *"table bridge incus"*)
    echo 1 >/proc/sys/net/bridge/bridge-nf-call-iptables
    rules="$(printf '%s\n' "$rules" | sed 's/ct state established,related/meta mark 0x4c41/; s/ reject$/ drop/')
table ip stand_in { chain prerouting { type filter hook prerouting priority -150; }; }
flush table ip stand_in
add rule ip stand_in prerouting iifname NETWORK ct state established,related meta mark set 0x4c41"
esac
printf '%s\n' "$rules" | /usr/sbin/nft -f -
"""
_PATH = "/usr/libexec/incus/nft"
"""The directory is the first in the PATH of Incus."""


def install_if_needed(lab, nodes, network):
    """Give the hosts the stand-in for one network, unless this machine's kernel accepts the real rules."""
    if subprocess.run(["unshare", "--net", "nft", _PROBE], capture_output=True, check=False).returncode:
        for node in nodes:
            lab.ssh(node, f"install -D -m 755 /dev/stdin {_PATH}", given=_NFT.replace("NETWORK", network))
