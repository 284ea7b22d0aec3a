"""Report the instances that have crashed, from the records of the guard."""

from collections.abc import Iterator
from dataclasses import replace

from meshctl.agent.instances import crashes, marks
from meshctl.agent.instances.inventory import Instance, Inventory
from meshctl.contract.condition import Finding, KnownIssue
from meshctl.topology import Topology

from .down_alert import with_down_alert
from .service import JOURNAL

DOWN = KnownIssue("crashed-instance-down", "An instance has crashed, and its restarts have failed or must wait.")
CRASHED = KnownIssue("instance-crashed", "An instance has crashed within the last hour.", advisory=True)


def findings(topology: Topology, inventory: Inventory) -> Iterator[Finding]:
    """Yield an issue for each instance that is down after a crash, and a note for each other recent crash."""
    for instance in inventory.instances:
        if record := crashes.record_of(instance):
            yield _finding(topology, instance, record).with_alert(CRASHED.name, name=instance)


def _finding(topology: Topology, instance: Instance, record: crashes.CrashRecord) -> Finding:
    shown, fix = f"{JOURNAL} -g '^instance '", f"Run `meshctl why {topology.source}` to see how the instance ended."
    if not crashes.is_down(instance):
        evidence = f"{instance} crashed within the last hour, and is {'running' if instance.running else 'stopped'}"
        return CRASHED.on(instance.member, evidence, fix, shown)
    fix += f" Fix the cause, and run `{instance.command('start')}`."
    fix += f" To leave it stopped, run `{instance.command('config unset', marks.CRASHES)}`."
    waiting = record.state == crashes.WAITING
    outcome = "waits for its restart" if waiting else f"stays stopped after {len(crashes.DELAYS)} restarts"
    finding = replace(DOWN.on(instance.member, f"{instance} crashed, and {outcome}", fix, shown), leftover=waiting)
    return with_down_alert(finding, instance, DOWN.name)
