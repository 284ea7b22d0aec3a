"""Migrate a virtual machine with 2 GiB in use, in turns with meshctl's limit and with QEMU's own.

python -m tests.bench.migration
"""

import time
from functools import partial

from tests.bench.bench import alternating, fresh_lab, row, table
from tests.lab.guests import Guest, wait_for
from tests.lab.instances.qemu_monitor import QEMUS_LIMIT, ask_qemu, migration_limit, monitor_option

FILL = (
    "mkdir /full && mount -t tmpfs -o size=2100M full /full && head -c 16777216 /dev/urandom >/seed && "
    "for n in $(seq 128); do cat /seed; done >/full/data && echo filled >/previous"
)
"""The guest's command that fills 2 GiB with pages that are not empty, and reports that in its state."""


def filled_machine(lab):
    guest = Guest.launch(lab, "big", f"-c limits.memory=2560MiB {monitor_option('big')} --target node1")
    guest.state()
    typed = f"(sleep 2; echo; cat; sleep 2) | timeout 10 script -qc 'incus console {guest.name}' /dev/null"
    lab.there("node1", typed, given=f"{FILL}\n")
    wait_for("the guest's memory to fill", lambda: guest.state().previous_boot == "filled", 600)
    return guest


def seconds_to_move(guest, limit):
    """Move the machine to the other host. Without a `limit`, its QEMU keeps the one that the profile has given it."""
    lab, source = guest.lab, guest.host()
    if limit:
        ask_qemu(lab, source, guest.name, "migrate-set-parameters", {"max-bandwidth": limit})
    print(f"QEMU's limit is {migration_limit(lab, source, guest.name) >> 20} MiB/s")
    before, began = guest.state(), time.monotonic()
    lab.ssh(source, f"incus move -q {guest.name} --target {'node2' if source == 'node1' else 'node1'}")
    seconds = time.monotonic() - began
    guest.assert_kept_running(before)
    return seconds


def measure(lab):
    ours, stock = alternating(partial(seconds_to_move, filled_machine(lab)), (None,), (QEMUS_LIMIT,))
    print(table([row("live migration / with QEMU's own limit", ours, stock)]))


if __name__ == "__main__":
    with fresh_lab("migration") as made:
        made.bootstrap()
        measure(made)
