#!/bin/sh
# Incus opens the address where it answers clients when it starts, and never again. Where the host gets it later, as
# behind a switch that starts more slowly, no client would reach it. So the address is stated again once it is there.
while :; do
    if stated=$(incus config get core.https_address); then
        case $stated in
        [1-9]*.*.*.*:* | "["*[0-9a-f]"]:"*) ;; # one address and its port
        *) exit ;;
        esac
        ! ss -Hltn | awk '{ print $4 }' | grep -qxF -- "$stated" || exit 0
        address=${stated%:*}
        address=${address#[}
        if [ -n "$(ip -o addr show to "${address%]}")" ]; then
            incus config unset core.https_address && incus config set "core.https_address=$stated" && exit
        fi
    fi
    sleep 5
done
