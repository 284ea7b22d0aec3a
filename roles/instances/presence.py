"""Find the instances that are running, and the instances that should be running but are not.

The check reads the hosts' processes, because Incus is slow to list many instances.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

from meshctl.agent import database
from meshctl.agent.instances import expected, marks, moving
from meshctl.agent.instances.inventory import Instance, Inventory
from meshctl.contract.condition import Finding, KnownIssue
from meshctl.host.base import Host
from meshctl.services.incus.database import select

from .down_alert import with_down_alert

NOT_RUNNING = KnownIssue("instance-not-running", "An instance that was running did not start after its host rebooted.")


@dataclass(frozen=True, slots=True)
class Failure:
    """An Incus warning about an instance that did not start at boot."""

    warning: str
    message: str


async def running_on(host: Host) -> frozenset[str]:
    """Return the directory names of the instances that have processes on the host."""
    return frozenset((await host.query(["sh", "-c", expected.PROCESSES])).stdout.split())


async def boot_failures(host: Host) -> dict[int, Failure]:
    """Return the instances that Incus could not start at boot, keyed by instance ID."""
    return {
        number: Failure(warning, message) for number, warning, message in await select(host, database.FAILED_AT_BOOT)
    }


def count_summary(inventory: Inventory, running: Collection[str], asked: Collection[str]) -> str:
    """Return a summary of how many instances are running and stopped. `asked` lists the hosts that responded."""
    up = sum(one.directory in running for one in inventory.instances)
    stopped = sum(one.directory not in running and one.member in asked for one in inventory.instances)
    unknown = len(inventory.instances) - up - stopped
    return f"{up} running, {stopped} stopped" + (f", {unknown} on hosts that do not respond" if unknown else "")


def not_running_findings(
    inventory: Inventory, running: Collection[str], asked: Collection[str], failed: Mapping[int, Failure]
) -> Iterator[Finding]:
    """Report each instance that should be running but is not."""
    return (_finding(one, failed.get(one.id)) for one in expected.missing(inventory, asked, running, failed))


def _finding(instance: Instance, failure: Failure | None) -> Finding:
    accept = [instance.command("config set", f"{marks.POWER}=STOPPED")] if instance.resumes else []
    accept += [f"incus warning acknowledge {failure.warning}"] if failure else []
    fix = (
        f"Run `{instance.command('start')}` to start the instance or see the error. "
        f"To leave it stopped, run `{' && '.join(accept)}`."
    )
    evidence = f"{instance} should be running but is not" + (f": {moving.brief(failure.message)}" if failure else "")
    finding = Finding(
        NOT_RUNNING.name,
        instance.member,
        evidence,
        fix,
        f"incus warning show {failure.warning}" if failure else instance.command("info"),
        leftover=not failure,
    )
    return with_down_alert(finding, instance, NOT_RUNNING.name)
