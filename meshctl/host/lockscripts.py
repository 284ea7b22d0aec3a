"""The four POSIX shell scripts that implement the lock on a host. `hostlock.py` and `clusterlock.py` run them.

The scripts share one directory:

    lock      the file on which the holder process keeps an flock while it runs
    holder    "EPOCH PID START", then a JSON line that describes the run; replaced atomically
    changes/  a file PID.START for each change, created before the epoch check; files of dead processes are ignored

The *epoch* is a random ID that is generated each time the lock is acquired. It never repeats, even after a reboot has
emptied /run. Its first part, the *series*, stays the same when a run acquires the lock again.
PID and START (field 22 of stat in proc(5)) identify a process uniquely, so the scripts can detect locally that it has
exited.

Only a run that says goodbye removes `holder`. A run that was cut off therefore finds its own series there when it
returns, unless another run, of any version, has held the lock meanwhile.

A previous holder cannot change the host once a new holder has the lock. The new holder first writes its epoch and then
waits for all processes in `changes/` to exit. A change first registers in `changes/` and then checks the epoch. So
either the new holder sees the change, or the change sees the new epoch and does not start. The check needs no extra
process, because the shell execs the command, which keeps the same PID and START.
"""

from meshctl.host.holder import Holder

FOLDER = "/run/meshctl"
"""The lock directory, which only root can access."""

JOURNAL_TAG = "meshctl-run"
"""The syslog identifier under which a host logs who acquires and releases the lock in `FOLDER`, for `meshctl why`."""

SAYS = "meshctl-lock "
"""The prefix that distinguishes the lock scripts' output from the output of login scripts."""

LOST = 75
"""The exit status (EX_TEMPFAIL) of a command that was not started because the lock was lost.

A command can also exit with 75 by itself, so a lost lock is additionally reported on stderr.
"""

CHANGED = 3
"""The exit status of the `break_off` script if the lock is free or is now held by a different run."""

GOODBYE = b"q"
"""The last input of the `hold` script when the run will not acquire the lock again."""

LIVES = r"""
lives() {
{ read -r stat <"/proc/$1/stat"; } 2>/dev/null || return 1;
was=$2;
set -- ${stat##*) };
[ "$1" != Z ] && [ "${20}" = "$was" ];
};
"""
"""A shell function that tests whether the process with the given PID and start time is running."""

_ALIVE = (
    LIVES
    + r"""
alive() {
{ { read -r epoch pid start && read -r whose; } <"$d/holder"; } 2>/dev/null && lives "$pid" "$start";
};
"""
)
# The process name in stat may contain spaces and parentheses, so parsing starts after the last ")", at field 3.

_CHANGING = r"""
changing() {
set --
for change in "$d"/changes/*; do
[ -e "$change" ] || continue
change=${change##*/}
lives "${change%.*}" "${change#*.}" && return
set -- "$@" "$d/changes/$change"
done
[ $# -eq 0 ] || rm -f -- "$@"
return 1
}
words() { tr '\0\n' '\n ' <"/proc/${change%.*}/cmdline" 2>/dev/null | tail -n +5 | tr '\n' ' ' | cut -c1-200; }
"""
# The actual command starts at the fifth word of the `timeout` command line (see quoting.one_line).

_HOLD = (
    r"""
umask 077
d=$1 mine=$2 limit=$3 about=$4 unbroken=$5 tag=$6
record() { [ -z "$tag" ] || logger -t "$tag" -- "$1 $about" 9>&- </dev/null >/dev/null 2>&1 & }
say() { printf 'meshctl-lock %s\n' "$*"; }
fail() { say "failed $*"; exit 1; }
"""
    + _ALIVE
    + _CHANGING
    + r"""
command -v flock >/dev/null || fail "flock is not installed (Debian package util-linux)"
[ -e "$d/lock" ] || unbroken=
[ -d "$d/changes" ] || mkdir -p "$d/changes" 2>/dev/null || fail "$d can't be created"
{ command exec 9>>"$d/lock"; } 2>/dev/null || fail "$d/lock can't be written"
tries=0
until flock -n 9; do
if alive; then
[ "${epoch%-*}" = "${mine%-*}" ] || { say "busy $whose"; exit 0; }
kill -KILL "$pid" 2>/dev/null
fi
tries=$((tries + 1))
[ "$tries" -lt 100 ] || { say busy; exit 0; }
sleep 0.02
done
if [ -n "$unbroken" ]; then
epoch= whose=
{ { read -r epoch _ && read -r whose; } <"$d/holder"; } 2>/dev/null
[ "${epoch%-*}" = "${mine%-*}" ] || { say "overtaken $whose"; exit 0; }
fi
read -r stat </proc/$$/stat
set -- ${stat##*) }
line="$mine $$ ${20}"
printf '%s\n%s\n' "$line" "$about" 2>/dev/null >"$d/holder.new" && mv -f "$d/holder.new" "$d/holder" ||
fail "$d/holder can't be written"
ours() { read -r seen <"$d/holder" && [ "$seen" = "$line" ]; } 2>/dev/null
trap 'record unlocked' EXIT
held= told=
while :; do
if changing; then
[ -n "$held$told" ] || say "waits $(words)"
told=1
elif [ -z "$held" ]; then
held=1
record locked
say held
fi
beat=$(exec 9>&- 2>/dev/null; exec timeout "$limit" dd bs=64 count=1) || { say "over expired"; exit 0; }
[ -n "$beat" ] || exit 0
ours || { say "over broken"; exit 0; }
case $beat in *q) rm -f "$d/holder"; exit 0 ;; esac
say "beat $beat"
done
"""
)
# The `until` loop retries if the lock was just acquired and its holder file is not written yet. The heartbeat reader
# must not inherit the lock, because it outlives a killed holder. `record` runs in the background, so that a hanging
# journald cannot block the lock. A host without the file `lock` has rebooted, and no run has locked it since.

