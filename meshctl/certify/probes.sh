#!/bin/sh
# Pings from one address to several others at once, until somebody makes the file `stop`; then prints what each said.
#
#   probes.sh FOLDER FROM INTERVAL SECONDS TO...
#
# SECONDS bounds it when nobody stops it. By `timeout`, because ping -w also ends at the first ICMP error, and a dead
# neighbour's "host unreachable" comes after three seconds.
#
# ping's own choice of buffer holds a dozen packets. While the kernel asks for a neighbour behind a dead cable, they wait
# there, and ping with them: three seconds, though a new route exists after a few ms. Hence -S.
#
# With real-time priority (where it is allowed) they keep time beside a full machine.
#
# All pings share one CPU. The host's pings to itself then pause whenever the others get no CPU, so that such a pause is
# not taken for an outage.
folder=$1 from=$2 interval=$3 seconds=$4
shift 4
umask 077
mkdir -- "$folder" || exit 1
first=
chrt --rr 1 true 2>/dev/null && first='chrt --rr 1'
cpu=$(awk '{ print $39 }' /proc/self/stat)
pings=
trap 'kill $pings 2>/dev/null; rm -rf -- "$folder"' EXIT
trap 'exit 1' HUP INT TERM
for to; do
	$first taskset -c "$cpu" timeout "$seconds" \
		ping -n -D -S 1000000 -i "$interval" -I "$from" "$to" >"$folder/$to" 2>&1 &
	pings="$pings $!"
done
while [ ! -e "$folder/stop" ] && kill -0 $pings 2>/dev/null; do sleep 0.1; done
kill $pings 2>/dev/null
wait
for to; do
	echo "@@ $to"
	cat -- "$folder/$to"
done
