#!/bin/sh
# Steps a clock that differs from a time server by more than a second.
#
# chronyd steps only in its first three updates, which the other hosts use up if no time server answers at boot.
# Without a time server the stratum is 10 or more, and the elected host's clock may be the wrong one.
if chronyc -c -n tracking | awk -F, '$3 > 0 && $3 < 10 && ($5 > 1 || $5 < -1) { wrong = 1 } END { exit !wrong }'; then
	exec chronyc makestep
fi
