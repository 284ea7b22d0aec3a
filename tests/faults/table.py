"""The table of faults. Each cell takes the cluster and a host, and is named ROW/COLUMN."""

import random
from functools import partial

from tests.faults import alerts, daemons, disks, guests, network, steps
from tests.life import failures


def _event(event):
    return lambda cluster, host: event(cluster, random.Random(host))  # noqa: S311  (the choices must repeat)


def _daemon_cells():
    for name, row in daemons.ROWS.items():
        for column in (daemons.killed, daemons.hung):
            yield f"{name}/{column.__name__}", partial(column, row)
        if not row.is_ours:  # Their program is the host's Python or shell.
            yield f"{name}/no-program", partial(daemons.missing, row, "")
        for what in ("configuration", "state"):
            if path := getattr(row, what):
                yield f"{name}/no-{what}", partial(daemons.missing, row, path)


CELLS = {
    "osd-disk/hung": disks.hung,
    "osd-disk/paused": disks.paused,
    "osd-disk/hung-in-recovery": disks.hung_in_recovery,
    "osd-disk/slow": disks.slow,
    "osd-disk/missing": _event(failures.replace_disk),
    "osd-disk/needed-again": disks.needed_again,
    "osd-disk/needed-after-long-bypass": disks.needed_after_long_bypass,
    "osd-disk/returned-after-long-bypass": disks.returned_after_long_bypass,
    "osd-disk/no-spare": disks.hung_without_spare,
    "system-disk/read-only": disks.read_only_system_disk,
    "system-disk/hung": disks.hung_system_disk,
    "sshd/killed": partial(daemons.without_sshd, "KILL"),
    "sshd/hung": partial(daemons.without_sshd, "STOP"),
    "osd-disk/replaced": disks.replaced,
    "uplink/hung": network.silent_uplink,
    "management-nic/hung": network.silent_management_port,
    "mesh-nic/killed": _event(failures.cut_cable),
    "mesh-nic/hung": _event(failures.silent_cable),
    "mesh-card/reset": network.reset_card,
    "mesh-card/dead": _event(failures.isolation),
    "router/missing": network.missing_router,
    "router/address-taken": network.taken_address,
    "guest/read-only-root": partial(guests.read_only, "files", "containers/files"),
    "guest/read-only-volume": partial(guests.read_only, "files", "custom/default_files_data"),
    "guest/no-port": guests.unbound_port,
    "host/lost": steps.lose_power,
    "host/away": guests.host_away,
    "observer/stopped": guests.unobserved,
    "false-alarm/all-disks-slow": disks.all_slow,
    "false-alarm/other-class": disks.other_class,
    "false-alarm/lagging-disk": disks.lagging,
    "false-alarm/benchmark": disks.benchmarked,
    "false-alarm/busy": disks.busy,
    "false-alarm/router-off": network.router_off,
    **dict(_daemon_cells()),
    **{f"{layer}/slow": partial(daemons.slow, names) for layer, names in daemons.LAYERS.items()},
    "alerts/named": alerts.named,
}

_ROWS_OF_PART = {
    "disks": ("osd-disk", "system-disk"),
    "network": ("uplink", "management-nic", "mesh-nic", "mesh-card", "router", "frr", *daemons.LAYERS["frr"]),
    "false_alarms": ("false-alarm",),
    "ceph": ("ceph", *daemons.LAYERS["ceph"]),
    "ovn": ("ovn", *daemons.LAYERS["ovn"]),
    "hosts": ("sshd", "guest", "host", *daemons.LAYERS["host"]),
    "services": ("services", "alerts", *daemons.LAYERS["services"]),
}
PARTS = {part: [name for name in CELLS if name.partition("/")[0] in rows] for part, rows in _ROWS_OF_PART.items()}
"""The cells of each file in this directory."""

_IN_A_LIFE = (
    *("osd-disk/hung", "uplink/hung", "guest/no-port", "guest/read-only-root"),
    *(f"{name}/{column}" for name, row in daemons.ROWS.items() if not row.optional for column in ("killed", "hung")),
)


def half_dead(cluster, chance):
    """Run one cell as an event of a life."""
    cluster.say(f"  {(name := chance.choice(_IN_A_LIFE))}")
    CELLS[name](cluster, cluster.locations()["web"])
