"""Recover the local host after an outage during which other hosts took over its instances.

The agent stops the local instances that use Ceph, removes the host from Ceph's blocklist, and returns the host to
service.
"""

import logging
from collections import Counter
from contextlib import suppress
from typing import Any

from meshctl.agent import database, fencing
from meshctl.agent.database import NORMAL
from meshctl.agent.instances import marks, mobility, moving, placement, processors, readiness, starts
from meshctl.agent.instances.inventory import Instance, Inventory
from meshctl.agent.system import System

from . import facts
from .facts import DAY, HealingRecord, Member, Storage
from .states import HealingState, Report
from .watch import Watch

HEALTHY_SECONDS = 30
"""The number of seconds for which Incus, Ceph and OVN must be healthy on this host before its instances return."""
TENANT_ROUNDS = 10
"""The rounds of starts after which the return no longer waits for a tenant, who can keep setting the mark."""

_log = logging.getLogger(__name__)


class Comeback:
    """The steps with which the agent returns its own host to service."""

    def __init__(self, system: System, watch: Watch, address: str) -> None:
        self._system, self._watch, self._address = system, watch, address
        self._failures: list[str] = []
        self._tenant_rounds: Counter[str] = Counter()
        self._running_since = system.monotonic()
        self.releasing = False
        """Whether the agent has yet to finish closing this host's Ceph disks, which can fail while Ceph is down."""

    def release(self) -> None:
        """Stop all instances that use Ceph, and close their disks.

        Incus later restarts the instances that still belong to this host.
        """
        self.releasing = True
        for line in self._system.run_program("release", seconds=300).splitlines():
            _log.warning("%s", line)
        self.releasing = False

    def unfence(self, name: str) -> None:
        """Remove this host from Ceph's blocklist, once it can no longer write to disks that other hosts took over."""
        self._failures.clear()
        self._tenant_rounds.clear()
        self._running_since = self._system.monotonic()
        self.release()
        if not facts.storage(self._system).record(name).out:
            raise OSError("an operator has removed this host meanwhile")
        self._system.ceph(fencing.blocklist("rm", fencing.whole_host(self._address)))
        _log.warning("this host has closed all its disks on Ceph, so it was removed from Ceph's blocklist")
        self._restart_clients()

    def _restart_clients(self) -> None:
        """Restart the local Ceph daemons whose connections were rejected while this host was blocklisted.

        `systemctl reset-failed` runs first, because systemd allows these units only three starts in half an hour.
        """
        listing = ("systemctl", "list-units", "--plain", "--no-legend", "--state=active,activating,failed")
        output = self._system.run(*listing, "ceph-mgr@*", "ceph-mds@*", "ceph-radosgw@*")
        if units := [line.split()[0] for line in output.splitlines()]:
            self._system.run("systemctl", "reset-failed", *units)
            self._system.run("systemctl", "restart", "--no-block", *units)

    def restore(self, member: Member, storage: Storage) -> Report:
        """Return the host to service once it has been healthy for long enough.

        The result is the agent's new state and the reason for it.
        """
        record = storage.record(member.name)
        if record.flaps and member.state != NORMAL and self._system.monotonic() - self._running_since < DAY:
            return Report(HealingState.FLAPPING, f"the host was lost {len(record.losses)} times within a day")
        if self._start_osd_machines(member, storage):
            return Report(HealingState.RETURNING, "the virtual machines of its OSDs are starting")
        if fault := self._fault(member, storage):
            return Report(HealingState.RETURNING, fault)
        if not self._watch.lasted("well", HEALTHY_SECONDS * 4 ** len(self._failures)):
            healthy = "Incus, Ceph and OVN are healthy; waiting to confirm that they stay healthy"
            return Report(HealingState.RETURNING, self._failures[-1] if self._failures else healthy)
        if member.state != NORMAL:
            self._resume(member)
        if waiting := self._start_waiting(member.name, record):
            return Report(HealingState.RETURNING, f"waiting to start {', '.join(map(str, waiting))}")
        self.take_back_machines(member.name)
        self._close_record(member.name, record)
        _log.warning("%s is restored; instances that cannot move live stay where they are", member.name)
        return Report(HealingState.WATCHING)

    def _start_osd_machines(self, member: Member, storage: Storage) -> bool:
        """Start the stopped virtual machines that run the host's OSDs, and return whether there were any.

        Incus starts nothing on an evacuated member, so the member returns to service first. That must not depend on
        Ceph's data, which may be unavailable without these OSDs.
        """
        if not member.online or all(osd["up"] or member.runs_itself(osd) for osd in storage.osds(member)):
            return False
        own = moving.read_inventory(self._system).on(member.name)
        stopped = [one for one in own if one.runs_an_osd and one.should_run and moving.is_stopped(self._system, one)]
        if stopped and member.state != NORMAL:
            (status,) = self._system.ceph({"prefix": "status", "format": "json"})
            self._resume(member, prove_mapping=_all_active(status))
        for one in stopped:
            moving.start_or_mark(self._system, one)
        return bool(stopped)

    def _resume(self, member: Member, *, prove_mapping: bool = True) -> None:
        """Put the member back into service, without starting or moving an instance."""
        try:
            if prove_mapping:
                moving.prove_mapping(self._system)
            self._system.sql(*database.claim(member.name))
            self._system.incus("POST", f"/1.0/cluster/members/{member.name}/state", {"action": "restore"})
        except OSError as failure:
            self._failures.append(str(failure))
            raise

    def _close_record(self, name: str, record: HealingRecord) -> None:
        """Record that the host is back in service, unless it was lost again while its instances started or moved."""
        read_at = self._system.monotonic()
        storage, member = facts.storage(self._system), facts.members(self._system).get(name)
        if storage.record(name) != record or storage.fenced(self._address) or not member or member.state != NORMAL:
            raise OSError("the host's state changed while it returned to service")
        self._watch.require_fresh_state(read_at)
        self._system.ceph(HealingRecord(losses=() if record.flaps else record.losses).store_command(name))

    def _start_waiting(self, name: str, record: HealingRecord) -> list[Instance]:
        """Start the instances that the takeover left stopped, and return those that need another attempt.

        An instance that fails to start is recorded for `meshctl doctor`, and is not tried again. An instance on an
        evacuated host keeps its mark, and starts when that host is restored.
        """
        found = moving.read_inventory(self._system)
        for one in found.instances:
            if one.id in record.starting:
                self._system.sql(database.set_key(one.id, marks.START, marks.PENDING))
        reachable = [one for one in self._pending(name, record) if found.members[one.member].online]
        self._tenant_rounds.update({one.tenant for one in reachable if one.restricted})
        for instance, error in starts.start_all(self._system, reachable, moving.start_or_mark):
            _log.warning("%s failed to restart: %s", instance, error)
        return [one for one in self._pending(name, record) if self._tenant_rounds[one.tenant] < TENANT_ROUNDS]

    def _pending(self, name: str, record: HealingRecord) -> list[Instance]:
        """Return the instances of this host, here or on another host in service, that are marked to be started."""
        found = moving.read_inventory(self._system)
        own = (
            one
            for one in found.instances
            if one.member == name or (one.id in record.starting and found.members[one.member].in_service)
        )
        return [one for one in own if one.config.get(marks.START) == marks.PENDING]

    def take_back_machines(self, name: str) -> None:
        """Live-migrate this host's virtual machines back to it.

        Instances that cannot migrate live stay where they are, because moving them would cause a second outage.
        """
        tried: set[int] = set()
        while not self._system.operated():
            read_at, inventory = self._system.monotonic(), moving.read_inventory(self._system)
            one = next(
                (one for one in inventory.instances if one.id not in tried and _should_move_back(one, inventory, name)),
                None,
            )
            if one is None:
                return
            tried.add(one.id)
            try:
                self._migrate_back(one, name, read_at)
            except OSError as error:
                _log.warning("%s stays on %s, because its live migration failed: %s", one, one.member, error)
                with suppress(OSError):  # its host's Incus may be restarting to cancel the migration
                    moving.start(self._system, one)

    def _migrate_back(self, one: Instance, name: str, read_at: float) -> None:
        """Live-migrate a virtual machine to this host, provided that the Incus daemon on its current host answers.

        If the source is offline, Incus changes only its database and reports success, while the machine keeps running.
        """
        if moving.is_stopped(self._system, one):
            raise OSError("it is not running")
        self._watch.require_fresh_state(read_at)
        moving.move(self._system, one, name, live=True)

    def _fault(self, member: Member, storage: Storage) -> str:
        if not member.online:
            return "the other Incus members receive no heartbeat from this host"
        if down := [f"osd.{osd['osd']}" for osd in storage.osds(member) if osd["in"] and not osd["up"]]:
            return f"OSDs are down: {', '.join(down)}"
        status, monmap = self._system.ceph(*({"prefix": word, "format": "json"} for word in ("status", "mon dump")))
        if member.name in {mon["name"] for mon in monmap["mons"]} - set(status["quorum_names"]):
            return "the host's monitor is not in the quorum"
        if not _all_active(status):
            return "some of Ceph's placement groups are not active"
        return readiness.ovn_controller_fault(self._system)


def _all_active(status: dict[str, Any]) -> bool:
    return all("active" in group["state_name"].split("+") for group in status["pgmap"]["pgs_by_state"])


def _should_move_back(one: Instance, found: Inventory, name: str) -> bool:
    if not (one.running and one.origin == name and name in placement.candidates(one, found)):
        return False
    if not found.members[one.member].online:
        return False
    stays = one.backup or mobility.bound_because(one, found) or mobility.restarts_because(one, found)
    welcome = placement.fits(one, found, name) and not found.neighbours_to_avoid(one, name)
    return welcome and not stays and not processors.migration_obstacle(one, found, name)
