"""Share the events out among the layouts, and choose their order from a seed."""

import random
from functools import partial

from tests.faults import table
from tests.life import ceph_keys, crashes, failures, healing_events, maintenance, overlaps, overwritten_data

_ON_ONE_HOST = (
    maintenance.edit,
    maintenance.renew_certificates,
    maintenance.backup,
    maintenance.scheduled_backup,
    maintenance.restore_instance,
    maintenance.roll_back,
    maintenance.copy_instance,
    maintenance.shutdown,
    failures.blackout,
    failures.replace_disk,
    crashes.crashed_guest,
)
_WITH_A_WITNESS = (
    *_ON_ONE_HOST,
    maintenance.reboot,
    maintenance.evacuate,
    maintenance.upgrade,
    failures.cut_cable,
    failures.silent_cable,
    failures.flapping_cable,
    failures.power_loss,
    failures.freeze,
    failures.replace_host,
    overlaps.loss_during_backup,
    overlaps.loss_during_migration,
    overlaps.loss_during_reboot,
    overlaps.missed_upgrade,
    healing_events.frozen_agent,
    healing_events.loss_during_restore,
)
_POSSIBLE = {
    "single": (*_ON_ONE_HOST, maintenance.reboot, maintenance.upgrade),
    "witness": _WITH_A_WITNESS,  # With a witness, the LAN takes over from cut cables.
    "triangle": (*_WITH_A_WITNESS, failures.isolation, table.half_dead),
    "pcs": (*_WITH_A_WITNESS, failures.isolation),  # The table of faults needs a NIC for the uplink alone.
}

SHARES = {
    # The first seven events are the quickest on one host, and the others take a path of their own there.
    "single": (
        maintenance.edit,
        maintenance.backup,
        maintenance.scheduled_backup,
        maintenance.restore_instance,
        maintenance.roll_back,
        maintenance.copy_instance,
        crashes.crashed_guest,
        maintenance.reboot,
        maintenance.upgrade,
        maintenance.shutdown,
        failures.blackout,
        failures.replace_disk,
    ),
    # The LAN takes over from the only cable, the witness completes each quorum, and guests have one host to go to.
    "witness": (
        failures.cut_cable,
        failures.silent_cable,
        failures.power_loss,
        failures.blackout,
        failures.replace_host,
        maintenance.evacuate,
    ),
    # The other lives and the table of faults take a triangle through the plain operations and failures.
    "triangle": (
        maintenance.renew_certificates,
        failures.flapping_cable,
        failures.freeze,
        overlaps.loss_during_backup,
        overlaps.loss_during_migration,
        overlaps.loss_during_reboot,
        overlaps.missed_upgrade,
        healing_events.frozen_agent,
        healing_events.loss_during_restore,
    ),
    # The management address is on the bridge of the LAN, which must survive these events or return after them.
    "pcs": (maintenance.reboot, maintenance.upgrade, maintenance.shutdown, failures.isolation, failures.replace_host),
}
"""The events of each layout's life. test_key_rotation.py runs `half_dead` and `rotate_keys`."""

EVENTS = {event.__name__: event for event in _POSSIBLE["triangle"]}
EVENTS |= {f"killed_{name}": partial(overlaps.killed, EVENTS[name]) for name in overlaps.KILL_POINTS}
EVENTS["rotate_keys"] = ceph_keys.rotate_keys  # It takes too long to be drawn by chance.

SHORT_LIFE = [
    ("backup", overwritten_data.back_up_both_states),
    ("power_loss", partial(failures.power_loss, host="node2")),
    ("restore_instance", overwritten_data.restore_second_state),
    ("evacuate", partial(maintenance.evacuate, host="node1")),
    ("replace_host", partial(failures.replace_host, host="node1")),
    ("upgrade", partial(maintenance.upgrade, sources=("incus",))),
]


def choose_events(layout, seed, count):
    """Return the names of the events. No kind is repeated before all have occurred, and a third of the runs is killed.

    A longer life with the same seed begins with the same events.
    """
    chance, names = random.Random(f"{layout} {seed}"), []  # noqa: S311  (a seed must repeat its events)
    while len(names) < count:
        for event in chance.sample(_POSSIBLE[layout], len(_POSSIBLE[layout])):
            killed = event.__name__ in overlaps.KILL_POINTS and chance.random() < 1 / 3
            names.append(f"killed_{event.__name__}" if killed else event.__name__)
    return names[:count]


def choose_share(layout, seed):
    """Return the names of the events in the layout's share, in the order of the seed."""
    share = {event.__name__ for event in SHARES[layout]}
    possible = choose_events(layout, seed, len(_POSSIBLE[layout]))
    return [name for name in possible if name.removeprefix("killed_") in share]