_GUARD = (
    "d=$1 mine=$2; shift 2; now=; "
    + _ALIVE.replace("\n", " ")
    + "me() { set -- ${stat##*) }; me=$$.${20}; }; read -r stat </proc/$$/stat; me; "
    '{ printf "" >"$d/changes/$me"; } 2>/dev/null && '
    '{ read -r epoch pid start <"$d/holder"; } 2>/dev/null && [ "$epoch" = "$mine" ] && lives "$pid" "$start" || '
    '{ alive && [ "$epoch" != "$mine" ] && now=$whose; printf "meshctl-lock lost %s\\n" "$now" >&2; exit 75; }; '
    'exec "$@"'
)

_SHOW = "d=$1\n" + _ALIVE + r"""alive || exit 0; printf '%s\n' "$epoch" "$whose" """

_BREAK = (
    "d=$1 shown=$2\n"
    + _ALIVE
    + r"""
alive && [ "$epoch" = "$shown" ] || exit 3
kill -KILL "$pid"
flock -w $((5 * ${MESHCTL_SLOW:-1})) "$d/lock" rm -f "$d/holder"
"""
)


def hold(folder: str, epoch: str, seconds: float, holder: Holder, *, unbroken: bool = False) -> list[str]:
    """Return the command that acquires the lock and holds it until stdin closes or is idle for `seconds`.

    `epoch` is the ID of this lock acquisition, in the form SERIES-RANDOM. A lock process of the same series is killed
    first, because the host may still consider its connection open. With `unbroken`, the lock is only acquired if that
    series was the last to hold it.

    The command prints `held`, `busy HOLDER`, `overtaken [HOLDER]` or `failed WHY`. Before `held`, it prints `waits
    COMMAND` if a command of the previous lock owner is still running. It then echoes each heartbeat as `beat DATA`, and
    prints `over WHY` if the lock is lost.
    """
    tag = JOURNAL_TAG if folder == FOLDER else ""
    return ["sh", "-c", _HOLD, "sh", folder, epoch, f"{seconds:g}", holder.encode(), "1" if unbroken else "", tag]


def guard(folder: str, epoch: str) -> tuple[str, ...]:
    """Return a command prefix that starts the command only if the lock is still held under the ID `epoch`.

    Otherwise, the prefix exits with the status LOST and reports the current lock owner on stderr.
    """
    return ("sh", "-c", _GUARD, "sh", folder, epoch)


def lost(status: int, stderr: bytes) -> Holder | str | None:
    """Check whether a command was rejected because this run had lost the lock.

    Returns None if the command ran. Otherwise, returns the run that now holds the lock, or "" if the lock is free.
    """
    if status != LOST:
        return None
    last = stderr.decode(errors="replace").rstrip("\n").rsplit("\n", 1)[-1]
    if not last.startswith(f"{SAYS}lost"):
        return None
    words = last.removeprefix(f"{SAYS}lost").strip()
    return Holder.decode(words) if words else ""


def show(folder: str) -> list[str]:
    """Return the command that prints the lock's ID and owner on two lines, or nothing if the lock is free."""
    return ["sh", "-c", _SHOW, "sh", folder]


def break_off(folder: str, epoch: str) -> list[str]:
    """Return the command that kills the lock process identified by `epoch` and checks that the lock is then free.

    The command exits with the status CHANGED if that process no longer holds the lock.
    """
    return ["sh", "-c", _BREAK, "sh", folder, epoch]
