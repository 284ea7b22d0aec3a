"""Install new cephx keys on this host, in such a way that no interruption leaves it without a valid key."""

import os
import re
import tempfile
from pathlib import Path

from .system import ANSWER, System

STAGED = "/var/lib/ceph/meshctl/next.keyring"
"""The shared keys that the monitors are about to get. The file is deleted when this host uses all of them."""
UNIT = "meshctl-ceph-keys.service"
ADMIN = "/etc/ceph/ceph.client.admin.keyring"
_KEY = re.compile(r"(?m)^\[(\S+)\]\s+key = (\S+)")
_POLL = 2


def _keys(system: System, path: str) -> dict[str, str]:
    return dict(_KEY.findall(system.read(path)))


def admin_secret(system: System, path: str) -> str:
    """Return the secret of `client.admin` in a keyring, or "" if the keyring is missing or lacks it."""
    return _keys(system, path).get("client.admin", "")


def _replace_keys(path: Path, keys: dict[str, str]) -> None:
    """Replace those keys that the keyring has, if it exists."""
    if not path.exists():
        return
    text = _KEY.sub(lambda found: f"[{found[1]}]\n\tkey = {keys.get(found[1], found[2])}", path.read_text())
    with tempfile.NamedTemporaryFile("w", dir=path.parent, prefix=".keyring.", delete=False) as draft:
        draft.write(text)
        draft.flush()
        os.fchown(draft.fileno(), path.stat().st_uid, path.stat().st_gid)
        os.fsync(draft.fileno())
    Path(draft.name).replace(path)
    directory = os.open(path.parent, os.O_RDONLY)
    try:
        os.fsync(directory)
    finally:
        os.close(directory)


def daemon_of(entity: str) -> tuple[str, str]:
    """Return the kind and the name of an entity's daemon, as its unit and its directory spell them."""
    kind, _, name = entity.partition(".")
    return "radosgw" if kind == "client" else kind, name


def stage_daemon_keys(system: System, *entities: str) -> None:
    """Give daemons a pending key for their next start. The old key stays valid until the new one is first used."""
    for entity in entities:
        ((answer,),) = system.ceph({"prefix": "auth get-or-create-pending", "entity": entity, "format": "json"})
        kind, name = daemon_of(entity)
        if kind == "osd":  # An OSD's keyring is in memory, and each boot copies it from the label of the disk.
            with tempfile.NamedTemporaryFile("w", dir=system.path("/run")) as file:
                file.write(answer["pending_key"])
                file.flush()
                system.run("ceph", "tell", entity, "rotate-stored-key", "-i", file.name)
        _replace_keys(system.path(f"/var/lib/ceph/{kind}/ceph-{name}/keyring"), {entity: answer["pending_key"]})


def _is_accepted(system: System, keyring: str) -> bool:
    try:
        system.run("rados", f"--keyring={keyring}", "lspools", seconds=2 * ANSWER)
    except OSError:
        return False
    return True


def _is_committed(system: System) -> bool:
    """Return whether the monitors have the staged keys. The old key is tried first, because they log each failure."""
    if _keys(system, ADMIN).get("client.admin") == _keys(system, STAGED)["client.admin"]:
        return True
    return not _is_accepted(system, ADMIN) and _is_accepted(system, STAGED)


def follow_shared_keys(system: System, name: str, delay: str) -> None:
    """Install the staged keys as soon as the monitors have them, and restart the monitor after `delay` seconds."""
    while not _is_committed(system):
        system.sleep(_POLL)
    keys = _keys(system, STAGED)
    for path in (ADMIN, "/etc/ceph/ceph.client.incus.keyring", "/var/lib/ceph/bootstrap-osd/ceph.keyring"):
        _replace_keys(system.path(path), keys)
    system.run("systemctl", "try-restart", "meshctl-observer.service", check=False)  # Older clusters have none.
    if (monitor := system.path(f"/var/lib/ceph/mon/ceph-{name}/keyring")).exists():
        system.sleep(system.stretched(float(delay)))
        _replace_keys(monitor, keys)
        system.run("systemctl", "reset-failed", f"ceph-mon@{name}.service", check=False)  # It may not be loaded.
        system.run("systemctl", "try-restart", f"ceph-mon@{name}.service")
    system.path(STAGED).unlink()
