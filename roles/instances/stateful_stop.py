"""Report the virtual machines that are configured for a stateful stop, which Incus would refuse."""

from collections.abc import Iterator

from meshctl.agent.instances import mobility, stop_order
from meshctl.agent.instances.capacity import MIB, limit_in_bytes
from meshctl.agent.instances.inventory import DISK, Instance, Inventory
from meshctl.agent.instances.moving import STATEFUL_STOP
from meshctl.contract.condition import Finding, KnownIssue
from meshctl.services.incus.virtualization import STATEFUL

CANNOT_SAVE = KnownIssue(
    "state-not-saved", "A virtual machine with `stateful-stop` is shut down instead of suspended.", advisory=True
)

_DEFAULT_SIZE = 500 * MIB
"""The default `size.state` of Incus. That volume also holds the UEFI variables, so the advice adds this much."""


def findings(inventory: Inventory) -> Iterator[Finding]:
    """Yield a finding for each running virtual machine whose state Incus cannot save."""
    for instance in inventory.instances:
        is_suspended = STATEFUL_STOP in {mobility.mode(instance), stop_order.action(instance)}
        if instance.is_vm and instance.running and is_suspended and (obstacles := dict(_obstacles(instance))):
            evidence = f"Incus cannot save the state of {instance}, because {' and '.join(obstacles)}"
            commands = " && ".join([instance.command("stop"), *obstacles.values(), instance.command("start")])
            fix = f"Run `{commands}`, which restarts the machine once."
            yield CANNOT_SAVE.on(instance.member, evidence, fix, instance.command("config show", "-e"))


def _obstacles(instance: Instance) -> Iterator[tuple[str, str]]:
    """Yield each reason for which Incus refuses a stateful stop, with the command that removes it."""
    for name, device in instance.devices.items():
        is_root = device.kind == DISK and device.settings.get("path") == "/"
        if is_root and (limit_in_bytes(device.settings.get("size.state", ""), 0) or _DEFAULT_SIZE) < instance.memory:
            setting = f"size.state={(instance.memory + _DEFAULT_SIZE) // MIB}MiB"
            of_profile = instance.command("config device override", name, setting)
            own = instance.command("config device set", name, setting)
            yield "`size.state` of its root disk is smaller than its memory", f"({of_profile} || {own})"
    if not instance.enabled(STATEFUL):
        yield f"it lacks `{STATEFUL}`", instance.command("config set", f"{STATEFUL}=true")
