"""What the hosts do by themselves."""

from collections.abc import Iterator
from datetime import timedelta

from meshctl.topology.lint.rules import Hit, Severity, rule
from meshctl.topology.model import Topology


@rule(Severity.ERROR)
def short_window(topology: Topology) -> Iterator[Hit]:
    """A timer's window has half an hour or more.

    Hosts take turns, and what is refused is tried again.
    """
    for name, timer in topology.timers.items():
        if timer.length < timedelta(minutes=30):
            yield (name, "window"), f"{timer.window} is shorter than 30 minutes"


@rule(Severity.ERROR)
def reboot_without_quorum(topology: Topology) -> Iterator[Hit]:
    """Hosts that reboot each other are three or more.

    Fewer lose their quorums with every host, so that each reboot would be refused.
    """
    if topology.reboot and not topology.nodes[2:]:
        yield ("reboot",), "it needs three hosts"


@rule(Severity.ERROR)
def backup_without_recipient(topology: Topology) -> Iterator[Hit]:
    """Backups that hosts write are encrypted to a public key.

    A passphrase would have to be on the hosts, and would open every earlier archive for who breaks into one.
    """
    if topology.backup and not topology.secrets.age_recipients:
        yield ("backup",), "state secrets.age_recipients: what `age-keygen` prints, or your public SSH key"


@rule(Severity.ERROR)
def backup_remote(topology: Topology) -> Iterator[Hit]:
    """A backup to a remote of rclone names the configuration that defines the remote.

    The hosts get a copy of that file, because they have no configuration of their own.
    """
    if topology.backup and topology.backup.remote and not topology.backup.rclone_config:
        yield (
            ("backup", "to"),
            "add `rclone_config: rclone.conf`, and create it with `rclone --config rclone.conf config`",
        )


@rule(Severity.WARNING)
def timer_unheard(topology: Topology) -> Iterator[Hit]:
    """Somebody hears of a timer that fails.

    Backups that stop without a word are missed on the day when they are needed.
    """
    if topology.timers and not topology.monitoring:
        yield (next(iter(topology.timers)),), "without `monitoring` only `meshctl status` shows a run that failed"
