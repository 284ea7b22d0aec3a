"""Three hosts in a triangle, with the copies of instances that run on them, in simulated time.

Images have no exclusive lock here, so only the blocklist keeps an old copy from writing. The behaviour of Incus
follows cmd/incusd in 6.0.4.
"""

import itertools
import math
from dataclasses import dataclass, field

from meshctl.agent import silencing
from meshctl.agent.instances import marks
from tests.fakes.healing_world import World
from tests.fakes.simulated_time import Scheduler

TICK = 5
"""The interval in seconds at which Incus records heartbeats and Ceph updates its OSD map."""
OFFLINE = 20
"""The default of both `cluster.offline_threshold` in Incus and `osd_heartbeat_grace` in Ceph, in seconds."""
MIGRATION = 15
"""The duration of a live migration, in seconds."""
BEGINNING = 1e6


@dataclass
class Copy:
    """An instance's open disk on one host. It may still hold writes after the processes have been killed."""

    running: bool = True
    superseded: bool = False
    """Whether a newer copy has started on another host."""
    silenced: bool = False


@dataclass(eq=False)
class Host:
    """One machine. `until` holds the time at which each of its faults ends."""

    number: int
    name: str
    address: str
    copies: dict[str, Copy] = field(default_factory=dict)
    until: dict[str, float] = field(default_factory=dict)
    osd_silence: float = 0
    autostart_due: bool = False
    held_down: bool = False
    """Whether Ceph's flag `noup` is set for the host."""
    incus_runs: int = 0
    """A number that changes whenever Incus ends, and with it all its operations."""
    processes: dict[str, object] = field(default_factory=dict)
    files: dict[str, str] = field(default_factory=dict)
    datagrams: dict[str, str] = field(default_factory=dict)

    @property
    def process(self):
        return self.processes["agent"]


