"""The faults of a single guest, and the owner's work on guests while a host is away."""

import time

from tests.faults import steps
from tests.life import failures, maintenance


def read_only(name, volume, cluster, _host):
    """Abort a file system, as ext4 does after a failed write to its journal.

    The guest is paused meanwhile, because a sync that is under way during the abort can succeed without its data.
    """
    host, cluster.may_restart = cluster.locations()[name], {name}
    abort = f"mount -o remount,abort /var/lib/incus/storage-pools/remote/{volume}"
    cluster.lab.ssh(host, f"incus pause {name} && {abort} && incus resume {name}")
    steps.wait_until_observed(cluster, host, "instance-read-only")
    assert steps.diagnosis(cluster)["margin"]["hosts"] == 1, "one guest's trouble blocks maintenance"
    cluster.owner.follow(steps.check_named(cluster, host, f"{name} cannot write", "degraded"), host)


def unbound_port(cluster, host):
    home, cluster.may_restart = cluster.locations()["web"], {"web"}
    uuid, nbctl = cluster.workload.incus("config get web volatile.uuid").strip(), "ovn-nbctl --no-leader-only"
    cluster.lab.ssh(host, f"{nbctl} lsp-del $({nbctl} --bare --columns=name list Logical_Switch_Port | grep {uuid})")
    steps.wait_until_observed(cluster, home, "instance-disconnected")
    cluster.owner.follow(steps.check_named(cluster, home, "eth0 of web", "degraded"), home)


def unobserved(cluster, host):
    with steps.on_host(cluster, host, "systemctl stop meshctl-observer", "systemctl start meshctl-observer"):
        cluster.owner.follow(steps.commands(steps.check_named(cluster, host, "observer-silent", "broken"))[0], host)
        steps.wait_until_healthy(cluster)


def host_away(cluster, _host):
    """Restart, edit, create, back up, delete and restore guests without the first host."""
    away, other = cluster.hosts[:2]
    entries, operate, mark = cluster.memory.topology["incus"]["instances"], cluster.owner.operate, str(time.time())
    failures.lose_host(cluster, away, lambda: cluster.hardware("power-off", away))
    cluster.may_restart = {"web"}
    entries["web"].setdefault("config", {})["user.edited"] = mark
    entries["extra"] = {"image": "workload", "disks": {"root": "1GiB"}}
    try:
        cluster.memory.write_topology(cluster.lab)
        operate("bootstrap", "--only", "incus_instances")
        assert cluster.lab.ssh(other, "incus config get web user.edited").strip() == mark
        operate("instance restart", "web")
        cluster.lab.ssh(other, f"incus exec extra -- sh -c 'echo {mark} >/mark; sync /mark'")
        saved = cluster.owner.attempt("backup", *maintenance.backup_options(cluster)).report
        assert saved["missing"] == [f"{away} could not be reached"]
        operate("instance delete", "extra", "--yes", "extra")
        operate("restore-backup", saved["file"], "--only=extra")
        assert cluster.lab.ssh(other, "incus start extra && incus exec extra -- cat /mark").strip() == mark
    finally:
        del entries["extra"]
        cluster.lab.there(other, "incus delete --force extra")
        cluster.hardware("power-on", away)
        failures.wait_for_return(cluster, failures.WITHOUT_CHECK)
        cluster.apply_topology()
