"""The probe that finds missing configuration files. Their daemons run on, or even start with other settings."""

from meshctl.agent.system import System

from .record import Fault, Reading

MISSING = "file-missing"
_FILES = {
    "/etc/ceph/ceph.conf": ("ceph_config", "ceph-mon.target"),
    "/etc/chrony/conf.d/meshctl.conf": ("system", ""),
    "/etc/frr/frr.conf": ("frr", ""),
}
"""The role that writes each file, and the unit that this role does not restart."""


def read(system: System, *, uses_frr: bool) -> Reading:
    missing = (
        path for path, (role, _) in _FILES.items() if (uses_frr or role != "frr") and not system.path(path).exists()
    )
    details = {path: {"role": _FILES[path][0], "reader": _FILES[path][1]} for path in missing}
    return Reading([Fault(MISSING, path, f"{path} is missing", one) for path, one in details.items()])
