#!/bin/sh
# {{ managed }}
# FRR's own scripts call it instead of vtysh to load frr.conf at a start (VTYSH in /etc/frr/daemons). It gives zebra first what gives routes
# their source: FRR 10's mgmtd may do that after ospfd has brought the first routes, and these then never get one.
set -u
vtysh=/usr/bin/vtysh conf=/etc/frr/frr.conf
case " $* " in *" -b "*) ;; *) exec "$vtysh" "$@" ;; esac

lines() { sed -n '/^ip.* prefix-list meshctl-m/p; /^route-map meshctl-source/,/^exit/p; /^ip protocol /p; /^ipv6 protocol /p' "$conf"; }
asked() { timeout {{ timers.vtysh_answer }} "$vtysh" -d zebra -c 'show route-map' -c 'show ip protocol' -c 'show ipv6 protocol' 2>/dev/null; }
wanted=$(lines | grep -cE '^ set src |protocol ')
arrived() { [ "$(asked | grep -cE '^ +src |: meshctl-source')" -ge "$wanted" ]; }

source=$(mktemp) || exec "$vtysh" "$@"
trap 'rm -f "$source"' EXIT
trap 'exit 143' HUP INT TERM
lines >"$source"
tries=0
end=$(($(date +%s) + {{ timers.vtysh_source }}))
while [ "$wanted" -gt 0 ] && [ "$(date +%s)" -lt "$end" ] && ! arrived; do
    # mgmtd drops lines that reach it while zebra connects to it, so they are told again twice a second. A vtysh that waits
    # for an answer to dropped ones never ends.
    [ $((tries % 5)) -ne 0 ] || timeout {{ timers.vtysh_answer }} "$vtysh" -f "$source" >/dev/null 2>&1
    tries=$((tries + 1))
    sleep 0.1
done
"$vtysh" "$@"
