"""A process of the agent on one host of the simulated cluster, and its calls to the daemons."""

import re
from functools import partial
from urllib.parse import parse_qs, urlsplit

from meshctl.agent import database
from meshctl.agent.instances import marks
from meshctl.agent.system import ANSWER, OPERATION
from tests.fakes.healing_cluster import MIGRATION
from tests.fakes.healing_files import HostPath
from tests.fakes.simulated_time import Ended
from tests.fakes.system import SimulatedSystem

RESTART = 5
"""`RestartSec` of the agent's unit."""


class Process(SimulatedSystem):
    """The `System` of one service. A subclass has `prepare`, and `iterate`, which returns the seconds to sleep.

    `faults` decides how each call goes (`mishap`), and may begin a fault after it (`after_call`).
    """

    service = ""
    returning = False

    def __init__(self, cluster, host, faults, delay):
        super().__init__()
        self._cluster, self._host, self._faults, self._freeze = cluster, host, faults, f"{self.service} freeze"
        host.processes[self.service], host.until[self._freeze] = self, 0
        self.prepare()
        cluster.scheduler.after(delay, self._step)

    def _step(self):
        self._await_processor()
        self._cluster.scheduler.after(self.iterate(), self._step)

    def _start_thread(self, work):
        self._cluster.scheduler.after(0, lambda: (self._await_processor(), work()))

    def _pause(self):
        return max(self._host.until.get("freeze", 0), self._host.until[self._freeze]) - self._cluster.now

    def _await_processor(self):
        while self._host.processes[self.service] is self and self._pause() > 0:
            self._cluster.scheduler.sleep(max(self._pause(), 0.001))
        if self._host.processes[self.service] is not self:
            raise Ended

    def path(self, name):
        return HostPath(self._cluster, self._host, name)

    def sleep(self, seconds):
        self._cluster.scheduler.sleep(seconds)
        self._await_processor()

    def _call(self, daemon, action, *, change="", takes=0, timeout=ANSWER):
        """Make one call. `change` describes its effect, if it has one.

        A call takes effect within seconds or never, but its answer can be late, and a freeze delays it for any time.
        """
        cluster, began = self._cluster, self._cluster.now
        mishap, delay = self._faults.mishap(self._host, daemon, timeout)
        if takes:
            self.sleep(takes)
        if mishap == "hangs" or cluster.now - began > ANSWER or not self._answers(daemon):
            self.sleep(max(0, min(timeout, 60) - (cluster.now - began)))
            mishap = "times out"
        outcome = mishap
        try:
            result = None if mishap in {"fails", "times out"} else action()
        except OSError as error:
            outcome = str(error)
        self._finish_call(change, outcome)
        if delay:
            self.sleep(delay)
        if outcome:
            raise OSError(f"{daemon}: {outcome}")
        return result

    def _finish_call(self, change, outcome):
        if change:
            self._cluster.note(f"{self._host.name}: {change}" + f" ({outcome})" * bool(outcome))
            self._cluster.assert_one_writer()
        self._faults.after_call(self._host, change)
        self._await_processor()

    def _answers(self, daemon):
        if daemon == "Incus":
            return self._cluster.incus_answers(self._host)
        return daemon != "Ceph" or self._cluster.reaches_ceph(self._host)

    def reservations(self):
        """Return the reservations of the run that holds this host's lock, which a host that is cut off gives up."""
        locked = self._cluster.locked_until > self._cluster.now and self._cluster.reaches_ceph(self._host)
        return self._cluster.reserving if locked else ()

    @property
    def now(self):
        return self._cluster.now

    def sql(self, *statements):
        if all(one.startswith("SELECT") for one in statements):
            return self._call("Incus", lambda: self._cluster.sql(*statements))
        return [self._write_sql(one) for one in statements]  # Each statement has a transaction of its own.

    def _write_sql(self, statement):
        def write():
            if database.literal(marks.FAILED) in statement and self.returning:
                self._cluster.given_up.add(int(re.search(r"VALUES \((\d+)", statement)[1]))
            return self._cluster.sql(statement)[0]

        return self._call("Incus", write, change="" if "nodes_config" in statement else _readable(statement))

    def ceph(self, *commands):
        first = commands[0]
        words = [first.get(key) for key in ("prefix", "blocklistop", "addr", "key", "val")] + first.get("ids", [])
        changes = "addr" in first or "ids" in first or ("val" in first and first["key"].count("/") == 2)
        change = " ".join(filter(None, words)) if changes else ""
        answers = self._call("Ceph", lambda: self._cluster.ceph(*commands), change=change)
        if first["prefix"] == "status":  # A host that reaches the monitors has its own in the quorum.
            answers[0]["quorum_names"] = list(self._cluster.hosts)
        return answers

    def incus(self, method, path, body=None, seconds=OPERATION):
        cluster, host, (name, target) = self._cluster, self._host, _instance_and_target(path)
        if method == "GET":
            return self._call("Incus", lambda: self._instance_status(name), timeout=seconds)
        if target:
            change, action, takes = f"move {name} to {target}", lambda: cluster.move_instance(host, name, target), 1
        elif body["action"] == "restore":
            change, action, takes = "restore", lambda: cluster.restore_member(host), 2
        else:
            assert body["action"] == "start", f"the simulation does not know {method} {path} {body}"
            if (hang := cluster.hanging_until.get(name, 0) - self.now) > 0:
                return self._hanging_start(name, hang, seconds)
            change, action, takes = f"start {name}", lambda: cluster.start_instance(host, name), 2
        return self._call("Incus", action, change=change, takes=takes, timeout=seconds)

    def _hanging_start(self, name, hang, timeout):
        begin = partial(self._cluster.begin_slow_start, self._host, name, hang)
        operation = self._call("Incus", begin, change=f"begin to start {name}")
        self.sleep(min(hang + 0.1, timeout))
        if operation["err"]:
            raise OSError(operation["err"])

    def _instance_status(self, name):
        host = self._cluster.forward(self._host, self._cluster.host_of(name))
        return {"status": "Running" if self._cluster.runs(host, name) else "Stopped"}

    def begin(self, method, path, body, seconds):
        """Begin a live migration, which continues even if the agent is killed or gets no answer."""
        assert (method, body["live"]) == ("POST", True), f"the simulation does not know {method} {path} {body}"
        name, target = _instance_and_target(path)
        migrate = partial(self._cluster.begin_migration, self._host, name, target)
        return self._call("Incus", migrate, change=f"migrate {name} live to {target}", timeout=seconds)

    def wait(self, operation, seconds):
        self.sleep(MIGRATION + 0.1)
        if error := self._call("Incus", lambda: operation["err"]):
            raise OSError(error)
        return self._cluster.wait(operation, seconds)

    def run_program(self, program, seconds):
        cluster, host = self._cluster, self._host
        action, change, takes = {
            "release": (partial(cluster.release_disks, host), "close the disks", 2),
            "silence": (partial(cluster.set_silenced, host, silenced=True), "silence the instances", 0.5),
            "resume": (partial(cluster.set_silenced, host, silenced=False), "end the silence", 0.5),
        }[program]
        self._call("host", action, change=change, takes=takes, timeout=seconds)
        return ""

    def run(self, *argv, seconds=60):
        if argv[0] == "rbd" and "map" in argv:
            self._call("Ceph", self._map_image, timeout=seconds)
        if argv[:2] == ("ss", "--kill"):
            self._call("host", lambda: None, change=f"close the connections to {argv[-1]}", takes=0.01)
        if argv[:2] == ("rbd", "status"):
            return self._call("Ceph", lambda: '{"watchers": []}', timeout=seconds)
        return "connected" if argv[0] == "ovn-appctl" else ""

    def _map_image(self):
        if self._cluster.fenced(self._host):
            raise OSError("the client is blocklisted")

    def reaches(self, *target):
        return self.reaches_any(target[-1])

    def reaches_any(self, *addresses):
        if not (answered := any(map(self._answers_ping, addresses))):
            self.sleep(2)
        return answered

    def _answers_ping(self, address):
        """Answer for the address of a host in the mesh, for "link:NAME" and for "lan:NAME"."""
        cluster, (network, _, name) = self._cluster, address.partition(":")
        if not name:
            (peer,) = (host for host in cluster.hosts.values() if host.address == address)
            return cluster.connected(self._host, peer)
        peer = cluster.hosts[name]
        if cluster.suffers(peer, "power loss"):
            return False
        if network == "lan":
            return not any(cluster.suffers(one, "LAN outage") for one in (self._host, peer))
        return cluster.suffers(peer, "freeze") or cluster.cable_works(self._host, peer)


def _instance_and_target(path):
    url = urlsplit(path)
    return url.path.split("/")[3], parse_qs(url.query).get("target", [""])[0]


def _readable(statement):
    """Return an SQL statement with the hexadecimal strings of `database.literal` decoded."""
    decoded = re.sub(r"CAST\(x'(\w*)' AS TEXT\)", lambda found: bytes.fromhex(found[1]).decode(), statement)
    return decoded.replace("INSERT OR REPLACE INTO instances_config (instance_id, key, value)", "SET")[:100]
