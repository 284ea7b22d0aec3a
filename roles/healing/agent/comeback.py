"""This host is cut off, or was: end what has its disks on Ceph, leave the fence, and take the instances back."""

import logging
from dataclasses import replace

from meshctl.services.onhost import Daemons

from . import facts
from .facts import NORMAL, Member, Record, Storage, blocklist
from .instances import inventory
from .watch import Watch

STRAYS = "/usr/local/lib/meshctl/strays"

WELL = 30
"""Seconds for which all layers must be well before instances return."""

_log = logging.getLogger(__name__)


class Comeback:
    """What an agent does for its own host."""

    def __init__(self, daemons: Daemons, watch: Watch, address: str) -> None:
        self._daemons, self._watch, self._address = daemons, watch, address
        self._failures: list[str] = []
        self.releasing = False
        """Disks may refuse to be closed until Ceph answers again."""

    def release(self) -> None:
        """End all instances that use Ceph, and close their disks. Incus starts again those that stay here."""
        self.releasing = True
        for line in self._daemons.run(STRAYS, "--on-ceph", seconds=300).splitlines():
            _log.warning("%s", line)
        self.releasing = False

    def unfence(self, name: str) -> None:
        """Only when nothing here can write to a disk that was taken over."""
        self._failures.clear()
        self.release()
        if not facts.storage(self._daemons).record(name).out:
            raise OSError("an operator has removed this host meanwhile")
        self._daemons.ceph(blocklist("rm", self._address))
        _log.warning("no disk on Ceph is open here any more: the fence is lifted")
        self._restart_clients()

    def _restart_clients(self) -> None:
        """Ceph's daemons that were refused, too. Their units give up after three starts in half an hour."""
        listing = ("systemctl", "list-units", "--plain", "--no-legend", "--state=active,activating,failed")
        told = self._daemons.run(*listing, "ceph-mgr@*", "ceph-mds@*", "ceph-radosgw@*")
        if units := [line.split()[0] for line in told.splitlines()]:
            self._daemons.run("systemctl", "reset-failed", *units)
            self._daemons.run("systemctl", "restart", "--no-block", *units)

    def restore(self, member: Member, storage: Storage) -> tuple[str, str]:
        """When the time has come. Returns how the host is, and why."""
        record = storage.record(member.name)
        if record.flaps and member.state != NORMAL:
            return "flapping", f"it was lost {len(record.losses)} times within a day"
        if fault := self._fault(member, storage):
            return "returning", fault
        if not self._watch.lasted("well", WELL * 4 ** len(self._failures)):
            return "returning", self._failures[-1] if self._failures else "all layers are well, but not for long yet"
        if member.state != NORMAL:
            self._daemons.ceph(replace(record, starting=()).keeping(member.name))
            self._take_back(member)
        self._daemons.ceph(Record(losses=() if record.flaps else record.losses).keeping(member.name))
        _log.warning("%s is restored, and has its instances again", member.name)
        return "watching", ""

    def _take_back(self, member: Member) -> None:
        """Incus leaves an instance stopped whose move has failed, also at the next attempt."""
        running = [one for one in inventory(self._daemons).instances if one.ran]
        try:
            self._daemons.incus("POST", f"/1.0/cluster/members/{member.name}/state", {"action": "restore"})
        except OSError as failure:
            self._failures.append(str(failure))
            for one in (one for one in running if one.config.get("volatile.evacuate.origin") == member.name):
                try:
                    one.start(self._daemons)
                except OSError as error:
                    _log.warning("%s does not start again: %s", one, error)
            raise

    def _fault(self, member: Member, storage: Storage) -> str:
        if not member.online:
            return "the other members of Incus don't hear it"
        if down := [f"osd.{osd['osd']}" for osd in storage.osds(self._address) if osd["in"] and not osd["up"]]:
            return f"down: {', '.join(down)}"
        status, monmap = self._daemons.ceph(*({"prefix": word, "format": "json"} for word in ("status", "mon dump")))
        if member.name in {mon["name"] for mon in monmap["mons"]} - set(status["quorum_names"]):
            return "its monitor is not in the quorum"
        if any("active" not in group["state_name"].split("+") for group in status["pgmap"]["pgs_by_state"]):
            return "some of Ceph's placement groups are not active"
        if self._daemons.run("ovn-appctl", "-T5", "-t", "ovn-controller", "connection-status").strip() != "connected":
            return "ovn-controller has no southbound database"
        return ""
