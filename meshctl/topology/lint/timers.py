"""Lint rules for scheduled reboots and backups."""

from collections.abc import Iterator
from datetime import timedelta

from meshctl.topology.lint.rules import Hit, Severity, rule
from meshctl.topology.model import Topology

_OF_ARCHIVES = {"every", "window", "to", "rclone_config", "known_hosts", "keep", "volumes", "without"}


@rule(Severity.ERROR)
def short_window(topology: Topology) -> Iterator[Hit]:
    """Check that the time window of each scheduled job is at least 30 minutes long.

    The hosts try to start the job one after another, and retry if the job is refused. A shorter window leaves too
    little time for these attempts.
    """
    for name, timer in topology.timers.items():
        if timer.length < timedelta(minutes=30):
            yield (*name.split("."), "window"), f"the window {timer.window} is shorter than 30 minutes"


@rule(Severity.ERROR)
def reboot_without_quorum(topology: Topology) -> Iterator[Hit]:
    """Check that a cluster with scheduled reboots has at least three hosts.

    A smaller cluster loses quorum when any host is down, so every reboot would be refused.
    """
    if topology.reboot and not topology.nodes[2:]:
        yield ("reboot",), "scheduled reboots need at least three hosts"


@rule(Severity.ERROR)
def backup_without_recipient(topology: Topology) -> Iterator[Hit]:
    """Check that a public key is configured for encrypting scheduled backups.

    Encryption with a passphrase would require storing the passphrase on the hosts. An intruder on one host could then
    decrypt all earlier backups.
    """
    if topology.backup_timers and not topology.secrets.age_recipients:
        yield (
            ("backup" if topology.backup else "backups",),
            (
                "scheduled backups need secrets.age_recipients; add the public key that `age-keygen` prints, or your "
                "public SSH key"
            ),
        )


@rule(Severity.ERROR)
def backup_remote(topology: Topology) -> Iterator[Hit]:
    """Check that a backup to an rclone remote has `rclone_config`.

    The hosts have no rclone configuration of their own, so meshctl copies the file named in that key to them.
    """
    for name, timer in topology.backup_timers.items():
        if timer.to.removeprefix("restic:").startswith("rclone:") and not timer.rclone_config:
            yield (
                (*name.split("."), "to"),
                "add `rclone_config: rclone.conf`, and create that file with `rclone --config rclone.conf config`",
            )


@rule(Severity.ERROR)
def backup_destination(topology: Topology) -> Iterator[Hit]:
    """Check that each destination is named once, and has only the keys that apply to its kind.

    Archives would ignore the keys of repositories, and two schedules would delete each other's backups.
    """
    seen = set()
    for name, timer in topology.backup_timers.items():
        where, given = tuple(name.split(".")), timer.model_fields_set
        if timer.to.rstrip("/") in seen:
            yield (*where, "to"), f"{timer.to} is named twice; give each destination one schedule"
        seen.add(timer.to.rstrip("/"))
        if not timer.is_repository:
            keys = set(given - _OF_ARCHIVES)
            if timer.keep.has_periods:
                keys.add("keep")
            if name != "backup":
                keys.add("to")
            yield from (
                ((*where, key), f"this needs a repository; write `to: restic:{timer.to}`") for key in sorted(keys)
            )
        elif "volumes" in given and not timer.volumes:
            yield (*where, "volumes"), "a repository always has the volumes; use `exclude` or `without`"


@rule(Severity.WARNING)
def timer_unheard(topology: Topology) -> Iterator[Hit]:
    """Check that alerts have a receiver if the topology has scheduled jobs.

    Without alerts, failing backups can go unnoticed until you need to restore one.
    """
    if topology.timers and not (topology.monitoring and topology.monitoring.has_receiver):
        yield (
            tuple(next(iter(topology.timers)).split(".")),
            "without a receiver in `monitoring`, a failed scheduled run is reported only by `meshctl status`",
        )
