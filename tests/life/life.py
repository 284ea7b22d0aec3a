"""Take one cluster through a sequence of events, and run the checker after each."""

import pickle
import random
import shutil
import time
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from meshctl.lab.names import lab_namespace, paths
from meshctl.lab.network.netns import call_in
from tests.fakes.inbox import Inbox
from tests.lab.conftest import ROOT, Lab
from tests.lab.nas import Nas
from tests.life import serving, topologies
from tests.life.cluster import Cluster, Memory
from tests.life.workload import running_workload
from tests.released.source import source_of


@dataclass(frozen=True)
class Life:
    """`events` pairs names with functions. `directory` receives the topology, the history and all logs."""

    name: str
    directory: Path
    layout: str
    seed: int
    events: list
    all_features: bool = True
    """Whether the cluster has a virtual machine, alerts and scheduled backups, which take the most time."""
    to_repository: bool = False
    """Whether the owner backs up to a repository instead of archives."""
    with_balancer: bool = False
    """Whether two guests share a load balancer, which a client in the LAN uses during each event."""
    sections: dict = field(default_factory=dict)
    """Further sections of the topology."""
    secret_files: dict = field(default_factory=dict)
    """The names and the contents of the files that these sections name."""
    lab_options: tuple = ()
    built_by: str = ""
    """The commit of an earlier release that builds the cluster. Today's code then takes it over."""

    @property
    def lab(self):
        return Lab(self.name, str(self.directory / "life.yaml"))

    def say(self, text):
        line = f"{time.strftime('%H:%M:%S')} {text}"
        print(line, flush=True)
        with (self.directory / "events.log").open("a") as log:
            log.write(f"{line}\n")

    def run(self, *, keep=False, resume=False):
        """Raise the first failure. `keep` leaves the lab up after a failure, and `resume` continues in that lab."""
        with self.booted(keep=keep, resume=resume) as cluster:
            self._live(cluster)

    @contextmanager
    def booted(self, *, keep=False, resume=False):
        """Yield the cluster before it is built. Save its journals if the block fails, and remove the lab."""
        memory = self._load_memory() if resume else self._create_memory()
        try:
            if not resume:
                self.lab.ok("lab", "up", self.lab.topology, *self.lab_options, timeout=1200)
            with self._surroundings(memory) as cluster:
                yield cluster
            keep = False
        except BaseException as error:
            error.add_note(self._describe_failure(memory))
            self.save_journals()
            raise
        finally:
            (self.directory / "memory.pickle").write_bytes(pickle.dumps(memory))
            if not keep:
                self.lab.ok("lab", "down", self.lab.topology)

    def _create_memory(self):
        shutil.rmtree(self.directory, ignore_errors=True)
        self.directory.mkdir(parents=True)
        memory = Memory(topologies.create_topology(self.layout, self.directory) | self.sections)
        if self.all_features:
            topologies.add_slow_features(memory.topology, self.directory, topologies.own_address(self.layout))
        for name, content in self.secret_files.items():
            (self.directory / name).touch(0o600)
            (self.directory / name).write_text(content)
        if self.with_balancer:
            serving.add_balancer(memory.topology)
        for image in ("workload.tar", "workload-vm.tar"):
            (self.directory / image).touch()  # The images are built when the lab is up, but `lab up` looks for them.
        memory.write_topology(self.lab)
        self.lab.ok("lab", "down", self.lab.topology)
        return memory

    def _load_memory(self):
        return pickle.loads((self.directory / "memory.pickle").read_bytes())  # noqa: S301  (this test wrote it)

    @contextmanager
    def _surroundings(self, memory):
        with ExitStack() as stack:
            inbox = None
            if self.all_features:
                address = topologies.own_address(self.layout)
                stack.enter_context(topologies.serving_nas(self.lab, self.directory, address))
                receiver = call_in(lab_namespace(self.name), lambda: Inbox(address, (80, 25)))
                inbox = stack.enter_context(receiver)
            workload = stack.enter_context(running_workload(self.lab, self.directory, memory.history, memory.guests))
            cluster = Cluster(workload, memory, inbox, self.say)
            if self.to_repository:
                stack.enter_context((nas := Nas(self.lab, self.directory)).serving())
                cluster.destination = nas.url("life")
            yield cluster

    def _live(self, cluster):
        if cluster.guests:
            self.recover(cluster)
        else:
            self.say(f"building the {self.layout} cluster")
            self._build(cluster)
            cluster.check()
        self.run_events(cluster)

    def _build(self, cluster):
        cluster.owner.source = source_of(self.built_by, self.directory / "released") if self.built_by else ROOT
        cluster.build()
        if self.built_by:
            cluster.checker.check_guests()
            cluster.owner.source = ROOT
            cluster.owner.operate("bootstrap")

    def recover(self, cluster):
        cluster.may_restart = set(cluster.guests)
        cluster.apply_topology()  # The code may have changed since the failure.
        cluster.check()

    def run_events(self, cluster):
        memory = cluster.memory
        for number, (name, event) in list(enumerate(self.events, 1))[memory.finished_events :]:
            self.say(f"event {number} of {len(self.events)}: {name}")
            began = time.monotonic()
            with serving.watched_from_the_lan(cluster):
                event(cluster, random.Random(f"{self.seed} {number}"))  # noqa: S311  (a seed must repeat its choices)
                cluster.check()
            serving.check_serving(cluster)
            memory.finished_events = number
            self.say(f"  passed after {time.monotonic() - began:.0f} s")
        self.say(f"all {len(self.events)} events passed, with {memory.history.acknowledged()} acknowledged records")

    def _describe_failure(self, memory):
        names = [name for name, _ in self.events[: memory.finished_events + 1]]
        return (
            f"The life with seed {self.seed} on the {self.layout} cluster has failed after {memory.finished_events} "
            f"events. Its events were: {' '.join(names)}\nThe logs and the hosts' journals are in {self.directory}."
        )

    def save_journals(self):
        """Copy the journals from outside, which also works for hosts that are off. Read them with `journalctl -D`."""
        lab = paths(self.name)
        for source in (*lab.nodes.glob("*/upper/var/log/journal"), *lab.nodes.glob("*/upper/var/log/incus")):
            target = self.directory / source.name / source.relative_to(lab.nodes).parts[0]
            shutil.copytree(source, target, dirs_exist_ok=True, symlinks=True, ignore=_special_files)
        if (lab.state / "runs").is_dir():
            shutil.copytree(lab.state / "runs", self.directory / "runs", dirs_exist_ok=True)


def _special_files(directory, names):
    return [name for name in names if not (Path(directory, name).is_file() or Path(directory, name).is_dir())]
