"""The events in which an operation is interrupted. Each takes the cluster and the random numbers of this event."""

import time
from concurrent.futures import ThreadPoolExecutor

from tests.life import failures, maintenance
from tests.life.owner import Interruption

KILL_POINTS = {
    "edit": (r"^incus_network", r"^incus_projects", r"^incus_instances"),
    "reboot": (r"instances\.drain", r"ceph_osd\.drain", r"ceph_mon\.drain", r"^reboot@", r"instances\.restore"),
    "evacuate": (r"instances\.drain", r"incus\.drain", r"ovn\.drain", r"incus\.restore", r"instances\.restore"),
    "upgrade": (r"^packages@node1", r"^packages@node2", r"^packages@node3"),
    "renew_certificates": (r"^pki.*@node1", r"^ovn\.verify .* node1"),
    "backup": (r"^incus\.volumes",),
    "restore_instance": (r"^incus\.restore",),
    "roll_back": (r"^incus\.set-aside", r"^incus\.restore"),
    "replace_disk": (r"ceph_osd\.retire-from", r"^ceph_osd@"),
    "replace_host": (r"ceph_mon\.remove-from", r"ovn\.remove-from", r"incus\.remove-from", r"^ceph_osd@", r"^incus@"),
    "shutdown": (r"\.shutdown",),
}
"""For each event that runs an operation, the steps in which meshctl may be killed."""
_ON_ONE_HOST = {"reboot": (r"instances\.shutdown", r"^reboot@"), "upgrade": (r"^packages@",)}


def killed(event, cluster, random):
    """Kill meshctl in the middle of the event's operation. The owner then runs the same command again."""
    points = KILL_POINTS | (_ON_ONE_HOST if len(cluster.hosts) == 1 else {})
    cluster.owner.interruption = Interruption(random.choice(points[event.__name__]), random.uniform(0, 1.5))
    event(cluster, random)
    assert not cluster.owner.interruption, f"the run had no step for {cluster.owner.interruption}"


def _attempt_with_power_loss(cluster, random, host, pattern, *command):
    cluster.may_restart |= cluster.guests_on(host)
    cluster.owner.interruption = Interruption(
        pattern, random.uniform(0, 2), lambda: cluster.hardware("power-off", host)
    )
    run = cluster.owner.attempt(*command)
    assert not cluster.owner.interruption, f"the run had no step for {cluster.owner.interruption}: {run}"
    return run


def loss_during_backup(cluster, random):
    """The next backup must be complete, and an instance is restored from it."""
    host = random.choice(cluster.hosts)
    run = _attempt_with_power_loss(
        cluster, random, host, r"^incus\.volumes", "backup", *maintenance.backup_options(cluster)
    )
    assert (run.code, run.report.get("complete")) in {(0, True), (4, False)}, run
    cluster.check_degraded(host)
    cluster.hardware("power-on", host)
    failures.wait_for_return(cluster, random)
    cluster.check()
    maintenance.backup(cluster, random)
    maintenance.restore_instance(cluster, random)


def loss_during_migration(cluster, random):
    """The source or the target of a live migration loses power."""
    source = cluster.locations()["vm"]
    target = random.choice([server for server in cluster.servers if server != source])
    host = random.choice((source, target))
    cluster.may_restart = {"vm", *cluster.guests_on(host)}
    cluster.say(f"  incus move vm from {source} to {target}")
    with ThreadPoolExecutor() as pool:
        asked = cluster.others(host)[0]
        move = pool.submit(cluster.lab.there, asked, f"timeout 90 incus move -q vm --target {target}")
        cluster.lab.ssh(target, "timeout 120 sh -c 'until pgrep -f \"qemu-system.*-incomin[g]\"; do sleep 0.2; done'")
        time.sleep(random.uniform(0, 2))
        cluster.hardware("power-off", host)
        cluster.check_degraded(host)
        cluster.say(f"  incus move: exit {move.result().returncode} {move.result().stderr.strip()}")
    cluster.hardware("power-on", host)
    failures.wait_for_return(cluster, random)


def loss_during_reboot(cluster, random):
    """A host loses power while another one is drained or booting, and gets it back when `reboot` has given up."""
    rebooted, host = random.sample(cluster.hosts, 2)
    cluster.may_restart, command = set(cluster.guests), ("reboot", f"--nodes={rebooted}")
    pattern = random.choice((r"ceph_osd\.drain", r"^reboot@", r"ceph_osd\.restore"))
    run = _attempt_with_power_loss(cluster, random, host, pattern, *command)
    assert run.code, f"the reboot has succeeded although {host} is off"
    cluster.checker.check_reported_unhealthy()
    cluster.hardware("power-on", host)
    cluster.owner.follow(run.problems[0]["advice"], run.problems[0]["host"])
    cluster.owner.operate(*command)  # Every failed run ends with this advice.
    failures.wait_for_return(cluster, random)


def missed_upgrade(cluster, random):
    """The owner upgrades Incus by hand while a host is off, and runs `upgrade` when it is back."""
    update, host = maintenance.publish_packages(cluster, ("incus",)), random.choice(cluster.hosts)
    failures.lose_host(cluster, host, lambda: cluster.hardware("power-off", host))
    assert cluster.owner.attempt("upgrade").code, f"the upgrade has succeeded although {host} is off"
    for other in cluster.others(host):
        cluster.say(f"  apt-get upgrade on {other}")
        cluster.lab.ssh(other, failures.UPGRADE_BY_HAND)
    cluster.hardware("power-on", host)
    cluster.checker.check_reported_unhealthy()
    cluster.may_restart = set(cluster.guests)  # Debian's package stops the instances in an upgrade by hand.
    cluster.owner.operate("upgrade")
    maintenance.check_upgraded(cluster, update)
