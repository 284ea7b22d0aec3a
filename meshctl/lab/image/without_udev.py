"""Let ceph-volume work in a container. Since Ceph 20, it fails for a disk of which udev has no record."""

from importlib import import_module
from typing import Any


def patch() -> None:
    if not (record := getattr(import_module("ceph_volume.util.disk"), "UdevData", None)):
        return
    read = record.__init__

    def read_or_leave_empty(self: Any, path: str) -> None:
        try:
            read(self, path)
        except RuntimeError as error:
            if "No udev data" not in str(error):
                raise

    record.__init__ = read_or_leave_empty
