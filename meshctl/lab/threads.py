"""Give lab hosts different numbers of CPU threads, as far as Incus and meshctl can tell.

Both count the threads in sysfs, where a service hides some of them. The host's processes still use all CPUs.
"""

import os
from collections.abc import Sequence
from dataclasses import replace

from meshctl.lab.errors import LabError
from meshctl.lab.plan import LabPlan

_UNIT = """[Unit]
Description=Hide CPU threads from Incus
DefaultDependencies=no
Before=sysinit.target

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -c 'for cpu in $$(ls -dv /sys/devices/system/cpu/cpu[0-9]* | tail -n +{first_hidden}); do \\
    mount -t tmpfs -o ro none $$cpu; done'
"""
_UNIT_FILE = "etc/systemd/system/lab-threads.service"
_WANTED = ("etc/systemd/system/sysinit.target.d/50-lab.conf", "[Unit]\nWants=lab-threads.service\n")


def with_threads(lab: LabPlan, asked: Sequence[str], stored: LabPlan | None) -> LabPlan:
    """Return the plan with the limits in `asked`, which have the form HOST=NUMBER, and those of the existing lab."""
    earlier = ((host.name, dict(host.files).get(_UNIT_FILE)) for host in (stored.hosts if stored else ()))
    units = {name: unit for name, unit in earlier if unit} | dict(_unit_for(lab, word) for word in asked)
    hosts = (
        replace(host, files=(*host.files, (_UNIT_FILE, units[host.name]), _WANTED)) if host.name in units else host
        for host in lab.hosts
    )
    return replace(lab, hosts=tuple(hosts))


def _unit_for(lab: LabPlan, word: str) -> tuple[str, str]:
    name, _, number = word.partition("=")
    most = os.cpu_count() or 1
    if number not in map(str, range(1, most + 1)):
        raise LabError(
            f"--threads {word} does not give a number from 1 to {most}",
            advice=f"This machine has {most} CPU threads. Use, for example, --threads {name}=1.",
        )
    return lab.host(name).name, _UNIT.format(first_hidden=int(number) + 1)
