"""Replace a member's damaged copy of the global Incus database, for example after a power failure."""

from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import KnownIssue
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus import daemon
from meshctl.services.systemd.units import start_units

from .census import HOME, SERVICE, SOCKET, STARTUP

DAMAGED = KnownIssue(
    "damaged-incus-database",
    "A host's copy of the Incus database is damaged, so Incus and the instances on that host do not start.",
)

JOURNAL = f"journalctl -b -u {SERVICE} -g 'raft_start|get leader'"

_DIRECTORY = f"{HOME}/database/global"
# Only a recent error of a daemon that has not come up since counts. A daemon that has lost its Raft log does come up,
# but the leader never sends it the log again. A spare member has no log either, but knows the leader.
_REASON = f"""if ! systemctl -q is-active {SERVICE}; then
journalctl -q -b -u {SERVICE} --since=-2min -o cat | grep -E 'raft_start\\(\\): (io|corrupt)' | tail -n 1
elif cd {_DIRECTORY} && ! ls | grep -qE '^([0-9]|snapshot)' && cmp -sn8 open-1 /dev/zero &&
journalctl -q "_PID=$(systemctl show -P MainPID {SERVICE})" -b -o cat | grep -q 'Failed to get leader' &&
! timeout $((2 * ${{MESHCTL_SLOW:-1}})) incus query {incusapi.MEMBERS} >/dev/null; then
echo 'Incus runs, but has lost its copy of the database, so it cannot vote'
fi"""
_SET_ASIDE = f"""set -e
systemctl stop --no-block {STARTUP} {SOCKET} {SERVICE}
systemctl kill --kill-whom=main --signal=KILL {SERVICE} 2>/dev/null || :
systemctl stop {STARTUP} {SOCKET} {SERVICE}
mv {_DIRECTORY} {_DIRECTORY}.damaged-$(date -u +%Y%m%dT%H%M%SZ)
systemctl reset-failed {SOCKET} {SERVICE}
systemctl start --no-block {SOCKET} {SERVICE} {STARTUP}"""
_START = 300.0


async def reason(host: Host) -> str:
    """Return why this host's copy of the database is unusable, or ""."""
    return (await host.query(["sh", "-c", _REASON], ok=None)).stdout.strip()


async def repair(host: Host, seed: Host, cluster: Cluster) -> None:
    """Move a damaged database copy aside, so that the leader sends a new copy.

    `seed` is a member that can read the database, which proves that a majority has intact copies.
    """
    if not (line := await reason(host)):
        return
    members = await incusapi.read(seed, incusapi.MEMBERS, incusapi.members)
    await host.run(
        ["sh", "-c", _SET_ASIDE], reason=f"this host's copy of the Incus database is damaged: {line}", timeout=_START
    )
    for name in (name for name, one in members.items() if "database-leader" in one.roles):
        why = f"the database leader must restart before it sends the Raft log to {host.name} again"
        await daemon.restart(cluster.hosts[name], reason=why, seconds=_START)
    await start_units(host, SERVICE, reason="Incus must fetch the database from the leader", timeout=_START)
    await daemon.repeat_failed_qemu_check(host, _START)
    cluster.note(f"{host.name} has a new copy of Incus' database; the damaged one is in {_DIRECTORY}.damaged-*")
