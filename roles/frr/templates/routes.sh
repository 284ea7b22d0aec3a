#!/bin/bash
# {{ managed }}
# meshctl-frr-routes.service runs it beside FRR. While the loopback has lost its address, the kernel refuses routes that have it as source (and
# removes the source from routes of IPv6), and zebra doesn't install them again. When the address is back, the source of routes is configured again,
# and zebra installs all of them. No adjacency is lost by that, and no packet where nothing was wrong.
set -u
report_alive() { [ -z "${WATCHDOG_USEC:-}" ] || systemd-notify WATCHDOG=1; }
next_event() { until report_alive; read -r -t 10 event; do [ $? -gt 128 ] || return 1; done; }
ready() { systemctl is-active --quiet frr.service && ! pgrep --ns $$ --nslist pid -f '[w]atchfrr.sh' >/dev/null; }
refused() { vtysh -d zebra -c 'show ip route json' -c 'show ipv6 route json' 2>/dev/null | grep -q '"failed":true'; }
unsourced() { for proto in 188 197; do ip -o -4 route show proto $proto; ip -o -6 route show proto $proto; done | grep -qv ' src '; }
offer() {
    set -- -c 'configure terminal'
    while read -r line; do set -- "$@" -c "no $line" -c "$line"; done <<EOF
$(grep -E '^ip(v6)? protocol ' /etc/frr/frr.conf)
EOF
    vtysh "$@" >/dev/null
}

{ echo start; exec ip -o monitor address dev lo; } | while next_event; do
    case $event in Deleted*) continue ;; esac
    until ready; do report_alive; sleep 1; done
    [ "$event" = start ] || offer
    tries=0
    while sleep 0.5; { refused || unsourced; } && [ $tries -lt 10 ]; do
        report_alive
        offer
        tries=$((tries + 1))
    done
done
