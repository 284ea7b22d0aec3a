"""Let a fake host answer the questions with which meshctl examines a silent daemon."""

from meshctl.host.fake import FakeHost

DENIED = "bluestore(/var/lib/ceph/osd/ceph-1/block) _read_bdev_label failed to open block: (13) Permission denied"
OSD_LOG = f"""Started ceph-osd@1.service - Ceph object storage daemon osd.1.
{DENIED}
ceph-osd@1.service: Main process exited, code=exited, status=1/FAILURE
ceph-osd@1.service: Start request repeated too quickly.
Failed to start ceph-osd@1.service - Ceph object storage daemon osd.1.
"""


def set_daemon(host: FakeHost, unit: str, state: str, *, load="loaded", package="installed", log="") -> FakeHost:
    """Give a unit a state such as "failed failed", which names its ActiveState and its SubState."""
    active, sub = state.split()
    shown = f"Result=success\nLoadState={load}\nActiveState={active}\nSubState={sub}\n"
    host.on(f"sh -c systemctl show -p ActiveState,* sh {unit}", f"{shown}\n{log}")
    return host.on("dpkg-query -W -f ${db:Status-Status} *", package, status=0 if package else 1)
