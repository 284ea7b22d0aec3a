"""The faults of the simulated cluster, which a test chooses itself or leaves to a seed."""

import random

from meshctl.agent import reserved
from tests.fakes.healing_process import RESTART
from tests.fakes.healing_services import SERVICES, HealingAgent

BOOT = 10
"""The seconds between the start of the agent and the start of Incus when a host boots."""
MISHAPS = ("fails", "hangs", "reports a failure after its effect", "is slow")
CALL_FAULTS = {daemon: {one: f"a call to {daemon} {one}" for one in MISHAPS} for daemon in ("Incus", "Ceph")}


class Faults:
    """Starts the agents of a cluster, and begins the faults that a test asks for. Each ends after `seconds`."""

    def __init__(self, cluster):
        self.cluster, self.triggers = cluster, []
        for host in cluster.hosts.values():
            self._boot(host, host.number * 0.7)

    def _boot(self, host, delay):
        host.files.clear()
        for service in SERVICES:
            service(self.cluster, host, self, delay)

    def afflict(self, host, fault, seconds):
        self.cluster.note(f"FAULT {host.name}: {fault} for {seconds:.0f} s")
        self.cluster.begin_fault(host, fault, seconds)

    def power_off(self, host, seconds):
        self.afflict(host, "power loss", seconds)
        off = host.until["power loss"] - self.cluster.now
        host.copies.clear()
        host.until |= {"freeze": 0, "stuck disk": 0}
        self.cluster.begin_fault(host, "Incus outage", off + BOOT)
        self._boot(host, off + 1)

    def kill_agent(self, host, service=HealingAgent):
        if not self.cluster.suffers(host, "power loss"):
            self.cluster.note(f"FAULT {host.name}: the {service.service} is killed")
            service(self.cluster, host, self, RESTART)

    def cut(self, cable, seconds):
        self.cluster.note(f"FAULT cable {'-'.join(cable)}: cut for {seconds:.0f} s")
        self.cluster.cut(cable, seconds)

    def isolate(self, host, seconds):
        """Cut a host off from the mesh and from the LAN."""
        self.cluster.begin_fault(host, "LAN outage", seconds)
        self.reset_card(host, seconds)

    def reset_card(self, host, seconds):
        """Cut a host off from the mesh alone."""
        for cable in self.cluster.cables():
            if host.name in cable:
                self.cut(cable, seconds)

    def reboot_switch(self, _host, seconds):
        """Cut all hosts off from each other and from the LAN."""
        for host in self.cluster.hosts.values():
            self.isolate(host, seconds)

    def lock(self, seconds, reservation=reserved.CLUSTER):
        self.cluster.note(f"FAULT meshctl reserves the {reservation} for {seconds:.0f} s")
        self.cluster.reserving = [reservation]
        self.cluster.locked_until = self.cluster.now + seconds

    def break_instance(self, name, seconds):
        self.cluster.note(f"FAULT {name} cannot start for {seconds:.0f} s")
        self.cluster.broken_until[name] = self.cluster.now + seconds

    def hang_start(self, name, seconds):
        self.cluster.note(f"FAULT the start of {name} hangs for {seconds:.0f} s")
        self.cluster.hanging_until[name] = self.cluster.now + seconds

    def once_after(self, words, fault):
        """Call `fault` directly after the next change whose event contains the words."""
        self.triggers.append((words, fault))

    def after_call(self, host, change):
        for trigger in [one for one in self.triggers if change and one[0] in f"{host.name}: {change}"]:
            self.triggers.remove(trigger)
            trigger[1]()

    def mishap(self, _host, _daemon, _timeout):
        """Return what goes wrong with a call, if anything, and by how many seconds the call is delayed."""
        return "", 0


class SeededFaults(Faults):
    """Random faults for some time: at random moments, and directly after calls of the agents."""

    def __init__(self, cluster, seed, seconds):
        super().__init__(cluster)
        self._random, self._end = random.Random(seed), cluster.now + seconds  # noqa: S311  (it must be repeatable)
        self._interval = self._random.choice((60, 120, 240))
        self._chance_after_change = self._random.choice((0.03, 0.1, 0.25))
        self._kinds = self._choose_kinds()
        cluster.scheduler.after(10, self._lose_host)
        cluster.scheduler.after(self._random.expovariate(1 / self._interval), self._begin_faults)

    def _choose_kinds(self):
        """Return some kinds of faults. A run with few kinds combines them more often than a run with all."""
        lasting = ("freeze", *(f"{one.service} freeze" for one in SERVICES), "stuck disk", "Incus outage", "OSD outage")
        calls = [fault for faults in CALL_FAULTS.values() for fault in faults.values()]
        choose, cluster = self._random.choice, self.cluster
        kinds = [
            *(lambda host, seconds, fault=fault: self.afflict(host, fault, seconds) for fault in lasting),
            *[lambda host, seconds: self.afflict(host, choose(calls), seconds)] * 3,
            self.power_off,
            self.isolate,
            self.reset_card,
            self.reboot_switch,
            self._power_off_all,
            lambda host, _: self.kill_agent(host, choose(SERVICES)),
            lambda _, seconds: self.cut(choose(cluster.cables()), seconds),
            lambda host, seconds: self.lock(seconds, choose((reserved.CLUSTER, reserved.host(host.name)))),
            lambda _, seconds: self.hang_start(choose(cluster.should_run), seconds),
            lambda _, seconds: self.break_instance(choose(cluster.should_run), seconds),
        ]
        return self._random.sample(kinds, self._random.randint(2, len(kinds)))

    def _any_host(self):
        return self._random.choice(list(self.cluster.hosts.values()))

    def _duration(self):
        return min(self._random.uniform(1, self._random.choice((20, 90, 300))), self._end - self.cluster.now)

    def _lose_host(self):
        """Begin the run with a loss that is long enough for a takeover. The host's disks may be stuck on its return."""
        host, seconds = self._any_host(), self._random.uniform(30, 200)
        loss = self._random.choice((self.power_off, self.isolate, lambda *a: self.afflict(a[0], "freeze", a[1])))
        loss(host, seconds)
        if self._random.random() < 0.3:
            self.afflict(host, "stuck disk", seconds + self._random.uniform(0, 100))

    def _power_off_all(self, _host, _seconds):
        for host in self.cluster.hosts.values():
            self.power_off(host, self._duration())

    def _begin_fault(self, host):
        if self.cluster.now < self._end:
            self._random.choice(self._kinds)(host, self._duration())

    def _begin_faults(self):
        self._begin_fault(self._any_host())
        if self.cluster.now < self._end:
            self.cluster.scheduler.after(self._random.expovariate(1 / self._interval), self._begin_faults)

    def after_call(self, host, change):
        busy = self.cluster.blocklist or host.process.agent.report.state != "watching"
        if self._random.random() < (self._chance_after_change if change else 0.004 * bool(busy)):
            self._begin_fault(self._random.choice((host, self._any_host())))

    def mishap(self, host, daemon, timeout):
        for mishap, fault in CALL_FAULTS.get(daemon, {}).items():
            if self.cluster.suffers(host, fault) and self._random.random() < 0.5:
                return ("", self._random.uniform(0, min(timeout, 90))) if mishap == "is slow" else (mishap, 0)
        return "", 0

    def lose_a_host_for_good(self):
        """In one run of three, switch a host off for the rest of the run. One instance cannot start at first."""
        if self._random.random() < 1 / 3:
            self.power_off(self._any_host(), 1e6)
            self.break_instance(self._random.choice(self.cluster.should_run), 60)
