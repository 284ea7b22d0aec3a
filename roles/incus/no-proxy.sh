#!/bin/sh
# Writes an environment file that adds the cluster's addresses to the hosts that Incus reaches without a proxy.
# $1: the file; $2: the addresses, separated by commas.
#
# incus.service runs this script with its own environment, which includes /etc/environment. Incus prefers NO_PROXY to
# no_proxy, and understands `*` only as the whole value.
export LC_ALL=C
hosts=${NO_PROXY:-${no_proxy-}}
[ "$hosts" = '*' ] || hosts=${hosts:+$hosts,}$2
printf '%s="%s"\n' NO_PROXY "$hosts" no_proxy "$hosts" >"$1"
