"""Switch a lab's Ceph between meshctl's settings and the stock settings, without restarting a daemon.

The stock settings lack all options that meshctl gives to OSDs and clients, with two exceptions. The kernel's client
cannot connect without `rbd_default_map_options`, and the options of `timeouts.slow` stay because such hosts need them.
"""

import contextlib
import json
import shlex

from meshctl.agent.failover.lease_fallback import NEW_MAP
from meshctl.roles.ceph_mon.settings import MANAGED, MODES
from meshctl.services.incus.storagepools import locks

STOCK_FEATURES = "layering"
"""The RBD features that Incus gives to an image by default."""

_PUBLISH_MAP = f"ceph osd set {NEW_MAP['key']} --yes-i-really-mean-it"
"""The command after which the OSDs apply a new read lease."""

_IN_CEPH_CONF = (
    (
        "sed -i 's/^objecter_tick_interval/#&/' /etc/ceph/ceph.conf",
        "sed -i 's/^#objecter_tick_interval/objecter_tick_interval/' /etc/ceph/ceph.conf",
    ),
    ("ceph tell 'osd.*' config set bdev_aio_poll_ms 250", "ceph tell 'osd.*' config unset bdev_aio_poll_ms"),
)
"""For each option in ceph.conf, the command that gives it the stock value, and the command that undoes this."""


@contextlib.contextmanager
def ceph_settings(lab, client, *, stock):
    """Use the stock settings or meshctl's on the OSDs and on the host `client`, and afterwards meshctl's again.

    Yield the RBD features that belong to these settings, for `rbd create --image-feature`.
    """
    if not stock:
        yield locks.NEW
        return
    switches = [*_in_database(lab.ssh(client, "ceph config dump --format json")), *_IN_CEPH_CONF]
    try:
        lab.ssh(client, " && ".join([*(remove for remove, _ in switches), _PUBLISH_MAP]))
        yield STOCK_FEATURES
    finally:
        lab.ssh(client, " && ".join([*(restore for _, restore in switches), _PUBLISH_MAP]))


def _in_database(config_dump):
    """Yield the commands that remove and restore each of meshctl's options for OSDs and clients.

    Encryption is the owner's choice and needs a restart, so it stays.
    """
    for entry in json.loads(config_dump):
        if entry["name"] in MANAGED - set(MODES) and entry["section"] in {"global", "osd", "client"}:
            who = f"{entry['section']}/{entry['mask']}" if entry["mask"] else entry["section"]
            option = shlex.join([who, entry["name"]])
            yield f"ceph config rm {option}", f"ceph config set {option} {shlex.quote(entry['value'])}"
