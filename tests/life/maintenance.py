"""The events that an owner plans. Each takes the cluster and the random numbers of this event."""

from meshctl.agent.instances.marks import INCUS_ORIGIN, ORIGIN
from meshctl.lab.hosts.machines import supervisor
from meshctl.lab.releases import BACKPORTS, RELEASES
from meshctl.lab.running import existing_plan
from tests.lab.guests import wait_for
from tests.lab.newer import Newer
from tests.lab.repacked import SOURCES
from tests.life import topologies
from tests.life.checker import wait_until_none
from tests.life.cluster import Backup
from tests.life.owner import REFUSED

_SERVICES_WITH_OLD_PROGRAMS = """for pid in $(systemctl show --value -p MainPID '*.service'); do
    readlink /proc/$pid/exe | grep '(deleted)'
done; true"""


def edit(cluster, random):
    """Open or close a port in the ACL, and change the memory of a running container."""
    cluster.acl_rule["destination_port"] = "80" if "81" in cluster.acl_rule["destination_port"] else "80,81"
    memory = f"{random.randrange(65, 128)}MiB"
    cluster.memory.topology["incus"]["instances"]["web"]["memory"] = memory
    cluster.apply_topology()
    assert cluster.workload.incus("config get web limits.memory").strip() == memory


def reboot(cluster, random):
    hosts = random.sample(cluster.hosts, min(random.choice((1, 1, 2, 3)), len(cluster.hosts)))

    def boots():
        return {cluster.lab.ssh(host, "cat /proc/sys/kernel/random/boot_id") for host in hosts}

    before, cluster.may_restart = boots(), cluster.restarted_by_maintenance()
    cluster.owner.operate("reboot", f"--nodes={','.join(hosts)}")
    assert before.isdisjoint(boots()), f"not all of {hosts} were rebooted"


def evacuate(cluster, random, host=""):
    """Evacuate a host that has guests, perhaps switch it off for a repair, and restore it."""
    host = host or cluster.host_with_guests(random)
    instances = cluster.checker.daemons.instances(host)
    own = {one["name"] for one in instances if one["location"] == host and ORIGIN not in one["config"]}
    cluster.may_restart = cluster.guests_on(host) & cluster.containers()
    cluster.owner.operate("evacuate", host)
    if repaired := random.random() < 0.5:
        cluster.hardware("power-off", host)
    cluster.check_degraded(host)
    if repaired:
        cluster.hardware("power-on", host)
    cluster.may_restart = cluster.containers()
    cluster.owner.operate("restore", host)
    assert cluster.guests_on(host) >= own, f"not all of {own} have returned to {host}"


def _release(cluster):
    """Return the release whose packages the hosts run. PCs get those of the backports from their first bootstrap."""
    if str(cluster.memory.topology.get("incus_series")) == RELEASES[BACKPORTS].incus:
        return BACKPORTS
    return existing_plan(cluster.lab.name).hosts[0].release


def publish_packages(cluster, sources):
    """Offer newer packages of these programs to all hosts, and return their repository."""
    number = len(cluster.memory.updates) + 1
    cluster.say(f"  new packages of {', '.join(sources)}")
    update = Newer.made(cluster.directory / f"update{number}", f"+life{number:03}", sources, _release(cluster))
    cluster.memory.updates.append(update)
    update.offer(cluster.lab, *cluster.hosts)
    return update


def upgrade(cluster, random, sources=()):
    """Upgrade the packages of one or two of the cluster's programs."""
    sources = sources or tuple(random.sample(SOURCES, random.choice((1, 2))))
    update = publish_packages(cluster, sources)
    needing_drain = {"frr", "openvswitch"} if len(cluster.hosts) > 1 else set(SOURCES) - {"incus"}
    cluster.may_restart = cluster.restarted_by_maintenance() if needing_drain & set(sources) else displaced(cluster)
    cluster.owner.operate("upgrade")
    check_upgraded(cluster, update)


def check_upgraded(cluster, update):
    for host in cluster.hosts:
        installed = dict(
            map(str.split, cluster.lab.ssh(host, "dpkg-query -Wf '${Package} ${Version}\\n'").splitlines())
        )
        offered = {name: version for name, version in update.versions.items() if name in installed}
        assert offered, f"{host} has none of the packages {sorted(update.versions)}"
        assert {name: installed[name] for name in offered} == offered
        assert not cluster.lab.ssh(host, _SERVICES_WITH_OLD_PROGRAMS)


def displaced(cluster):
    """Return the containers that healing has moved. Every maintenance moves them back."""
    instances = cluster.checker.daemons.instances(cluster.hosts[0])
    return {one["name"] for one in instances if {ORIGIN, INCUS_ORIGIN} & one["config"].keys()} & cluster.containers()


