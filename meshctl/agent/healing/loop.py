"""The main loop of the healing agent. While all members are in service, each check is one query to Incus."""

import logging
from collections.abc import Mapping, Sequence

from meshctl.agent import fencing, verdict
from meshctl.agent.system import System

from . import facts, states
from .comeback import Comeback
from .facts import Member, Storage
from .lease import Lease
from .ovn_filter import OvnFilter
from .states import LOCKED, HealingState, Report
from .takeover import BUSY, Takeover
from .watch import Watch

EVERY = 3
GLANCE = 0.25
"""The interval in seconds at which the agent looks for news between two checks."""
ALONE = 20
"""The number of seconds without contact to any other host after which this host stops its instances on Ceph.

The actual delay is longer, because the agent's queries must first time out.
"""

_log = logging.getLogger(__name__)


class Agent:
    """The healing agent of one Incus member.

    `name` and `address` are the member's name and loopback address. `delay` is `incus.healing_delay`, `ovn` lists the
    ports of the OVN databases, and `lan` has the other hosts' addresses outside of the mesh.
    """

    def __init__(
        self, system: System, name: str, address: str, delay: float, *ovn: str, lan: Mapping[str, str] | None = None
    ) -> None:
        self._lan, self._patience = lan or {}, BUSY * max(verdict.SILENCE, delay)
        self._name, self._address, self._system, self._watch = name, address, system, Watch(system)
        self._lease, self._comeback = Lease(system, self._watch, name), Comeback(system, self._watch, address)
        self._takeover = Takeover(system, self._watch, self._lease, delay, self._lan)
        self._ovn_filter, self._alone = OvnFilter(system, ovn), max(ALONE, delay)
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
        members = self._members()
        serving = [one.name for one in members.values() if one.serves]
        absent = [one for one in members.values() if not one.serves and not self._system.host_reserved(one.name)]
        if all(one.online for one in absent) and (members or self._system.operated()):
            self._avoid([])
        if self._name in serving and self.report.state is HealingState.WATCHING and not absent:
            self._takeover.release_lease()
            return False
        storage = self._storage(members)
        self._update_own_host(members.get(self._name), storage)
        if members:
            self._avoid([one.address for one in absent if self._down(one, storage)])
        if self._name not in serving or self._watch.stale():
            return False
        return self._takeover.step(absent, serving, storage, started)

    def _storage(self, members: Mapping[str, Member]) -> Storage:
        try:
            return facts.storage(self._system)
        except OSError:
            if not members:
                self._without_quorum()
            raise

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

    def _without_quorum(self) -> None:
        """Stop this host's instances on Ceph if the host has been isolated for long enough.

        In a two-host cluster the instances keep running. The other host has no quorum either, so it cannot start a
        second copy of them. A host that reaches another in the LAN waits as long as the others wait for it.
        """
        if not self._peers[1:] or self._system.operated() or any(map(self._system.reaches, self._peers)):
            return
        is_due, is_overdue = self._watch.lasted("alone", self._alone), self._watch.lasted("alone", self._patience)
        if not is_due or self.report.state is HealingState.ALONE:
            return
        if is_overdue or not self._system.reaches_any(*self._lan.values()):
            self.report = Report(
                HealingState.ALONE, "the host cannot reach any other host, and has stopped its instances on Ceph"
            )
            self._comeback.release()

    def _update_own_host(self, member: Member | None, storage: Storage) -> None:
        out = storage.record(self._name).out
        if not (member and member.online):
            self._system.ceph({**fencing.record("set", f"{self._name}/alive"), "val": str(self._system.date())})
        if out and storage.fenced(self._address):
            self.report = Report(HealingState.FENCED, "other hosts have taken over this host's instances")
            self._comeback.unfence(self._name)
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
