#!/bin/sh
# Publish what the run that holds the lock is changing: reserve.sh DIRECTORY RUN RESERVATIONS
# RUN is the second line of the file `holder`. A host that this run has not locked is left alone.
set -eu
cd "$1" 2>/dev/null || exit 0
{ { read -r _ && read -r run; } <holder; } 2>/dev/null || exit 0
[ "$run" = "$2" ] || exit 0
printf '%s\n' "$2" "$3" >"reserved.$$"
mv -f "reserved.$$" reserved
