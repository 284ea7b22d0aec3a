"""The events in which hardware fails. Each takes the cluster and the random numbers of this event."""

import time
from types import SimpleNamespace

from meshctl.services.apt import PIN
from tests.lab.guests import wait_for
from tests.lab.steps import fingerprint
from tests.life import serving
from tests.life.checker import wait_until_none

UPGRADE_BY_HAND = f"""[ ! -e {PIN} ] || {{ mv {PIN} /root/pin && trap 'mv /root/pin {PIN}' EXIT; }}
apt-get -qq update && DEBIAN_FRONTEND=noninteractive apt-get -qqy upgrade"""
"""An upgrade by an owner who gets around meshctl's pin."""
WITHOUT_CHECK = SimpleNamespace(random=lambda: 1)
"""The chance with which `wait_for_return` neither runs the checker nor brings instances home."""


def cut_cable(cluster, random):
    _break_cable(cluster, random.choice(cluster.cables()))


def silent_cable(cluster, random):
    _break_cable(cluster, random.choice(cluster.cables()), random.choice(("--silent", "--one-way")))


def _break_cable(cluster, ends, *options):
    cluster.hardware("cut", *ends, *options)
    cluster.check_degraded()
    cluster.hardware("heal", *ends)


def flapping_cable(cluster, random):
    ends = random.choice(cluster.cables())
    for _ in range(5):
        cluster.hardware("cut", *ends, *random.choice(((), ("--silent",))))
        time.sleep(random.uniform(0, 4))
        cluster.hardware("heal", *ends)
        time.sleep(random.uniform(0, 4))


def power_loss(cluster, random, host=""):
    host = host or random.choice((cluster.host_with_guests(random), random.choice(cluster.hosts)))
    lose_host(cluster, host, lambda: cluster.hardware("power-off", host))
    cluster.hardware("power-on", host)
    wait_for_return(cluster, random)


def freeze(cluster, random):
    host = cluster.host_with_guests(random)
    try:
        lose_host(cluster, host, lambda: cluster.freeze(host, frozen=True))
    finally:
        cluster.freeze(host, frozen=False)
    wait_for_return(cluster, random)


def isolation(cluster, random):
    """Cut all cables of a host, which keeps running."""
    host = cluster.host_with_guests(random)
    lose_host(cluster, host, lambda: [cluster.hardware("cut", host, other) for other in cluster.others(host)])
    for other in cluster.others(host):
        cluster.hardware("heal", host, other)
    wait_for_return(cluster, random)


def lose_host(cluster, host, fail):
    """Cause the failure, and check that the host's guests run elsewhere and that the owner is told."""
    cluster.may_restart = lost = cluster.guests_on(host)
    began = time.monotonic()
    fail()
    cluster.check_degraded(host)
    cluster.say(f"  all guests work without {host} after {time.monotonic() - began:.0f} s")
    if lost:
        cluster.checker.check_fenced(host)
    serving.check_withdrawn(cluster, host, lost)
    if cluster.inbox:
        wait_for(f"an alert about {host}", lambda: any(host in text for text in _alerts(cluster, began)), 300)


def _alerts(cluster, since):
    return [one.body["text"] for one in cluster.inbox.received if one.at > since and one.body["status"] == "firing"]


def wait_for_return(cluster, random):
    """Wait until lost hosts are back in service. Only a host that has failed too often may need the owner for that."""
    daemons = cluster.checker.daemons

    def faults():
        states = [daemons.ask(host, "cat /run/meshctl-healing/state") for host in cluster.hosts]
        if any(state.startswith("flapping") for state in states):
            cluster.may_restart |= cluster.containers()
            assert cluster.owner.follow_doctor("flapping-host")
        return [state for state in states if not state.startswith("watching")] or daemons.faults()

    wait_until_none(faults, 600, pause=5)
    if random.random() < 0.5:
        cluster.check()
        cluster.may_restart = cluster.containers()
        cluster.owner.follow_doctor("instances-away")


def blackout(cluster, random):
    """All hosts lose power at once, and boot at different speeds."""
    cluster.may_restart = set(cluster.guests)
    cluster.switch("power-off", cluster.hosts)
    for host in random.sample(cluster.hosts, len(cluster.hosts)):
        time.sleep(random.uniform(0, 10))
        cluster.hardware("power-on", host)


def replace_disk(cluster, random):
    """A disk fails, the owner installs an empty one, and `doctor` names the command."""
    host = random.choice(cluster.servers)
    disk = random.choice(cluster.memory.topology["nodes"][host]["disks"])
    cluster.say(f"  {host}:{disk} fails")
    find = f'for block in /var/lib/ceph/osd/*/block; do [ "$block" -ef {disk} ] && dirname "$block"; done; true'
    unit = f"ceph-osd@{cluster.lab.ssh(host, find).strip().rpartition('-')[2]}"
    cluster.lab.ssh(host, f"systemctl kill --signal=KILL {unit}; systemctl stop {unit}; blkdiscard --force {disk}")
    wait_for("Ceph to notice", cluster.checker.daemons.faults, 120)
    cluster.check_degraded()
    assert cluster.owner.follow_doctor("dead-disk")


def replace_host(cluster, random, host=""):
    """A host is lost for good. The owner replaces it at once, or after healing has restarted its guests."""
    host = host or random.choice((cluster.host_with_guests(random), random.choice(cluster.hosts)))
    if random.random() < 0.5:
        lose_host(cluster, host, lambda: cluster.hardware("power-off", host))
        cluster.may_restart = cluster.containers()
    else:
        cluster.may_restart = cluster.guests_on(host)
        cluster.hardware("power-off", host)
    cluster.hardware("renew", host)
    for update in cluster.memory.updates:  # A new installation has the newest packages.
        update.offer(cluster.lab, host)
        cluster.lab.ssh(host, UPGRADE_BY_HAND)
    cluster.owner.operate("replace", host, f"--host-key={fingerprint(cluster.lab, host)}")
