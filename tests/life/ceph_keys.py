"""The rotation of Ceph's keys as an event of a life, and the checks of its result."""

from tests.life.checker import wait_until_none
from tests.life.owner import Interruption

_LOGIN = "cat >/run/old.keyring && timeout 60 ceph -n {} -k /run/old.keyring fsid"


def all_keys(cluster):
    host = cluster.hosts[0]
    listed = {one["entity"]: one["key"] for one in cluster.checker.daemons.ceph(host, "auth ls")["auth_dump"]}
    return listed | {"mon.": cluster.lab.ssh(host, "ceph-authtool -p -n mon. /var/lib/ceph/mon/ceph-*/keyring").strip()}


def check_revoked(cluster, before, kept=()):
    after = all_keys(cluster)
    assert after.keys() == before.keys()
    assert {entity for entity in before if before[entity] == after[entity]} == set(kept)
    for entity in {"mon.", "client.admin", "client.incus", "mgr.node1"} - set(kept):
        for keys, refused in ((before, True), (after, False)):
            done = cluster.lab.there(
                cluster.hosts[0], _LOGIN.format(entity), given=f"[{entity}]\nkey = {keys[entity]}\n"
            )
            assert ("error connecting" in done.stderr) == refused, (entity, done.stderr)
    logs = (cluster.directory / "meshctl.log").read_text()
    assert not [entity for entity, key in after.items() if key in logs]


def kill_and_check(cluster, interruption, *arguments):
    """Kill `upgrade`, and check that all hosts can log in and that guests write without another run."""
    cluster.owner.interruption = interruption
    run = cluster.owner.attempt("upgrade", *arguments)
    assert run.code < 0, run
    logins = "timeout 30 ceph fsid && timeout 30 rbd --id incus ls incus"
    wait_until_none(lambda: [host for host in cluster.hosts if cluster.lab.there(host, logins).returncode], 90)
    cluster.checker.check_guests(may_restart=cluster.may_restart)


def after_the_commit(cluster):
    """Return the interruption at the moment when the monitors have the new shared keys, and the hosts may not."""

    def committed():
        login = "rados --keyring=/var/lib/ceph/meshctl/next.keyring lspools"
        cluster.lab.ssh(cluster.hosts[0], f"timeout 200 sh -c 'until {login}; do sleep 0.3; done'")

    return Interruption("^shared keys", 0, wait=committed)


def rotate_keys(cluster, _random):
    before, cluster.may_restart = all_keys(cluster), cluster.restarted_by_maintenance()
    kill_and_check(cluster, after_the_commit(cluster), "--rotate-keys")
    cluster.owner.operate("upgrade", "--rotate-keys")
    check_revoked(cluster, before)
