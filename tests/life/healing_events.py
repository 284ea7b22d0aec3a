"""The events in which a host is lost while something else could hold healing up."""

from tests.lab.guests import until
from tests.life import failures, maintenance
from tests.life.owner import Interruption

_AGENT = "systemctl show -P MainPID meshctl-healing"
_BRAKE = "/usr/local/bin/gunzip"
"""A wrapper that holds up a restore for as long as it exists, but at most for eight minutes."""
_SLOW_GUNZIP = f"""#!/bin/sh
timeout 480 sh -c 'while [ -e {_BRAKE} ]; do sleep 1; done'
rm -f {_BRAKE}
exec /usr/bin/gunzip "$@"
"""


def frozen_agent(cluster, random):
    """A host loses power while the agent that would take its guests over is frozen. systemd replaces that agent."""
    host = cluster.host_with_guests(random)
    members = cluster.lab.ssh(host, "incus admin sql global 'SELECT name FROM nodes ORDER BY id'").split()
    oldest = next(word for word in members if word in cluster.others(host))
    pid = cluster.lab.ssh(oldest, _AGENT).strip()

    def fail():
        cluster.say(f"  the agent of {oldest} freezes")
        cluster.lab.ssh(oldest, f"kill -STOP {pid}")
        cluster.hardware("power-off", host)

    failures.lose_host(cluster, host, fail)
    until(cluster.lab, oldest, f"! kill -0 {pid} && grep -q watching /run/meshctl-healing/state", 120)
    cluster.hardware("power-on", host)
    failures.wait_for_return(cluster, random)


def loss_during_restore(cluster, random):
    """The lost host's guests run again, and the owner is told, while a restore is still copying data."""
    if not cluster.memory.backup:
        maintenance.backup(cluster, random)
    first, host = cluster.hosts[0], random.choice(cluster.servers[1:])  # The first host copies the data.
    deleted, bystander = random.sample(sorted(cluster.containers()), 2)
    _move(cluster, cluster.guests[bystander], host)
    guest = cluster.guests.pop(deleted)
    command = maintenance.delete_for_restore(cluster, guest)

    def lose_host():
        failures.lose_host(cluster, host, lambda: cluster.hardware("power-off", host))
        cluster.lab.ssh(first, f"grep -q restore-backup /run/meshctl/holder && rm {_BRAKE}")

    cluster.lab.ssh(first, f"cat >{_BRAKE} && chmod +x {_BRAKE}", given=_SLOW_GUNZIP)
    cluster.owner.interruption = Interruption(r"^incus\.restore", random.uniform(2, 5), lose_host)
    run = cluster.owner.attempt(*command)
    assert not cluster.owner.interruption, f"the run had no step for {cluster.owner.interruption}: {run}"
    cluster.hardware("power-on", host)
    failures.wait_for_return(cluster, failures.WITHOUT_CHECK)
    if run.code:  # Incus cannot create the instance on a host that is off.
        cluster.owner.operate(*command)
    cluster.guests[deleted], restarted = guest, cluster.may_restart
    maintenance.start_restored(cluster, guest)
    cluster.may_restart |= restarted


def _move(cluster, guest, host):
    if cluster.locations()[guest.name] != host:
        for verb in ("stop", f"move --target {host}", "start"):
            cluster.workload.incus(f"{verb} -q --project {guest.project} {guest.name}")
