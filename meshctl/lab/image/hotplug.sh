#!/bin/sh
# Runs ifupdown's hotplug handler for every network device that exists or appears, as udev's rule 80-ifupdown.rules
# does on a PC. A container has no udev, so `allow-hotplug` would have no effect.
set -eu

# The packaged unit is bound to a device unit, which only udev can activate.
sed 's/sys-subsystem-net-devices-%i\.device//' /usr/lib/systemd/system/ifup@.service >/run/systemd/system/ifup@.service
systemctl daemon-reload

{
    ip -oneline monitor link &
    ip -oneline link show
    wait
} | while read -r index name rest; do
    case $rest in *" master "*) continue ;; esac  # A port that leaves its bridge is also reported as deleted.
    if [ "$index" = Deleted ]; then
        name=${rest%%[@:]*}
        rm -f "$RUNTIME_DIRECTORY/$name"
        systemctl --no-block stop "ifup@$(systemd-escape "$name").service"
        continue
    fi
    name=${name%%[@:]*}
    if [ ! -e "$RUNTIME_DIRECTORY/$name" ]; then
        : >"$RUNTIME_DIRECTORY/$name"
        ACTION=add INTERFACE=$name /usr/lib/udev/ifupdown-hotplug </dev/null
    fi
done
