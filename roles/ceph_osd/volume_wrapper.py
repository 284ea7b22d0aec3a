"""Run ceph-volume on a host, with three of the functions that it calls replaced.

* ceph-volume passes the key of a new OSD as an argument of `ceph-authtool`, where every process can read it. This
  wrapper writes the keyring file directly.
* Every UUID that ceph-volume generates ends with the digits in MESHCTL_UUID_MARK, by which meshctl recognises what an
  interrupted command has left.
* After a failure, ceph-volume 18 erases every logical volume of the host that is tagged with the new OSD's ID, even if
  it belongs to another cluster. This wrapper leaves the cleanup to the next run of meshctl.
"""

import os
import sys
import uuid
from collections.abc import Callable
from importlib import import_module


def write_keyring(osd_id: str, secret: str, keyring_name: str = "keyring", name: str | None = None) -> None:
    """Write the keyring of an OSD, in place of ceph-volume's function of the same name."""
    cluster = import_module("ceph_volume").conf.cluster
    path = f"/var/lib/ceph/osd/{cluster}-{osd_id}/{keyring_name}"
    with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w") as stream:
        stream.write(f"[{name or f'osd.{osd_id}'}]\n\tkey = {secret}\n")
    import_module("ceph_volume.util.system").chown(path)


def marked_uuid() -> uuid.UUID:
    """Return a random UUID that ends with the mark, in place of `uuid.uuid4`."""
    mark, digits = os.environ.get("MESHCTL_UUID_MARK", ""), os.urandom(16).hex()
    return uuid.UUID(digits[: len(digits) - len(mark)] + mark, version=4)


def skip_rollback(*_arguments: object, **_options: object) -> None:
    """Keep the partly created OSD, in place of ceph-volume's `rollback_osd`."""


def replace_function(name: str, replacement: Callable[..., None]) -> None:
    """Replace a function in every module of ceph-volume that defines or imports it. They differ between versions."""
    for module_name, module in sys.modules.items():
        if module_name.startswith("ceph_volume.") and name in vars(module):
            vars(module)[name] = replacement


if __name__ == "__main__":
    uuid.uuid4 = marked_uuid
    main = import_module("ceph_volume.main")
    replace_function("write_keyring", write_keyring)
    replace_function("rollback_osd", skip_rollback)
    sys.exit(main.Volume())