def renew_certificates(cluster, random):
    def serials():
        return {
            cluster.lab.ssh(host, "openssl x509 -noout -serial -in /etc/ovn/pki/cert.pem") for host in cluster.hosts
        }

    before = serials()
    cluster.owner.operate("certs renew", *random.choice(((), ("--ca",))))
    assert before.isdisjoint(serials()), "a host has kept its certificate"
    for host in cluster.hosts:
        cluster.lab.ssh(host, "ovs-appctl -t /run/ovn/ovnnb_db.ctl ovsdb-server/reconnect")
    connected = "sleep 2; ss -Htnp dport 6641 | grep '^ESTAB.*incusd'"
    for host in cluster.servers:
        wait_for(f"Incus on {host} to reach OVN", lambda host=host: cluster.lab.there(host, connected).stdout, 60)


def backup_options(cluster):
    (cluster.directory / "backups").mkdir(exist_ok=True)
    return "--volumes", f"--out={cluster.destination}", "--keep=3"


def backup(cluster, random):
    """Back up the cluster, and return meshctl's report."""
    acknowledged = cluster.workload.history.snapshot()
    report = cluster.owner.operate("backup", *backup_options(cluster))
    cluster.memory.backup = Backup(report["file"], acknowledged)
    return report


def scheduled_backup(cluster, random):
    """Move the window of the nightly backup to now, and wait for the archive on the NAS."""

    def archives():
        return set(cluster.directory.glob("nas/*/life-*.tar.age"))

    before, acknowledged = archives(), cluster.workload.history.snapshot()
    cluster.memory.topology["backup"]["window"] = topologies.window(0)
    cluster.apply_topology()

    def unfinished():
        command = "systemctl start --no-block meshctl-timers.service; ceph config-key get meshctl/timers/backup"
        record = cluster.checker.daemons.ask(cluster.hosts[0], command)
        return [] if archives() - before and '"over": true' in record else [f"the backup timer has the record {record}"]

    wait_until_none(unfinished, 600, pause=10)
    cluster.memory.backup = Backup(str(max(archives())), acknowledged)


def restore_instance(cluster, random, name=""):
    """Delete an instance with its volumes, and get it back from the newest backup."""
    if not cluster.memory.backup:
        backup(cluster, random)
    guest = cluster.guests[name or random.choice(sorted(cluster.guests))]
    cluster.owner.operate(*delete_for_restore(cluster, guest))
    start_restored(cluster, guest)


def delete_for_restore(cluster, guest):
    """Delete a guest with its volumes, and return the command that restores it."""
    saved = cluster.memory.backup
    cluster.say(f"  incus delete {guest.name}")
    cluster.workload.incus(f"delete --force --project {guest.project} {guest.name}")
    for disk in guest.disks[1:]:
        cluster.workload.incus(f"storage volume delete --project {guest.project} remote {guest.name}_{disk}")
    cluster.workload.history.roll_back(guest.mac, saved.acknowledged)
    return "restore-backup", saved.file, f"--only={guest.project}/{guest.name}"


def start_restored(cluster, guest):
    if guest.name in cluster.memory.topology["incus"]["instances"]:
        cluster.apply_topology()  # This starts the instance, and repeats the edits that followed the backup.
    else:
        cluster.workload.incus(f"start --project {guest.project} {guest.name}")
    cluster.may_restart = {guest.name}


def roll_back(cluster, random):
    """Roll a running instance back to the newest backup, and delete its earlier state as the summary says."""
    if not cluster.memory.backup:
        backup(cluster, random)
    guest, saved = cluster.guests[random.choice(sorted(cluster.guests))], cluster.memory.backup
    report = cluster.owner.operate("restore-backup", saved.file, f"--only={guest.project}/{guest.name}", "--roll-back")
    cluster.workload.history.roll_back(guest.mac, saved.acknowledged)
    start_restored(cluster, guest)
    (kept,) = (note for note in report["notes"] if "before the rollback" in note)
    cluster.owner.follow(kept, cluster.hosts[0])


def copy_instance(cluster, random):
    """The owner copies the instance with the fixed address. meshctl must not stop the original until that is fixed."""
    cluster.say("  incus copy web web-test")
    host = cluster.locations()["web"]
    cluster.workload.incus(f"copy web web-test --target {host} </dev/null")
    for command in (("instance restart", "web"), ("reboot", f"--nodes={host}")):
        run = cluster.owner.attempt(*command)
        assert (run.code, "web-test" in str(run.problems)) == (REFUSED, True), run
    assert cluster.owner.follow_doctor("duplicate-address")
    cluster.may_restart = {"web"}
    cluster.owner.operate("instance restart", "web")
    cluster.workload.incus("delete web-test")


def shutdown(cluster, random):
    cluster.may_restart = set(cluster.guests)
    cluster.owner.operate("shutdown")
    wait_for("the hosts to be off", lambda: not any(supervisor(cluster.lab.name, host) for host in cluster.hosts), 300)
    for host in random.sample(cluster.hosts, len(cluster.hosts)):
        cluster.hardware("power-on", host)
    cluster.owner.operate("verify", "--wait=600")
