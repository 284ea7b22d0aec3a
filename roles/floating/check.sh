#!/bin/sh
# The health checks that keepalived runs. Each exits with 0 if it passes.
#
#   mesh SOURCE VOTER...   a majority of the voters' loopbacks answers
#   incus ADDRESS:PORT [S] Incus answers a request that needs no database, within S seconds or 2.5
#   s3 PORT                the gateway listens, which it does only after it has connected to Ceph
#   uplink RECORD          the observer's current record does not call the uplink silent
check=$1
shift
case $check in
mesh)
    source=$1
    shift
    answers=$(for voter; do ping -nq -c 1 -W 1 -I "$source" "$voter" >/dev/null 2>&1 && echo & done | wc -l)
    [ $((2 * answers)) -gt $# ]
    ;;
incus)
    printf 'GET / HTTP/1.0\r\n\r\n' |
        timeout "${2:-2.5}" openssl s_client -quiet -no-CAfile -no-CApath -no-CAstore -connect "$1" 2>/dev/null |
        grep -q '^HTTP/1\.. 200 '
    ;;
s3) ss -Hltn "sport = :$1" | grep -q . ;;
uplink) ! find "$1" -mmin -1 -exec cat {} + 2>/dev/null | grep -qF '"issue": "uplink-silent"' ;;
*) exit 2 ;;
esac