class Cluster(World):
    """The world of the healing agents with separate hosts. Each host has a monitor, an OSD and a database voter."""

    def __init__(self):
        super().__init__()
        self.now, self.scheduler, self.events = BEGINNING, Scheduler(self), []
        self.hosts = {f"node{n}": Host(n, f"node{n}", f"10.50.1.{n}") for n in (1, 2, 3)}
        self.cut_until, self.locked_until, self.broken_until = {}, 0, {}
        self.hanging_until, self.sources = {}, []  # `sources` names the source of each live migration.
        self._known_peers, self._peers_expire = {}, 0
        self.given_up = set()  # The IDs of the instances that a returning host has marked as failed since their start.
        self.database.create_function("strftime", 2, lambda _, time: int(self.now if time == "now" else time or 0))
        self.database.create_function("datetime", 2, lambda time, _: time)
        self.database.execute("UPDATE nodes SET heartbeat = ?", [self.now])
        self._add_instances()
        self.scheduler.after(TICK, self._tick)

    def _add_instances(self):
        self.add("mail", "node1")
        self.add("vm2", "node2", vm=True)
        self.add("vm3", "node3", vm=True)
        self.add("pinned", "node3", config={"cluster.evacuate": "stop"})
        self.add("stopped", "node3", running=False)
        self.should_run = sorted(self.running)
        for name in self.should_run:
            self.host_of(name).copies[name] = Copy()

    def note(self, event):
        self.events.append(f"{self.now - BEGINNING:7.1f} s  {event}")

    def assert_one_writer(self):
        """Assert that no disk has two writers, and that Ceph blocks every copy that a newer one has replaced."""
        writers = {}
        for host in self.hosts.values():
            for name, copy in () if self.fenced(host) else host.copies.items():
                if copy.running:
                    assert name not in writers, f"{name} has two writers: {writers[name]} and {host.name}"
                    writers[name] = host.name
                assert not copy.superseded, f"the old copy of {name} on {host.name} can write beside a newer one"

    def suffers(self, host, fault):
        return host.until.get(fault, 0) > self.now

    def awake(self, host):
        return host.until.get("power loss", 0) <= self.now >= host.until.get("freeze", 0)

    def connected(self, one, other):
        """Return whether two hosts reach each other, directly or through the third host."""
        if not (self.awake(one) and self.awake(other)):
            return False
        if one is other or self.cable_works(one, other):
            return True
        (third,) = (host for host in self.hosts.values() if host not in (one, other))
        return self.awake(third) and self.cable_works(one, third) and self.cable_works(other, third)

    def cable_works(self, one, other):
        return self.cut_until.get(frozenset((one.name, other.name)), 0) <= self.now

    def cables(self):
        return list(itertools.combinations(self.hosts, 2))

    def peers(self, host):
        """Return the other hosts that a host reaches. They change only when a fault begins or ends."""
        if self.now >= self._peers_expire:
            hosts = self.hosts.values()
            ends = [*self.cut_until.values(), *(end for one in hosts for end in one.until.values())]
            self._peers_expire = min((end for end in ends if end > self.now), default=math.inf)
            self._known_peers = {a: [b for b in hosts if b is not a and self.connected(a, b)] for a in hosts}
        return self._known_peers[host]

    def reaches_ceph(self, host):
        return bool(self.peers(host))

    def incus_answers(self, host):
        """Return whether the host's Incus runs and belongs to a majority of the database's voters."""
        stopped = "Incus outage"
        return not self.suffers(host, stopped) and any(not self.suffers(one, stopped) for one in self.peers(host))

    def fenced(self, host):
        return f"{host.address}:0/0" in self.blocklist

    def evacuated(self, host):
        return self._one("SELECT state FROM nodes WHERE id = ?", host.number) != 0

    def offline(self, host):
        return self.now - self._one("SELECT heartbeat FROM nodes WHERE id = ?", host.number) >= OFFLINE

    def id_of(self, name):
        return self._one("SELECT id FROM instances WHERE name = ?", name)

    def host_of(self, name):
        return self.hosts[self._one("SELECT 'node' || node_id FROM instances WHERE name = ?", name)]

    def runs(self, host, name):
        return name in host.copies and host.copies[name].running

    def setting(self, name, key):
        query = "SELECT MAX(value) FROM instances_config JOIN instances ON id = instance_id WHERE name = ? AND key = ?"
        return self._one(query, name, key)

    def osds(self):
        return [
            {"osd": one.number - 1, "up": one.osd_silence <= OFFLINE, "in": 1, "public_addr": f"{one.address}:6800/1"}
            for one in self.hosts.values()
        ]

    def ceph(self, *commands):
        """Answer the commands of the route watch too."""
        answers = []
        for command in commands:
            self._change_osds(command)
            (answer,) = super().ceph(command) if command["prefix"] != "osd tree" else [self._tree()]
            answers.append(answer)
        return answers

    def _change_osds(self, command):
        for number in command.get("ids", ()):
            self.hosts[f"node{int(number) + 1}"].osd_silence = OFFLINE + 1
        for name in command.get("who", ()):
            self.hosts[name].held_down = command["prefix"] == "osd set-group"

    def _tree(self):
        hosts = [{"id": -n, "name": f"node{n}", "type": "host", "children": [n - 1]} for n in (1, 2, 3)]
        states = {one["osd"]: "up" if one["up"] else "down" for one in self.osds()}
        osds = ({"id": n, "name": f"osd.{n}", "type": "osd", "status": states[n], "reweight": 1} for n in states)
        return {"nodes": [*hosts, *osds]}

    def _tick(self):
        self.scheduler.after(TICK, self._tick)
        quorum = [host for host in self.hosts.values() if self.reaches_ceph(host)]
        for host in self.hosts.values() if quorum else ():
            heard = host in quorum and not self.suffers(host, "OSD outage") and not host.held_down
            host.osd_silence = 0 if heard else host.osd_silence + TICK
        for host in filter(self.incus_answers, quorum):
            self.database.execute("UPDATE nodes SET heartbeat = ? WHERE id = ?", [self.now, host.number])
            if host.autostart_due and not self.fenced(host):  # Incus retries a pool that was unavailable.
                host.autostart_due = False
                self._autostart(host)

    def _autostart(self, host):
        for name in () if self.evacuated(host) else self._interrupted(host):
            self.note(f"Incus on {host.name} starts {name} by itself")
            self._open_disk(host, name)

    def _interrupted(self, host):
        recorded = (name for name in self.on(host.name) if self.setting(name, marks.POWER) == "RUNNING")
        return [name for name in recorded if not self.runs(host, name)]

    def _open_disk(self, host, name):
        for other in self.hosts.values():
            if other is not host and name in other.copies:
                other.copies[name].superseded = True
        self.given_up.discard(self.id_of(name))
        host.copies.setdefault(name, Copy()).running = True
        self.configure(name, {marks.POWER: "RUNNING"})
        self.record_start(name)
        self.assert_one_writer()

    def forward(self, source, target):
        """Return the host that handles a request, or raise the error of a member that cannot be reached."""
        if not (self.connected(source, target) and self.incus_answers(target)):
            raise OSError(f"Incus: unable to connect to {target.name}")
        return target

    def start_instance(self, source, name):
        host = self.forward(source, self.host_of(name))
        if self.evacuated(host):
            raise OSError("Incus: Cluster member is evacuated")
        if self.runs(host, name):
            raise OSError("Incus: The instance is already running")
        if self.fenced(host) or self.broken_until.get(name, 0) > self.now:
            raise OSError(f"Incus: {name} failed to start")
        self._open_disk(host, name)

    def begin_slow_start(self, source, name, seconds):
        """Return the operation of a start that hangs. It ends on its host, wherever the instance is by then."""
        host, operation = self.forward(source, self.host_of(name)), {"err": "Incus: the start has not ended"}
        if self.evacuated(host):
            raise OSError("Incus: Cluster member is evacuated")
        daemon = host.incus_runs

        def finish():
            if host.incus_runs == daemon and self.reaches_ceph(host) and not self.fenced(host):
                self.note(f"{name} has started late on {host.name}")
                operation["err"] = ""
                self._open_disk(host, name)

        self.scheduler.after(seconds, finish)
        return operation

    def _ends_of_move(self, source, name, target):
        old, new = self.host_of(name), self.forward(source, self.hosts[target])
        if new is old or self.offline(new):
            raise OSError("Incus: the target is offline, or is the instance's current member")
        return old, new

    def move_instance(self, source, name, target):
        """Move a stopped instance. If its member is offline, Incus changes only the database, whatever runs there."""
        old, new = self._ends_of_move(source, name, target)
        if not self.offline(old) and self.runs(self.forward(source, old), name):
            raise OSError("Incus: Instance must be stopped to be moved statelessly")
        self.database.execute("UPDATE instances SET node_id = ? WHERE name = ?", [new.number, name])

    def begin_migration(self, source, name, target):
        """Return the operation of a live migration. Without a source that is online, Incus makes an ordinary move."""
        (old, new), operation = self._ends_of_move(source, name, target), {"err": ""}
        if self.offline(old) or not self.runs(self.forward(source, old), name):
            self.move_instance(source, name, target)
        else:
            self.sources.append(old.name)
            self.scheduler.after(MIGRATION, lambda: self._finish_migration(name, old, new, operation))
        return operation

    def _finish_migration(self, name, old, new, operation):
        self.sources.remove(old.name)
        able = all(self.incus_answers(host) and not self.fenced(host) for host in (old, new))
        if not (able and self.runs(old, name) and self.host_of(name) is old):
            operation["err"] = "Incus: the migration failed"
            return
        self.note(f"{name} has migrated to {new.name}")
        self.database.execute("UPDATE instances SET node_id = ? WHERE name = ?", [new.number, name])
        del old.copies[name]
        self._open_disk(new, name)

    def restore_member(self, host):
        """Return a member to service. Incus evacuates it again if one of its instances does not start."""
        self.database.execute("UPDATE nodes SET state = 0 WHERE id = ?", [host.number])
        try:
            for name in self._interrupted(host):
                self.start_instance(host, name)
        except OSError:
            self.database.execute("UPDATE nodes SET state = 2 WHERE id = ?", [host.number])
            raise

    def set_silenced(self, host, *, silenced):
        """Do what `silencing.silence` and `silencing.resume` do."""
        for copy in host.copies.values():
            copy.silenced = silenced
        if silenced:
            host.files[silencing.RECORD] = ""
        else:
            del host.files[silencing.RECORD]

    def address_owners(self, name):
        """Return the hosts on which a copy of an instance answers in the LAN."""
        hosts = (host for host in self.hosts.values() if self.runs(host, name) and not host.copies[name].silenced)
        return [host.name for host in hosts if not self.suffers(host, "LAN outage")]

    def release_disks(self, host):
        """Do what `release.main` does. The kernel closes a disk only when Ceph has answered."""
        for copy in host.copies.values():
            copy.running = False
        self.begin_fault(host, "Incus outage", 10)
        self.close_disks(host, list(host.copies))

    def close_disks(self, host, names):
        if names and (self.suffers(host, "stuck disk") or not self.reaches_ceph(host)):
            raise OSError("disks on Ceph are still open")
        for name in names:
            del host.copies[name]

    def kill_stray(self, host, name):
        if self.runs(host, name):
            self.note(f"{host.name}: kill the stray {name}")
            assert self.host_of(name) is not host, f"{name} was killed as a stray on its own host"
            host.copies[name].running = False

    def begin_fault(self, host, fault, seconds):
        host.until[fault] = max(host.until.get(fault, 0), self.now + seconds)
        host.incus_runs += fault == "Incus outage"
        host.autostart_due |= fault == "Incus outage"
        self._peers_expire = 0

    def cut(self, cable, seconds):
        ends = frozenset(cable)
        self.cut_until[ends] = max(self.cut_until.get(ends, 0), self.now + seconds)
        self._peers_expire = 0
