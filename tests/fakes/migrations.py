"""The host node1 with two virtual machines, as the guard of live migrations sees it."""

from dataclasses import dataclass, field

from meshctl.agent.guard.migrations import Migrations
from meshctl.agent.instances import moving
from tests.fakes.incus_daemons import IncusDaemons

CANCEL = "systemctl kill --kill-who=main --signal=KILL incus.service"


@dataclass(eq=False)
class Volume:
    """A configuration volume that records what is done to it. `pid` is that of its QEMU, or 0."""

    name: str
    world: object
    steps: list = field(default_factory=list)
    state: str = ""
    pid: int = 4711

    def qemu(self):
        return self.pid

    def bytes_sent(self, _qemu):
        return self.world.sent

    def flush(self):
        self.steps += ["flush"] * (self.steps[-1:] != ["flush"])

    def publish(self, state):
        self.state = state.strip()

    def __getattr__(self, name):
        return lambda: self.steps.append(name)


class World(IncusDaemons):
    def __init__(self):
        super().__init__()
        self.now, self.sent, self.operations, self.volumes = 0.0, 0, [], [Volume("vm", self), Volume("other", self)]
        for volume in self.volumes:
            self.add(volume.name, "node1", vm=True)
        self.guard = Migrations("node1", self)
        self.passes(1)
        self.volumes[0].steps.clear()

    def incus(self, method, path, body=None, seconds=0):
        self.does("operations", change=False)
        return {"running": self.operations}

    def run(self, *argv, **_options):
        self.done += [" ".join(argv)] * (argv[0] == "systemctl")
        return '{"data": []}'

    def operation(self, name, description, location, err=""):
        status, resources = "Failure" if err else "Running", {"instances": [f"/1.0/instances/{name}"]}
        number = f"{name} {description} {self.now}"
        named = {"id": number, "description": description, "location": location}
        self.operations.append({**named, "status": status, "err": err, "resources": resources})

    def migrate(self, name):
        self.operation(name, moving.MIGRATING, "node1")
        self.guard.check_volumes(self.volumes, alerted=True)

    def passes(self, seconds, *, sending=0):
        for _ in range(seconds):
            self.now, self.sent = self.now + 1, self.sent + sending
            self.guard.check_volumes(self.volumes, alerted=False)
