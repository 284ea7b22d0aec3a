"""The main loop of the healing agent. While all members are in service, each check is one query to Incus."""

import logging
import threading
from collections.abc import Mapping, Sequence

from meshctl.agent import fencing, silencing, verdict
from meshctl.agent.system import System

from . import facts, states
from .comeback import Comeback
from .cut_off import CutOffInstances
from .facts import Member, Storage
from .isolation import Isolation
from .lease import Lease
from .ovn_filter import OvnFilter
from .states import LOCKED, HealingState, Report
from .takeover import Takeover
from .watch import Watch

EVERY = 3
GLANCE = 0.25
"""The interval in seconds at which the agent looks for news between two checks."""

_log = logging.getLogger(__name__)


class Agent:
    """The healing agent of one Incus member.

    `name` and `address` are the member's name and loopback address. `delay` is `incus.healing_delay`, `ovn` lists the
    ports of the OVN databases, and `lan` has the other hosts' addresses outside of the mesh.
    """

    def __init__(
        self, system: System, name: str, address: str, delay: float, *ovn: str, lan: Mapping[str, str] | None = None
    ) -> None:
        lan = lan or {}
        self._name, self._address, self._system, self._watch = name, address, system, Watch(system)
        self._lease, self._comeback = Lease(system, self._watch, name), Comeback(system, self._watch, address)
        self._takeover = Takeover(system, self._watch, self._lease, delay, lan)
        self._isolation = Isolation(system, self._watch, address, delay, lan.values())
        self._ovn_filter = OvnFilter(system, ovn)
        self._peers: list[str] = []
        self._verdict = ""
        self.report = Report(HealingState.STARTING)

    def has_news(self) -> bool:
        """Return whether the route watch or the start of an instance calls for a check before the usual time."""
        return verdict.latest(self._system) != self._verdict or self._takeover.restarts.starts.have_progressed()

    def check_cluster(self) -> bool:
        """Check the cluster once, take the next step, and return whether to check again immediately.

        Raises OSError if a step fails.
        """
        self._watch.next_check()
        self._verdict, started = verdict.latest(self._system), self._takeover.restarts.collect_started()
        if self._isolation.has_silenced:
            self._isolation.close_stalled_connections(self._peers)
            facts.storage(self._system)  # While this fails, waiting for Incus would only delay the end of the silence.
        members = self._members()
        if not members:
            self._silence_if_alone()
        serving = [one.name for one in members.values() if one.serves]
        absent = [one for one in members.values() if not one.serves and not self._system.host_reserved(one.name)]
        if all(one.online for one in absent) and (members or self._system.operated()):
            self._avoid([])
        is_settled = self.report.state is HealingState.WATCHING and not silencing.is_active(self._system)
        if self._name in serving and is_settled and not absent:
            self._takeover.release_lease()
            return False
        storage = facts.storage(self._system)
        self._update_own_host(members.get(self._name), storage)
        if members:
            self._avoid([one.address for one in absent if self._down(one, storage)])
        if self._name not in serving or self._watch.stale():
            return False
        return self._takeover.step(absent, serving, storage, started)

    def _down(self, member: Member, storage: Storage) -> bool:
        """Return whether a member appears to be down. This test succeeds a few seconds before a takeover can begin."""
        signs = member.online or self._system.date() - storage.last_alive(member.name) < member.threshold
        return not (signs or member.name == self._name or any(osd["up"] for osd in storage.osds(member)))

    def _avoid(self, addresses: Sequence[str]) -> None:
        """Block OVN connections to the given addresses.

        If the connections cannot be blocked, the error is only logged, because instances may be able to start anyway.
        """
        try:
            self._ovn_filter.avoid(addresses)
        except OSError as error:
            _log.warning("could not block OVN connections to a failed host, so Incus may hang: %s", error)

    def _members(self) -> Mapping[str, Member]:
        """Return the Incus members by name, or an empty mapping if Incus does not respond."""
        try:
            members = facts.members(self._system)
        except OSError as error:
            if self.report.state is HealingState.STARTING:
                self.report = Report(HealingState.STARTING, str(error))
            return {}
        self._peers = [one.address.strip("[]") for one in members.values() if one.name != self._name]
        self._takeover.met |= {one.name for one in members.values() if one.online}
        return members

    def _silence_if_alone(self) -> None:
        if self._isolation.has_silenced or not self._isolation.may_be_taken_over(self._peers):
            return
        self._takeover.met.clear()  # The ports of a switch that has rebooted do not all return at the same time.
        self.report = Report(HealingState.ALONE, "the host reaches no other host, and silences its instances on Ceph")
        self._isolation.silence()

    def _update_own_host(self, member: Member | None, storage: Storage) -> None:
        out = storage.record(self._name).out
        if not (member and member.online):
            self._system.ceph({**fencing.record("set", f"{self._name}/alive"), "val": str(self._system.date())})
        self._isolation.resume_if_safe(self._name, member, storage)
        if out and storage.fenced(self._address):
            self.report = Report(HealingState.FENCED, "other hosts have taken over this host's instances")
            self._comeback.unfence(self._name)
            self._isolation.end_silence()
            self.report = Report(HealingState.RETURNING, "Incus is starting")
        elif self._comeback.releasing:
            if not self._system.operated():  # `recover` may be changing Incus
                self._comeback.release()
        elif member and not out:
            self.report = Report(HealingState.WATCHING)
        elif member and self._system.operated():
            self.report = Report(HealingState.RETURNING, LOCKED)
        elif member:
            self.report = self._comeback.restore(member, storage)


def main(system: System, name: str, address: str, delay: str, *arguments: str) -> None:
    """Run the agent until the service is stopped, and publish each change of its state.

    The further arguments are the ports of the OVN databases, and `HOST=ADDRESS` for each other host in the LAN.
    """
    ovn = [one for one in arguments if "=" not in one]
    lan = dict(one.split("=") for one in arguments if "=" in one)
    agent, last = Agent(system, name, address, float(delay), *ovn, lan=lan), ""
    cut_off = CutOffInstances(system, name, Comeback(system, Watch(system), address).take_back_machines)
    threading.Thread(target=cut_off.watch, daemon=True).start()
    while True:
        try:
            busy, failure = agent.check_cluster(), ""
        except OSError as error:
            busy, failure = False, str(error)
        status = str(Report(agent.report.state, failure or agent.report.reason))
        if status != last:
            _log.warning("%s", last := status)
            system.path(f"{states.FILE}.new").write_text(f"{status}\n")
            system.path(f"{states.FILE}.new").replace(system.path(states.FILE))
        due = system.monotonic() + (0 if busy else EVERY)
        while system.monotonic() < due and not agent.has_news():
            system.sleep(GLANCE)
