"""Decide when a host that reaches no other host silences its instances on Ceph, and when they may continue.

Such a host cannot tell whether its cables or the switch have failed. It kills nothing until it has seen its fence.
"""

import logging
from collections.abc import Collection

from meshctl.agent import silencing
from meshctl.agent.system import System
from meshctl.agent.verdict import SILENCE

from .facts import Member, Storage
from .takeover import BUSY
from .watch import Watch

LEAD = 40
"""The seconds by which the silence precedes the earliest takeover. The agent's queries must first time out."""

_log = logging.getLogger(__name__)


class Isolation:
    """The isolation of the host at `address`. `lan` has the other hosts' addresses outside of the mesh."""

    def __init__(self, system: System, watch: Watch, address: str, delay: float, lan: Collection[str]) -> None:
        self._system, self._watch, self._address, self._lan = system, watch, address, lan
        self._unheard = max(0, delay - LEAD)
        self._heard_in_lan = BUSY * max(SILENCE, delay) - LEAD
        self.has_silenced = False
        """Whether this agent has silenced the instances completely. An earlier agent may have begun that too."""

    def may_be_taken_over(self, peers: Collection[str]) -> bool:
        """Return whether this host has reached none of its peers for so long that they may soon take it over.

        A single peer has no quorum for that. The others wait longer for a host that answers in the LAN.
        """
        if len(peers) <= 1 or self._system.operated() or self._system.reaches_any(*peers):
            return False
        is_due, is_overdue = self._watch.lasted("alone", self._unheard), self._watch.lasted("alone", self._heard_in_lan)
        return is_overdue or (is_due and not self._system.reaches_any(*self._lan))

    def silence(self) -> None:
        self._system.run_program("silence", seconds=60)
        self.has_silenced = True
        _log.warning("this host reaches no other host, and has cut its instances on Ceph off from the network")

    def close_stalled_connections(self, peers: Collection[str]) -> None:
        """Close the TCP connections to the peers while none of them answers, so that the clients connect anew.

        TCP repeats a segment only every two minutes after a long outage. CephFS evicts a client that is so late.
        """
        if self._system.reaches_any(*peers):
            return
        for peer in peers:
            self._system.run("ss", "--kill", "--tcp", "--numeric", "dst", f"[{peer}]")

    def resume_if_safe(self, name: str, member: Member | None, storage: Storage) -> None:
        """Let silenced instances continue unless a takeover has begun. A member that is online is fenced no longer."""
        if not silencing.is_active(self._system) or storage.fenced(self._address):
            return
        if storage.record(name).out and not (member and member.online):
            return
        self._watch.require_fresh_state()
        self.end_silence()
        _log.warning("this host reaches Ceph again, and its instances are no longer cut off from the network")

    def end_silence(self) -> None:
        self.has_silenced = False
        if silencing.is_active(self._system):
            self._system.run_program("resume", seconds=60)
