"""Start OSDs and enable them at boot.

At boot, the `ceph-volume@` unit starts an OSD on LVM once the OSD's volumes are available and unlocked. This can take a
while: an encrypted OSD, for example, cannot fetch its key until the monitors have a quorum. The OSD's `ceph-osd@` unit
is therefore left disabled. If it were enabled, it would start too early, fail three times, and then stay down because
of systemd's start limit.
"""

from collections.abc import Iterable, Sequence

from meshctl.host.base import Host
from meshctl.services.ceph import start
from meshctl.services.disks import Label
from meshctl.services.systemd.units import reload_if_stale, start_units, units
from meshctl.services.together import together

_TARGETS = ("ceph-osd.target", "ceph.target")


async def converge(host: Host, labels: Iterable[Label]) -> None:
    """Ensure that the OSDs on a host's disks run now and after every boot."""
    numbered = [label for label in labels if label.osd is not None]
    raw = [label for label in numbered if not label.lvm]
    await together(_converge_raw(host, raw), *(_converge_lvm(host, label) for label in numbered if label.lvm))


async def _converge_raw(host: Host, labels: Sequence[Label]) -> None:
    if services := [f"ceph-osd@{label.osd}.service" for label in labels]:
        activations = [f"meshctl-osd@{label.osd}.service" for label in labels]
        seen = await units(host, *services, *activations, *_TARGETS)
        if any(seen[name].stale for name in activations):
            await reload_if_stale(host, *activations, reason="the unit that activates OSDs has changed")
        for label, service in zip(labels, services, strict=True):
            if seen[service].state in {"failed", "activating"}:
                await _restore_owner(host, label)
        await start(host, seen, *services)


async def _restore_owner(host: Host, label: Label) -> None:
    """Give the devices of a raw OSD back to the user `ceph`. Otherwise only the activation at boot would do that."""
    devices = [f"/var/lib/ceph/osd/ceph-{label.osd}/{name}" for name in ("block", "block.db", "block.wal")]
    argv = ["find", "-L", *devices, "-maxdepth", "0", "!", "-type", "l", "!", "-user", "ceph"]
    if paths := (await host.query(argv, ok=(0, 1))).stdout.split():
        await host.run(["chown", "ceph:ceph", *paths], reason=f"osd.{label.osd} may not open its disk")


async def _converge_lvm(host: Host, label: Label) -> None:
    service = f"ceph-osd@{label.osd}.service"
    seen = await units(host, service, f"ceph-volume@lvm-{label.osd}-{label.uuid}.service", *_TARGETS, files=False)
    daemon = seen.pop(service)
    if idle := [name for name, unit in seen.items() if not unit.enabled]:
        await host.run(["systemctl", "enable", "--", *idle], reason="Ceph would not start at boot")
    if daemon.enabled:
        await host.run(
            ["systemctl", "disable", "--", service], reason="at boot the OSD would start before its volumes are ready"
        )
    if daemon.state == "failed":
        await host.run(["systemctl", "reset-failed", service], reason="the unit may have hit its start limit")
    if not daemon.runs:
        argv = ["ceph-volume", "lvm", "activate", str(label.osd), label.uuid]
        await host.run(argv, reason=f"osd.{label.osd} is not running")


async def resume(host: Host, osds: Iterable[int]) -> None:
    """Start stopped OSDs in the same way as at boot, without waiting until they are up."""
    await together(*(_resume(host, osd) for osd in osds))


async def _resume(host: Host, osd: int) -> None:
    service, prefix = f"ceph-osd@{osd}.service", f"ceph-volume@lvm-{osd}-"
    seen = await units(host, f"{prefix}*", service, files=False)
    if seen[service].runs:
        return
    reason = f"{service} is {seen[service].state}"
    if volumes := [name for name in seen if name.startswith(prefix)]:
        await host.run(["systemctl", "reset-failed", service], reason="the unit may have hit its start limit", ok=None)
        await host.run(["systemctl", "start", "--no-block", "--", *volumes], reason=reason)
    else:
        await start_units(host, service, reason=reason)
