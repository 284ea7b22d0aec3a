#!/bin/sh
# Gives the NICs of a lab host with its own kernel their names from the topology. /etc/lab/nics has one line of
# "MAC NAME" for each. udev cannot do this, because it fails to assign a name such as eth2 that another NIC still has.
set -eu

while read -r mac name; do
    file=$(grep -lix "$mac" /sys/class/net/*/address)
    file=${file%/address}
    ip link set dev "${file##*/}" name "lab$(echo "$mac" | tr -d :)"
done </etc/lab/nics

while read -r mac name; do
    ip link set dev "lab$(echo "$mac" | tr -d :)" name "$name"
done </etc/lab/nics
